//! Tells how a test has ended, without relying on the wording of its report.

use std::path::Path;
use std::process::Command;

use peer::{Error, Failure, Peer, Reason};
use serde_json::Value;

use crate::dumps::{bundles, text};
use crate::folder::Folder;
use crate::process::run;
use crate::ran::says;

/// Stands for any text in a pattern of [`lines_like`], such as the random name of a node.
pub const ANY: &str = "<any>";

/// The first words of the lines of a schedule that are not faults.
const SCHEDULE_KEYWORDS: [&str; 8] = [
    "wait",
    "end",
    "repeat",
    "allow_idle_faults",
    "client_patience",
    "client_pace",
    "client_retries",
    "client_returns",
];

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
    text.lines()
        .filter(|line| contains_pattern(line, &pattern))
        .count()
}

fn contains_pattern(line: &str, pattern: &str) -> bool {
    let mut rest = line;
    for part in pattern.split(ANY) {
        match rest.split_once(part) {
            Some((_, after_part)) => rest = after_part,
            None => return false,
        }
    }
    true
}

/// The name of each fault in a schedule file.
#[track_caller]
pub fn faults_in(schedule: impl AsRef<Path>) -> Vec<String> {
    let schedule = text(schedule);
    // The first line is the header. `start` may precede the name of a fault.
    schedule
        .lines()
        .skip(1)
        .filter_map(|line| line.split_whitespace().find(|word| *word != "start"))
        .filter(|name| !SCHEDULE_KEYWORDS.contains(name))
        .map(str::to_owned)
        .collect()
}

/// Asserts that a nemesis failed because `node` went down for `reason`.
#[track_caller]
pub fn assert_crash_under_nemesis(failure: &Failure, node: &Peer, reason: &Reason) {
    let error = failure.error().downcast_ref();
    assert!(error.is_some_and(Error::is_returned), "{failure}");

    let message = failure.to_string();
    let first_line = message.lines().next().unwrap();
    says(
        first_line,
        &[&format!("`{}`", node.name()), &reason.to_string()],
    );
}

/// Asserts that a nemesis failed because the cluster did not recover, and that its error has all of
/// `parts`.
#[track_caller]
pub fn assert_stall(failure: &Failure, parts: &[&str]) {
    let error = failure.error().downcast_ref();
    assert!(error.is_some_and(Error::is_timeout), "{failure}");
    says(failure, parts);
}
