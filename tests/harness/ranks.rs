//! How the stock harness reports a test body that runs in every node. `groups.rs` does the same for
//! `peer::main!()`.

use std::process::Command;

use peer::Reason;
use serde_json::Value;
use support::dumps::location_in;
use support::runs::assert_has_line;
use support::suite::executable;
use support::{Ran, command, run, says};

use crate::events::{failure, list, string};

fn stock(name: &str) -> Command {
    let mut command = command(executable("suite_ranks"));
    command.args([
        "--include-ignored",
        "--exact",
        &format!("everywhere::{name}"),
    ]);
    command
}

/// Runs one of the cases under the stock harness.
fn case(name: &str) -> Ran {
    run(&mut stock(name))
}

/// Runs a case whose report must blame the node of this rank for `cause`. Returns its output and
/// its summary.
#[track_caller]
fn fails_in(name: &str, rank: usize, cause: &str) -> (Ran, Value) {
    let (ran, summary) = failure(stock(name));
    ran.says(&[string(&summary["cause"])]);
    assert_has_line(
        string(&summary["cause"]),
        &[
            &location(&format!("async fn {name}(")),
            &format!("nodes[{rank}]"),
        ],
    );
    says(&summary["headline"], &[cause]);
    (ran, summary)
}

fn location(code: &str) -> String {
    location_in("groups/everywhere.rs", &[code])
}

#[test]
fn the_first_cause_is_reported_with_its_rank() {
    let (ran, summary) = fails_in("fails_in_one_rank", 1, "invalid digit found in string");
    says(&summary["location"], &[&location("parse()?")]);
    assert_has_line(&ran.text(), &["1", "about to fail"]);
    let waits = list(&summary["nodes"])
        .iter()
        .map(|node| string(&node["barriers"][0]).contains("`all`"));
    assert_eq!(
        waits.collect::<Vec<_>>(),
        [true, false, true],
        "{summary:#}"
    );
    // The ranks that had not finished.
    assert_has_line(string(&summary["cause"]), &["0", "2"]);

    let (ran, summary) = fails_in("panics_in_one_rank", 1, "three are a quorum");
    says(&summary["location"], &[&location("three are a quorum")]);
    // A frame of the remote backtrace, and the output of the node.
    says(
        &summary["cause"],
        &[&format!("/{}", location("three are a quorum"))],
    );
    assert_has_line(&ran.text(), &["nodes[1]", "right: 3"]);

    fails_in("aborts_in_one_rank", 0, &Reason::Killed(6).to_string());
    fails_in("exits_in_one_rank", 1, &Reason::Exited(0).to_string());
}

#[test]
fn a_symptom_does_not_replace_the_first_cause() {
    for (name, cause) in [
        ("panics_first", "this is the cause"),
        ("returns_first", "this is the cause"),
        ("aborts_first", &Reason::Killed(6).to_string()),
    ] {
        let (_, summary) = fails_in(name, 0, cause);
        assert_has_line(
            string(&summary["cause"]),
            &["nodes[1]", "the connection was lost"],
        );
    }
}

#[test]
fn a_trap_says_which_ranks_still_run_and_where_they_wait() {
    let (ran, summary) = failure(stock("hangs_in_one_rank"));
    assert_eq!(summary["verdict"], "timed_out");
    assert_has_line(&ran.text(), &["everywhere::hangs_in_one_rank", "2s"]);
    let [finished, blocked, waiting] = list(&summary["nodes"]) else {
        panic!("{summary:#}")
    };
    assert_eq!(finished["calls"], Value::Null);
    for (node, rank) in [(blocked, "1"), (waiting, "2")] {
        assert_has_line(
            string(&node["calls"][0]),
            &["suite_ranks::everywhere::hangs_in_one_rank", rank],
        );
        ran.says(&[string(&node["calls"][0])]);
    }
    says(&waiting["barriers"], &["`end`"]);
    ran.says(&["`end`"]);
}

#[test]
fn hooks_run_around_ranks() {
    case("hooks::passes").passed();
    // nextest sets this variable, and runs each test in its own process.
    let mut command = command(executable("suite_ranks"));
    let command = command
        .args(["--ignored", "--exact", "everywhere::hooks::passes"])
        .env("NEXTEST", "1");
    run(command).passed().says(&["1 passed"]);
}

#[test]
fn everywhere_tests_support_barriers_skips_and_expected_panics() {
    let (ran, _) = fails_in("waits_at_the_wrong_barrier", 0, "`left`");
    assert_has_line(&ran.text(), &["`left`", "100ms"]);
    assert_has_line(&ran.text(), &["nodes[1]", "`right`"]);
    // This barrier has no time limit.
    let (ran, _) = fails_in("waits_for_one_that_has_passed", 0, "`both`");
    assert_has_line(&ran.text(), &["`both`", "nodes[1]"]);
    case("skips_in_one_rank").passed().says(&["1 passed"]);
    case("panics_as_expected").passed().says(&["1 passed"]);
    // Libtest prints these two messages.
    case("panics_otherwise")
        .failed()
        .says(&["panic did not contain expected string", "no leader"]);
    case("does_not_panic")
        .failed()
        .says(&["did not panic as expected"]);
    case("passes").passed().says(&["1 passed"]);
}
