//! An error that the test never receives is a warning, and the cause of a later failure.

use std::process::Command;

use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::{Folder, run, says, under_libtest};

use super::incident_table::{Mode, Verdict, find_mistake};

// The messages with which the nodes of the subjects fail.
const ERROR: &str = "the port is taken";
const PANIC: &str = "two leaders";

/// A command for a test that loses an error in this way.
fn loses(way: &str) -> Command {
    let mut subject = under_libtest!("loses");
    subject.env("WAY", way);
    subject
}

/// Like [`loses`], but the test then waits for a message until it times out.
fn loses_and_times_out(way: &str) -> Command {
    let mut subject = loses(way);
    subject.env("THEN_WAIT", "1");
    subject
}

#[peer_test]
fn each_lost_error_warns_and_fails_a_strict_test() {
    let lost = Verdict::of_row("never receives");
    let panic = Verdict::warns("panic");
    let cases = [
        ("cast", &lost, ERROR),
        ("cast with a value", &lost, ERROR),
        ("cast of a closure", &lost, ERROR),
        ("cast that captures", &lost, "make the variable a parameter"),
        ("panic in a destructor", &panic, PANIC),
        ("spawned agree", &panic, PANIC),
        ("destructor before a stop", &panic, PANIC),
        ("cast of a secret", &lost, "Order::Secret"),
        ("cast in a node", &lost, "a pointer"),
        ("cast before a stop", &lost, ERROR),
        ("dropped call", &lost, ERROR),
        ("late error", &lost, ERROR),
        ("dropped call_all", &lost, ERROR),
        ("detached call", &lost, ERROR),
        ("spawned block", &lost, ERROR),
        ("spawned panic", &panic, PANIC),
        ("panic beside an error", &panic, PANIC),
        ("secret of a node", &lost, "Order::Secret"),
        ("secret of the test", &lost, "Order::Secret"),
        ("large message", &lost, "4096"),
        ("full mailbox", &lost, "`bytes`"),
        ("message after a crash", &lost, "`orders`"),
    ];

    for (way, verdict, evidence) in cases {
        for mode in [Mode::Lenient, Mode::Strict] {
            let ran = run(loses(way).env("PEER_STRICT", mode.setting()));
            if let Some(mistake) = find_mistake(&ran, verdict, mode, evidence) {
                panic!("{way}: {mistake}");
            }
        }
    }
}

/// Asserts that the subject fails, that its failure blames `nodes[1]` with `evidence`, and that
/// another entry of the timeline has `evidence`, too.
#[track_caller]
fn assert_node_is_blamed(subject: Command, evidence: &str) {
    let folder = Folder::new();
    run(&mut dumping(subject, &folder)).failed();
    let [(bundle, _)] = bundles(&folder);

    let timeline = text(bundle.join("timeline.jsonl"));
    let (failures, others): (Vec<_>, Vec<_>) = timeline
        .lines()
        .partition(|line| line.contains(r#""kind":"failure""#));
    says(failures[0], &["nodes[1]", evidence]);
    says(others.concat(), &[evidence]);
}

#[peer_test]
fn a_lost_error_heads_the_report_of_a_later_time_out() {
    assert_node_is_blamed(loses_and_times_out("cast"), ERROR);
    assert_node_is_blamed(loses_and_times_out("detached call"), ERROR);
    assert_node_is_blamed(loses_and_times_out("spawned panic"), PANIC);
}

#[peer_test]
fn a_synchronous_cast_that_needs_tokio_gets_a_hint() {
    let ran = run(&mut loses_and_times_out("cast without a runtime"));
    ran.failed().says(&["add `async`"]);
}

#[peer_test]
fn the_node_that_failed_is_blamed_and_not_the_wait() {
    for subject in [
        "one_fails_and_one_waits",
        "one_fails_and_one_waits_for_ever",
        "holds_a_failed_task",
    ] {
        assert_node_is_blamed(under_libtest!(subject), ERROR);
    }
}

#[peer_test(nodes = 1, strict, allow = ["lost"])]
async fn the_kind_can_be_allowed(nodes: Nodes) {
    nodes[0].cast(|| nodes.len(), ());
}
