//! Where a report shows the panics that the test's process has survived.

use std::fs;

use peer::prelude::*;
use support::{Folder, run, says};

use super::{only_summary, subjects};

struct Report {
    headline: String,
    cause: String,
}

/// Runs a test in which a thread panics for each word of `threads`. If `failure` is `join`, the
/// test then unwraps the result of the last thread. Otherwise it panics by itself.
fn report_after(threads: &str, failure: &str) -> Report {
    let folder = Folder::new();
    let mut test = subjects(&["thread_panics::fails_after_its_threads"], &folder);
    run(test.env("THREADS", threads).env("FAILURE", failure)).failed();

    let summary = only_summary(&folder);
    Report {
        headline: summary["headline"].as_str().unwrap().to_owned(),
        cause: summary["cause"].as_str().unwrap().to_owned(),
    }
}

#[peer_test]
fn the_panic_of_a_thread_follows_the_failure_of_its_test() {
    let Report { headline, cause } = report_after("first", "own");
    assert!(headline.ends_with("the wrong sum"), "{headline}");
    assert!(!headline.contains("the first bug"), "{headline}");
    says(cause, &["the wrong sum", "the first bug"]);
}

#[peer_test]
fn a_joined_panic_is_the_headline_only_if_there_is_no_other() {
    says(report_after("first", "join").headline, &["the first bug"]);

    let Report { headline, cause } = report_after("first second", "join");
    assert!(!headline.contains(" bug"), "{headline}");
    says(cause, &["the first bug", "the second bug"]);
}

#[peer_test]
fn the_panic_of_a_thread_leaves_nothing_in_a_passing_run() {
    let folder = Folder::new();
    let dumps = folder.path("dumps");
    let mut test = subjects(&["thread_panics::outlasts_a_panic"], &folder);
    run(test.env("SERVER", "thread")).passed();
    assert!(!dumps.exists());

    // The user's own directory stays.
    fs::create_dir(&dumps).unwrap();
    run(&mut test).passed();
    assert_eq!(fs::read_dir(dumps).unwrap().count(), 0);
}
