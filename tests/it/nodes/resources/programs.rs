//! The directory of a program that is not a test: runs examples/place.rs as a user does.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use peer::prelude::*;
use support::{Ran, command, fixtures, run, says};

use super::{KEEP_DIRS, assert_removed, without_keep_dirs};

fn example() -> Command {
    without_keep_dirs(command(fixtures::executable("place")))
}

fn printed_directory(ran: &Ran) -> PathBuf {
    let mut lines = ran.stdout.lines();
    match lines.find_map(|line| line.strip_prefix("directory: ")) {
        Some(directory) => directory.into(),
        None => panic!("it printed no directory: {}", ran.text()),
    }
}

#[peer_test]
fn it_is_removed_when_main_returns() {
    let ran = run(&mut example()).passed();
    assert_removed(printed_directory(&ran));
    assert!(!ran.stderr.contains("directory"), "{}", ran.stderr);

    // The server had the same port and the same file after its restart.
    let lines: Vec<&str> = ran.stdout.lines().skip(1).collect();
    let started = lines[0];
    assert_eq!(lines, [started, "killed", started, started]);
}

#[peer_test]
fn it_is_kept_on_request() -> peer::Result {
    let ran = run(example().env(KEEP_DIRS, "1")).passed();
    let directory = printed_directory(&ran);
    let note = format!("[peer] kept directory: {}\n", directory.display());
    says(&ran.stderr, &[&note]);

    let servers = fs::read_dir(&directory)?.collect::<Result<Vec<_>, _>>()?;
    assert_eq!(servers.len(), 1, "{servers:?}");
    assert!(servers[0].path().join("log").exists());
    fs::remove_dir_all(directory)?;
    Ok(())
}
