//! Reads the typed results of a run: the events of `--format json`, and the summary of a bundle.

use std::process::Command;

use serde_json::Value;
use support::dumps::{bundles, dumping};
use support::{Folder, Ran, run};

pub(crate) const JSON: &str = "--format=json";

/// Parses the output: each line is an object.
pub(crate) fn events(ran: &Ran) -> Vec<Value> {
    ran.stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}")))
        .collect()
}

/// The results of tests and hooks, in their order.
pub(crate) fn results(ran: &Ran) -> Vec<Value> {
    events(ran)
        .into_iter()
        .filter(|event| event["verdict"].is_string())
        .collect()
}

/// Asserts that a test or a hook has this verdict, and returns its result.
#[track_caller]
pub(crate) fn assert_verdict(ran: &Ran, name: &str, verdict: &str) -> Value {
    let result = results(ran)
        .into_iter()
        .find(|result| result["name"] == name)
        .unwrap_or_default();
    assert_eq!(result["verdict"], verdict, "{name}: {}", ran.text());
    result
}

/// The counts in the totals of an interrupted run.
pub(crate) struct Unfinished {
    pub(crate) failed: u32,
    pub(crate) not_begun: u32,
}

/// Asserts that the run was interrupted before any test passed, and has reported its totals.
#[track_caller]
pub(crate) fn assert_interrupted(ran: &Ran, expected: Unfinished) {
    let totals = events(ran).pop().unwrap();
    let text = ran.text();
    assert_eq!(totals["event"], "failed", "{text}");
    assert_eq!(totals["interrupted"], true, "{text}");
    assert_eq!(totals["passed"], 0, "{text}");
    assert_eq!(totals["ignored"], 0, "{text}");
    assert_eq!(totals["failed"], expected.failed, "{text}");
    assert_eq!(totals["not_begun"], expected.not_begun, "{text}");
}

/// Runs one failing test under either harness. Returns its full report, and the summary of its
/// bundle.
#[track_caller]
pub(crate) fn run_failing(command: Command) -> (Ran, Value) {
    let folder = Folder::new();
    let ran = run(dumping(command, &folder).env("PEER_FULL_REPORT", "1")).failed();
    let [(_, summary)] = bundles(&folder);
    (ran, summary)
}

/// The text of a field. It is empty if the field is missing.
pub(crate) fn string(field: &Value) -> &str {
    field.as_str().unwrap_or_default()
}

/// The elements of a field. There are none if the field is missing.
pub(crate) fn list(field: &Value) -> &[Value] {
    field.as_array().map_or(&[], Vec::as_slice)
}
