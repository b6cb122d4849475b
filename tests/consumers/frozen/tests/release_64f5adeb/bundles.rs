//! `summary.json` and `timeline.jsonl`. `peer` has no reader for them, so each test here runs a test of `failing.rs` again,
//! and checks that the new files have everything that the stored ones have. They may have more.
//!
//! The stored files are as 64f5adeb wrote them, except for four strings: the host name is `host`, and the directories of
//! the repository, of cargo's output and of the bundles are `/repository`, `/target` and `/dumps`.

use peer::prelude::*;
use serde_json::Value;

use crate::support::{bundle_of, read, stored};

/// The fields that differ between runs. They keep their type.
const OF_THE_RUN: [&str; 13] = [
    "summary.started",
    "summary.exec_time",
    "summary.failed_at",
    "summary.directory",
    "summary.first_cause.at",
    "summary.counterexample.at",
    "summary.counterexample.took",
    "summary.files.source",
    "summary.nodes.command_line",
    "summary.nodes.stacks.count",
    "summary.nodes.stacks.frames.location",
    "timeline.at",
    "timeline.took",
];

/// The fields with the wording or the choices of a report. They keep their type. All other fields keep their value.
const OF_THE_REPORT: [&str; 15] = [
    "summary.headline",
    "summary.cause",
    "summary.comments",
    "summary.earlier.headline",
    "summary.first_cause.text",
    "summary.counterexample.text",
    "summary.counterexample.note",
    "summary.sources.first_line",
    "summary.sources.text",
    "summary.nodes.options",
    "summary.nodes.barriers",
    "summary.nodes.calls",
    "summary.nodes.crash",
    "summary.nodes.crash_details",
    "timeline.text",
];

/// What the failing tests print. A field that was one of these texts keeps it.
const OF_THE_TESTS: [&str; 3] = ["a comment", "hello from the node", "the node broke down"];

/// Whether a stored element of a list is a choice of the report, or about the end of the nodes after the failure.
fn is_incidental(field: &str, element: &Value, summary: &Value) -> bool {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    match field {
        "summary.nodes.stacks.frames" => !text(&element["function"]).contains("::failing::"),
        "summary.nodes.stacks" => element["frames"][0].is_null(),
        "summary.comments" => !OF_THE_TESTS.contains(&&*text(element)),
        "summary.sources" => element["location"] != summary["location"],
        "timeline" => element["kind"] == "panic" || element["at"].as_f64() > summary["failed_at"].as_f64(),
        _ => false,
    }
}

/// Says what `new` lacks of `old`. `summary` is the stored one.
fn compare(field: &str, old: &Value, new: &Value, summary: &Value) -> Result<(), String> {
    let may_differ = OF_THE_RUN.contains(&field) || OF_THE_REPORT.contains(&field);
    let agrees = match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            // Whether there is a core file or a note depends on the machine.
            return old.iter().filter(|(key, _)| (field, key.as_str()) != ("summary.cores", "note")).try_for_each(
                |(key, old)| compare(&format!("{field}.{key}"), old, new.get(key).unwrap_or(&Value::Null), summary),
            );
        }
        (Value::Array(old), Value::Array(new)) => {
            return old.iter().filter(|old| !is_incidental(field, old, summary)).try_for_each(|old| {
                let results: Vec<_> = new.iter().map(|new| compare(field, old, new, summary)).collect();
                let has_match = results.iter().any(Result::is_ok);
                has_match.then_some(()).ok_or_else(|| format!("{field} lacks {old}: {results:#?}"))
            });
        }
        (Value::String(old), Value::String(new)) if OF_THE_TESTS.contains(&&**old) => new.contains(old),
        (Value::String(_), Value::String(_)) if may_differ => true,
        (Value::Number(old), Value::Number(new)) if may_differ => old.is_f64() == new.is_f64(),
        (Value::String(old), Value::String(new)) if field == "summary.nodes.state" => {
            old.split(':').next() == new.split(':').next()
        }
        _ => old == new,
    };
    agrees.then_some(()).ok_or_else(|| format!("{field} was {old}, and is {new}"))
}

/// Reads both files of a bundle, without the host name, the process ID in names, and the place of this package in its workspace.
fn open(bundle: &std::path::Path) -> peer::Result<(Value, Value)> {
    let summary = read(bundle.join("summary.json"));
    let node = serde_json::from_str::<Value>(&summary)?["nodes"][0]["name"].clone();
    let (name, host) = node.as_str().and_then(|name| name.split_once('@')).ok_or("a node has no `name@host`")?;
    let (_, pid) = name.split_once('-').ok_or("the name of a node has no process ID")?;
    let parse = |text: &str| {
        let text = text.replace(&format!("alpha-{pid}"), "alpha").replace(&format!("beta-{pid}"), "beta");
        serde_json::from_str::<Value>(&text.replace(&format!("@{host}"), "@host").replace("frozen/tests/", "tests/"))
    };
    let events = read(bundle.join("timeline.jsonl")).lines().map(parse).collect::<Result<Vec<_>, _>>()?;
    assert!(events.is_sorted_by_key(|event| event["at"].as_f64()));
    Ok((parse(&summary)?, events.into()))
}

fn is_still_written(test: &str) -> peer::Result {
    let (old_summary, old_timeline) = open(&stored("bundles").join(test))?;
    let (summary, timeline) = open(&bundle_of(&format!("failing::{test}"), &[]))?;
    compare("summary", &old_summary, &summary, &old_summary)?;
    Ok(compare("timeline", &old_timeline, &timeline, &old_summary)?)
}

#[peer_test]
async fn of_a_crash_with_a_retry() -> peer::Result {
    is_still_written("crash")
}

#[peer_test]
async fn with_a_first_cause_and_stacks() -> peer::Result {
    is_still_written("first_cause")
}

#[cfg(feature = "faults")]
#[peer_test]
async fn with_a_counterexample() -> peer::Result {
    is_still_written("history")
}
