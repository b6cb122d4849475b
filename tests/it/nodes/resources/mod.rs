//! The resources of a test on this machine: a directory, ports, and directories for its peers.

mod attempts;
mod directories;
mod peers;
mod ports;
mod programs;

use std::path::Path;
use std::process::Command;

use support::Ran;

/// The variable that keeps all directories.
const KEEP_DIRS: &str = "PEER_KEEP_DIRS";

/// Removes [`KEEP_DIRS`] from the environment of a command.
fn without_keep_dirs(mut command: Command) -> Command {
    command.env_remove(KEEP_DIRS);
    command
}

/// The values that a run printed as `name=value`, one per line.
fn printed_values(ran: &Ran, name: &str) -> Vec<String> {
    // The first value may follow libtest's `test NAME ... ` on the same line.
    let key = format!("{name}=");
    ran.stdout
        .lines()
        .filter_map(|line| line.split_once(&key))
        .map(|(_, value)| value.to_owned())
        .collect()
}

/// The value that a run printed exactly once.
#[track_caller]
fn printed_value(ran: &Ran, name: &str) -> String {
    match &printed_values(ran, name)[..] {
        [value] => value.clone(),
        values => panic!("{values:?} in {}", ran.text()),
    }
}

#[track_caller]
fn assert_removed(directory: impl AsRef<Path>) {
    let directory = directory.as_ref();
    assert!(!directory.exists(), "{} exists", directory.display());
}
