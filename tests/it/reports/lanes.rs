//! The timeline of a failure: the labels of nodes, the lane of the test itself, and its marks.

use std::process::Command;

use peer::peer_test;
use serde_json::Value;
use support::dumps::{bundles, dumping, timeline};
use support::runs::lines_with;
use support::{Folder, Ran, run, says};

use super::wording::FAILURE_MARK;
use crate::harness::assertions::assert_occurs;
use crate::harness::events::{JSON, list, string};
use crate::harness::suites::{both_suites, main_suite, stock_suite};

const TEST: &str = "lanes::prints_and_polls";

/// What a failed test has printed and left.
struct FailedRun {
    ran: Ran,
    summary: Value,
    timeline: Vec<Value>,
}

impl FailedRun {
    fn of(command: Command) -> Self {
        let folder = Folder::new();
        let ran = run(dumping(command, &folder).env("PEER_FULL_REPORT", "1")).failed();
        let [(bundle, summary)] = bundles(&folder);
        let timeline = timeline(&bundle);
        Self {
            ran,
            summary,
            timeline,
        }
    }

    /// The texts of the matching events in the timeline.
    fn texts(&self, matches: impl Fn(&Value) -> bool) -> Vec<&str> {
        self.timeline
            .iter()
            .filter(|event| matches(event))
            .map(|event| event["text"].as_str().unwrap())
            .collect()
    }
}

#[peer_test]
fn a_node_has_the_label_of_the_source_also_after_a_restart() {
    for command in both_suites(&[TEST]) {
        let FailedRun { ran, summary, .. } = FailedRun::of(command);
        let nodes = list(&summary["nodes"]);
        for field in ["label", "short_name"] {
            let values: Vec<&str> = nodes.iter().map(|node| string(&node[field])).collect();
            assert_eq!(values, ["cluster[0]", "cluster[1]", "node"], "{field}");
        }
        says(&summary["headline"], &["`cluster[1]`"]);

        let name = nodes[1]["name"].as_str().unwrap();
        ran.says(&[
            &format!("\ncluster[1] {name} "),
            "s cluster[1] | 2026",
            "s node       | stopping",
        ]);
        assert_occurs(&ran.text(), name, 1);
    }
}

#[peer_test]
fn live_output_in_json_has_the_label_and_the_name() {
    let FailedRun { ran, .. } = FailedRun::of(main_suite(&[TEST, "--nocapture", JSON]));
    let event = ran.stdout.lines().find(|line| line.contains("no quorum"));
    says(
        event.unwrap(),
        &[r#""text":"suite_main-lanes"#, r#""label":"cluster[1]""#],
    );
}

#[peer_test]
fn an_unwrapped_error_has_labels_in_every_attempt() {
    let output = run(&mut main_suite(&["misses_a_barrier"])).failed().text();
    let (_, report) = output.split_once("\nfailures:\n").unwrap();
    for parts in [["`nodes[1]`", "running"], ["nodes[1]", "| idle"]] {
        assert_eq!(lines_with(report, &parts).len(), 2, "{parts:?}: {report}");
    }
}

#[peer_test]
fn the_lane_of_the_test_has_its_output_and_its_attempts() {
    for command in [
        main_suite(&[TEST]),
        stock_suite(&[TEST]),
        stock_suite(&[TEST, "--nocapture"]),
    ] {
        let failed = FailedRun::of(command);

        let printed = failed.texts(|event| event["node"] == "" && event["kind"] == "output");
        assert_eq!(printed, ["put k =   7", "get k = 7", "ERROR from a helper"]);
        for line in printed {
            assert_occurs(&failed.ran.text(), &format!("{line}\n"), 1);
        }

        let attempts =
            failed.texts(|event| event["kind"] == "eventually" && event["took"].is_f64());
        says(
            attempts[0],
            &["`eventually` at tests/fixtures/suites/main/lanes.rs:"],
        );
        let outcomes: Vec<&str> = attempts
            .iter()
            .map(|text| text.split_once(", ").unwrap().1)
            .collect();
        assert_eq!(
            outcomes,
            [
                "attempts 1 to 3 failed: applied 0",
                "attempt 4 failed: applied 1",
                "attempt 5 succeeded"
            ]
        );
    }
}

#[peer_test]
fn error_lines_and_the_moment_of_the_failure_are_marked() {
    let failed = FailedRun::of(main_suite(&[TEST, "--color=always"]));
    let error = "2026-03-31T09:30:00.123456Z ERROR kv: no quorum";
    assert_eq!(
        failed.texts(|event| event["error"] == true),
        ["ERROR from a helper", error]
    );

    let (before, after) = failed.ran.stdout.split_once(FAILURE_MARK).unwrap();
    says(before, &[&format!("| \u{1b}[31m{error}\u{1b}[0m\n")]);
    says(after, &["| stopping\n"]);
}

#[peer_test]
fn a_line_that_a_node_prints_is_never_a_fault() {
    let first = FailedRun::of(main_suite(&[TEST]));
    let note = first.texts(|event| event["kind"] == "fault")[0];

    // In a second run, another node prints the note about the kill.
    let mut command = main_suite(&[TEST]);
    command.env("ECHO", note);
    let second = FailedRun::of(command);
    let kinds: Vec<&Value> = second
        .timeline
        .iter()
        .filter(|event| event["text"] == note)
        .map(|event| &event["kind"])
        .collect();
    assert_eq!(kinds, ["fault", "output"]);
}
