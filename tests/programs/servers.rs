//! `peer::servers`, with the real programs.

mod containers;
mod databases;
mod existing;
mod faults;
mod machines;
mod redis;
mod reports;
mod shims;
mod storms;

use std::path::PathBuf;
use std::process::Command;

use support::installed::installed;
use support::runs::nothing_is_left;
use support::{Ran, within};

/// Like `peer::servers::postgres`, but ignores the test if PostgreSQL is missing.
fn postgres() -> peer::servers::Postgres {
    installed("initdb", "postgresql");
    peer::servers::postgres()
}

/// Writes files into a new directory.
fn directory(files: &[(&str, &str)]) -> PathBuf {
    let directory = peer::priv_dir().unwrap().join(peer::random_name("files"));
    std::fs::create_dir(&directory).unwrap();
    files
        .iter()
        .for_each(|(name, text)| std::fs::write(directory.join(name), text).unwrap());
    directory
}

/// Runs tests, and waits until the hosts of their shared functions have ended, too.
fn whole_run(command: &mut Command) -> Ran {
    let mark = peer::random_name("servers");
    let ran = support::run(command.env("MARK", &mark));
    within("the end of the run", move || nothing_is_left(&mark));
    ran
}
