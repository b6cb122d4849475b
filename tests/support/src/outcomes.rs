//! Tells how a test has ended, without relying on the wording of its report.

use std::path::Path;
use std::process::Command;

use peer::{Error, Failure, Peer, Reason};
use serde_json::Value;

use crate::dumps::{bundles, text};
use crate::process::{Folder, run, says};

/// Stands for any text in a pattern of [`lines_like`], such as the random name of a node.
pub const ANY: &str = "<any>";

/// Runs a test that must fail, and returns the `summary.json` of its only bundle.
#[track_caller]
pub fn failed_summary(test: &mut Command) -> Value {
    let folder = Folder::new();
    run(test.env("PEER_DUMP_DIR", folder.path("dumps"))).failed();
    let [(_, summary)] = bundles(&folder);
    summary
}

/// Runs a target with `peer::main!()`, and returns the JSON result of the first test or hook that
/// fails.
#[track_caller]
pub fn failed_result(test: &mut Command) -> Value {
    let ran = run(test.args(["--format", "json"])).failed();
    let mut events = ran
        .stdout
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    events
        .find(|event| event["event"] == "failed" && event["verdict"].is_string())
        .expect(&ran.stdout)
}

/// Counts the lines that contain `pattern`, which is usually a typed value of the product. It may
/// contain [`ANY`].
pub fn lines_like(text: &str, pattern: impl ToString) -> usize {
    let pattern = pattern.to_string();
    let is_like = |line: &&str| {
        pattern
            .split(ANY)
            .try_fold(*line, |rest, part| Some(rest.split_once(part)?.1))
            .is_some()
    };
    text.lines().filter(is_like).count()
}

/// The name of each fault in a schedule file.
#[track_caller]
pub fn faults_in(schedule: impl AsRef<Path>) -> Vec<String> {
    let schedule = text(schedule);
    let names = schedule
        .lines()
        .skip(1)
        .filter_map(|line| line.split_whitespace().find(|word| *word != "start"));
    names
        .filter(|name| !["wait", "end", "repeat", "client_patience", "client_pace"].contains(name))
        .map(str::to_owned)
        .collect()
}

/// Asserts that a nemesis failed because `node` went down for `reason`.
#[track_caller]
pub fn is_crash_under_nemesis(failure: &Failure, node: &Peer, reason: &Reason) {
    assert!(
        failure
            .error()
            .downcast_ref()
            .is_some_and(Error::is_returned),
        "{failure}"
    );
    says(
        failure.to_string().lines().next().unwrap(),
        &[&format!("`{}`", node.name()), &reason.to_string()],
    );
}

/// Asserts that a nemesis failed because the cluster did not recover, and that its error has all of
/// `parts`.
#[track_caller]
pub fn is_stall(failure: &Failure, parts: &[&str]) {
    assert!(
        failure
            .error()
            .downcast_ref()
            .is_some_and(Error::is_timeout),
        "{failure}"
    );
    says(failure, parts);
}
