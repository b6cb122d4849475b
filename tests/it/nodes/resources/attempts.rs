//! Directories, ports and names of retries, skipped tests and groups.

use std::collections::HashSet;
use std::fs;

use peer::prelude::*;
use support::{Ran, run, under_libtest};

use super::{assert_removed, printed_value, printed_values, without_keep_dirs};

#[peer_test]
fn an_attempt_has_fresh_names_directories_and_ports() {
    let subject = under_libtest!("passes_at_the_third_attempt");
    let ran = run(&mut without_keep_dirs(subject)).passed();
    for resource in ["directory", "folder", "port", "name"] {
        let distinct: HashSet<String> = printed_values(&ran, resource).into_iter().collect();
        assert_eq!(distinct.len(), 3, "{resource}: {}", ran.text());
    }

    // The directories of failed attempts are kept, and reported with the failure.
    let directories = printed_values(&ran, "directory");
    for directory in &directories[..2] {
        ran.says(&[&format!("its directory: {directory}\n")]);
        fs::remove_dir_all(directory).unwrap();
    }
    assert_removed(&directories[2]);
}

#[peer_test]
fn nothing_is_kept_of_a_test_that_is_skipped() {
    let ran = run(&mut without_keep_dirs(under_libtest!("skips"))).passed();
    assert_removed(printed_value(&ran, "directory"));
}

/// Runs a test as nextest does: in its own process, with the hooks of its group.
fn run_like_nextest(subject: &str) -> Ran {
    run(without_keep_dirs(under_libtest!(subject)).env("NEXTEST", "1"))
}

#[peer_test]
fn a_group_keeps_its_directory_if_anything_in_it_failed() {
    let ran = run_like_nextest("group::passes").passed();
    let of_group = printed_value(&ran, "home");
    let of_test = printed_value(&ran, "directory");
    assert_ne!(of_group, of_test);
    assert_removed(of_group);
    assert_removed(of_test);

    let ran = run_like_nextest("group::fails").failed();
    for name in ["home", "directory"] {
        let directory = printed_value(&ran, name);
        ran.says(&[&format!("directory: {directory}\n")]);
        fs::remove_dir_all(directory).unwrap();
    }
}
