//! `peer::servers`, with the real programs.

mod cache;
mod containers;
mod data_migrations;
mod databases;
mod dumps;
mod existing;
mod faults;
mod machines;
mod owners;
mod plain;
mod reclaim;
mod redis;
mod redis_driver;
mod redis_leases;
mod redis_storm;
mod reports;
mod shims;
mod storms;
mod tool_results;
mod tools;

use std::path::PathBuf;
use std::process::Command;

use support::installed::installed;
use support::runs::wait_until_nothing_is_left;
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
    for (name, text) in files {
        let path = directory.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    directory
}

/// Runs tests, and waits until the hosts of their shared functions have ended, too.
fn whole_run(command: &mut Command) -> Ran {
    let mark = peer::random_name("servers");
    let ran = support::run(command.env("MARK", &mark));
    within("the end of the run", move || {
        wait_until_nothing_is_left(&mark)
    });
    ran
}

/// Returns a shell that runs `script` with `test` as its arguments. It counts as nextest, because
/// that is its first argument.
fn under_runner(test: &Command, script: &str) -> Command {
    let mut runner = Command::new("sh");
    support::without_harness(&mut runner)
        .arg("nextest")
        .arg(test.get_program())
        .args(test.get_args())
        .current_dir(directory(&[("nextest", script)]))
        .env("NEXTEST_RUN_ID", peer::random_name("run"));
    runner
}

fn kill_self() {
    rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL)
        .unwrap();
}
