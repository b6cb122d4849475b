//! A plain `#[test]` or `#[tokio::test]` gets one report with the same evidence, whichever way it
//! fails. One that hangs says where it waits.

mod fatal_panics;
mod forms;
#[cfg(unix)] // Needs stacks.
mod hangs;
#[cfg(unix)] // Needs a shell.
mod last_lines;
#[cfg(unix)] // Needs /proc.
mod late_exits;
mod thread_panics;

use std::path::MAIN_SEPARATOR;
use std::process::Command;

use serde_json::Value;
use support::dumps::{bundles, dumping, remove_kept};
use support::{Folder, Harness, Ran, command, root, says, test_name};

/// The message of the server's panic.
const BUG: &str = "the queue is corrupt";

/// Returns a command that runs these subjects in one process, with captured output, and saves their
/// bundles in `folder`. The names are relative to this module.
fn subjects(names: &[&str], folder: &Folder) -> Command {
    let mut tests = dumping(command(Harness::Libtest.executable()), folder);
    tests.current_dir(root()).arg("--exact");
    for name in names {
        tests.arg(test_name(module_path!(), name));
    }
    tests
}

/// Returns the summary of the only bundle, and removes the directory that its test has kept.
#[track_caller]
fn only_summary(folder: &Folder) -> Value {
    let [(_, summary)] = bundles(folder);
    remove_kept(&summary);
    summary
}

/// Who has panicked, in the words of a report.
#[derive(Clone, Copy)]
enum Culprit {
    Peer(&'static str),
    /// A thread or a task of the test's own process.
    InProcess(&'static str),
}

/// Asserts that the run has printed and saved `N` reports, which have the server's panic on a line
/// with the culprit. A report begins with that line if the culprit is a peer.
#[track_caller]
fn assert_reports<const N: usize>(ran: &Ran, folder: &Folder, culprit: Culprit) {
    const LOCATION: &str = "panicked at tests/fixtures/under_libtest/reports/plain_tests/server.rs";

    let text = ran.text();
    assert_eq!(
        text.matches(&format!("{MAIN_SEPARATOR}index.html")).count(),
        N,
        "{text}"
    );
    assert!(!text.contains("warning (panic)"), "{text}");

    for (_, summary) in bundles::<N>(folder) {
        let cause = summary["cause"].as_str().unwrap();
        let (name, line) = match culprit {
            Culprit::Peer(name) => (name, cause.lines().next()),
            Culprit::InProcess(name) => (name, cause.lines().find(|line| line.contains(name))),
        };
        says(line.unwrap_or_default(), &[name, LOCATION]);
        assert_eq!(cause.matches(BUG).count(), 1, "{cause}");
        remove_kept(&summary);
    }
}
