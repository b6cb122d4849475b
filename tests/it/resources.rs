//! The resources of a test on this machine: a directory, ports, and directories for its peers.

mod attempts;
mod directories;
mod peers;
mod ports;
mod programs;

use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use support::*;

/// The variable that keeps all directories.
const KEEP: &str = "PEER_KEEP_DIRS";

#[remote]
fn priv_dir() -> PathBuf {
    peer::priv_dir().unwrap()
}

#[remote]
fn folder() -> PathBuf {
    std::env::current_dir().unwrap()
}

/// Removes [`KEEP`] from the environment of a command.
fn plainly(mut driven: Command) -> Command {
    driven.env_remove(KEEP);
    driven
}

/// The values that a run printed as `name=value`, one per line.
fn reported(ran: &Ran, name: &str) -> Vec<String> {
    let values = ran
        .stdout
        .lines()
        .filter_map(|line| line.split_once(name)?.1.strip_prefix('='));
    values.map(str::to_owned).collect()
}

/// The value that a run printed exactly once.
#[track_caller]
fn reported_once(ran: &Ran, name: &str) -> String {
    match &reported(ran, name)[..] {
        [value] => value.clone(),
        values => panic!("{values:?} in {}", ran.text()),
    }
}

/// Permissions, without the kind of file.
fn mode(path: &Path) -> u32 {
    std::os::unix::fs::PermissionsExt::mode(&std::fs::metadata(path).unwrap().permissions())
        & 0o7777
}

#[peer::test]
fn a_thread_has_the_resources_of_its_test() -> peer::Result {
    assert_eq!(
        std::thread::spawn(peer::priv_dir).join().unwrap()? == peer::priv_dir()?,
        FOLLOWS_THREADS
    );
    Ok(())
}
