//! Each way in which a test fails is reported in the same way under both harnesses.

use peer::{Reason, peer_test};
use serde_json::Value;
use support::dumps::location_in;
use support::runs::assert_has_line;
use support::{Ran, says, wording};

use super::assertions::{assert_lacks, assert_occurs};
use super::events::{list, run_failing, string};
use super::suites::both_suites;

/// The state of a node in a report, if it is not down.
const RUNNING: &str = "running";

/// Returns the file and the line of this code in `cases.rs`.
#[track_caller]
fn location(code: &str) -> String {
    location_in("main/cases.rs", &[code])
}

/// Runs a failing test under both harnesses, and checks its verdict and the states of its nodes.
/// The printed report must have the cause and the nodes of the summary. Returns both.
fn reports(test: &str, verdict: &str, node_states: &[&str]) -> [(Ran, Value); 2] {
    let reports = both_suites(&["--exact", test]).map(run_failing);
    for (ran, summary) in &reports {
        assert_eq!(summary["verdict"], verdict, "{summary:#}");
        ran.says(&[string(&summary["cause"])]);

        let nodes = list(&summary["nodes"]);
        assert_eq!(nodes.len(), node_states.len(), "{summary:#}");
        for (node, state) in nodes.iter().zip(node_states) {
            says(&node["state"], &[state]);
            assert_has_line(&ran.text(), &[string(&node["name"]), state]);
        }
    }
    reports
}

#[peer_test]
fn a_failed_assertion_is_reported_with_its_line_and_all_nodes() {
    let test = "cases::fails_by_assertion";
    let assertion = location("assert_eq!(nodes.len(), 3");
    let stopped = Reason::Stopped.to_string();

    for (ran, summary) in reports(test, "failed", &[&stopped, RUNNING]) {
        let report = ran.text();
        says(&summary["location"], &[&assertion]);
        says(
            &summary["cause"],
            &[
                test,
                &assertion,
                "three are a quorum",
                "left: 2",
                "right: 3",
            ],
        );
        assert_has_line(&report, &["nodes[1]", "hello from a node: about to fail"]);

        // Options with default values are not shown.
        let nodes = &summary["nodes"];
        assert_eq!(nodes[0]["options"], "{}");
        assert_lacks(&report, "{}");

        // Only a node that is down is shown with its command line.
        let (about_stopped, about_running) = report.split_once(string(&nodes[1]["name"])).unwrap();
        says(
            about_stopped,
            &[
                "-cases-fails_by_assertion-",
                string(&nodes[0]["command_line"]),
                "--peer-node=1:self",
            ],
        );
        assert_lacks(about_running, "--peer-node");
    }
}

#[peer_test]
fn a_question_mark_is_reported_with_its_line() {
    let question_mark = location("parse()?");
    for (ran, summary) in reports("cases::fails_at_question_mark", "failed", &[RUNNING]) {
        says(&summary["location"], &[&question_mark]);
        says(
            &summary["cause"],
            &[&question_mark, "invalid digit found in string"],
        );
        ran.says(&["| hello from a node: before the question mark"]);
    }
}

#[peer_test]
fn a_failed_call_is_reported_with_its_line_and_the_remote_panic() {
    let call = location("call(boom, ()).await?;");
    let panic = location("panic!(\"a remote panic\")");
    let backtrace_frame = format!("/{panic}");

    for (_, summary) in reports("cases::fails_in_a_call", "failed", &[RUNNING]) {
        says(&summary["location"], &[&call]);
        says(
            string(&summary["cause"]),
            &[
                &call,
                "::boom`",
                "nodes[0]",
                &panic,
                "a remote panic",
                &backtrace_frame,
            ],
        );
    }
}

#[peer_test]
fn the_options_of_a_node_are_reported_and_secrets_are_not() {
    for (ran, _) in reports("cases::fails_with_options", "failed", &[RUNNING, RUNNING]) {
        ran.says(&[
            "as it has to",
            "args: [\"--shard\", \"a b\"]",
            "env: [SECRET]",
            "connection: Tcp(0)",
            "frame_limit: 9999",
            "| hello from a node: tuned",
        ]);
        assert_lacks(&ran.text(), "hidden");
    }
}

#[peer_test]
fn a_timetrap_is_reported_with_the_nodes_as_they_were() {
    let function = location("async fn takes_too_long(");
    for (ran, summary) in reports("cases::takes_too_long", "timed_out", &[RUNNING]) {
        assert_has_line(string(&summary["cause"]), &[&function, "3s"]);
        ran.says(&["| hello from a node: before the trap"]);
    }
}

#[peer_test]
fn a_lost_link_fails_the_test_with_a_report() {
    let test = "cases::is_taken_down_by_a_peer";
    // The first node goes down too, but that does not fail the test.
    let harmless_exit = Reason::Exited(4).to_string();
    let fatal_exit = Reason::Exited(5).to_string();

    for (ran, summary) in reports(test, "failed", &[&harmless_exit, &fatal_exit]) {
        assert_has_line(string(&summary["cause"]), &[test, wording::WENT_DOWN]);
        says(&summary["cause"], &[&fatal_exit]);
        ran.says(&["peer_down: Crash", "args: [\"--crashing\"]"]);

        // The report shows each fact about a node once.
        let report = ran.text();
        assert_occurs(&report, "--peer-node=1:self --crashing", 1);
        assert_occurs(&report, "| halting", 2);
        assert_occurs(&report, "peer_down: ", 1);
    }
}
