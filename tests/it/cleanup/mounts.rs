//! The removal of a test's directories spares what is mounted inside, and removes all the rest.
//!
//! Each origin runs in a mount namespace of its own.

use std::fs;
use std::path::Path;
use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::namespaces::in_pid_namespace;
use support::*;

use super::{printed_value, printed_values};

/// A command that runs a subject below the command `wrapper`.
fn origin(wrapper: &[&str], subject: &str) -> Command {
    let mut origin = in_pid_namespace(Path::new("env"));
    origin
        .args(wrapper)
        .arg(Harness::Main.executable())
        .args(Harness::Main.arguments(&test_name(module_path!(), subject)));
    origin
}

#[peer_test]
fn the_end_of_a_test_spares_a_bind_mount() -> peer::Result {
    installed("mount", "mount");
    let data = Folder::new();
    fs::write(data.path("thesis"), "")?;
    // The mounts end with the origin. In a shared `TMPDIR`, another test could then remove the
    // origin's temp directory as abandoned.
    let tmp = Folder::short_and_searchable();

    let ran = run(origin(&[], "mounts_data")
        .env("DATA_OF_USER", data.path(""))
        .env("TMPDIR", tmp.path("")));
    assert!(data.path("thesis").exists(), "{}", ran.text());

    let directories = printed_values(&ran, "directory");
    let [of_test, tmp_of_node, ..] = &directories[..] else {
        panic!("{}", ran.text());
    };
    assert!(Path::new(tmp_of_node).starts_with(tmp.path("")));
    for directory in &directories {
        let left = fs::read_dir(directory)?.map(|entry| entry.unwrap().file_name());
        assert_eq!(left.collect::<Vec<_>>(), ["mounted"]);
    }
    ran.says(&[&format!("`{of_test}/mounted` is a mount point")]);

    fs::remove_dir_all(of_test)?;
    Ok(())
}

#[peer_test]
fn the_end_of_a_test_removes_directories_without_permissions() {
    installed("setpriv", "util-linux");
    // Without its capabilities, root obeys permissions.
    let wrapper = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

    let ran = run(&mut origin(&wrapper, "closes_directories")).passed();
    assert!(!Path::new(&printed_value(&ran, "directory")).exists());
}
