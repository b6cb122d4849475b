//! How the stock harness reports a test body that runs in every node. `groups.rs` does the same for `peer::main!()`.

use support::suite::executable;
use support::{Ran, command, run};

/// Runs one of the cases under the stock harness.
fn case(name: &str) -> Ran {
    let mut command = command(executable("suite_ranks"));
    run(command.args(["--include-ignored", "--exact", &format!("everywhere::{name}")]))
}

#[test]
fn the_first_cause_is_reported_with_its_rank() {
    case("fails_in_one_rank").failed().says(&[
        "failed in rank 1, `nodes[1]`",
        "suites/groups/everywhere.rs:",
        "invalid digit found in string",
        "rank 1: about to fail",
        "3 nodes:",
        "at barrier:   `all`",
        "ranks 0 and 2 had not finished",
    ]);
    case("panics_in_one_rank").failed().says(&[
        "failed in rank 1, `nodes[1]`",
        "suites/groups/everywhere.rs:",
        "three are a quorum",
        "remote backtrace:",
        "panics_in_one_rank",
        "output of all nodes:",
    ]);
    case("aborts_in_one_rank").failed().says(&["failed in rank 0", "went down: killed by signal 6 (SIGABRT)"]);
    case("exits_in_one_rank").failed().says(&["failed in rank 1", "went down: exit status 0"]);
}

#[test]
fn a_symptom_does_not_replace_the_first_cause() {
    for (name, cause) in [
        ("panics_first", "this is the cause"),
        ("returns_first", "this is the cause"),
        ("aborts_first", "went down: killed by signal 6 (SIGABRT)"),
    ] {
        let ran = case(name).failed();
        ran.says(&["failed in rank 0, `", cause, "then rank 1, `", "`, failed: the connection was lost"]);
    }
}

#[test]
fn a_trap_says_which_ranks_still_run_and_where_they_wait() {
    let ran = case("hangs_in_one_rank").failed();
    ran.says(&["timed out after 2s", "at barrier:   `end`"]);
    ran.says(&["in call:      `suite_ranks::everywhere::hangs_in_one_rank (rank 1)`"]);
    ran.says(&["in call:      `suite_ranks::everywhere::hangs_in_one_rank (rank 2)`"]);
    assert!(!ran.text().contains("(rank 0)"), "{}", ran.text());
}

#[test]
fn hooks_run_around_ranks() {
    case("hooks::passes").passed();
    // nextest sets this variable, and runs each test in its own process.
    let mut command = command(executable("suite_ranks"));
    let command = command.args(["--ignored", "--exact", "everywhere::hooks::passes"]).env("NEXTEST", "1");
    run(command).passed().says(&["1 passed"]);
}

#[test]
fn everywhere_tests_support_barriers_skips_and_expected_panics() {
    case("waits_at_the_wrong_barrier").failed().says(&[
        "failed in rank 0",
        "barrier `left` failed: timed out after 100ms",
        "at barrier `right`",
    ]);
    case("waits_for_one_that_has_passed").failed().says(&[
        "failed in rank 0",
        "barrier `both` on node `nodes[1]`",
        "failed: the node has finished its test body and will not arrive",
    ]);
    case("skips_in_one_rank").passed().says(&["1 passed"]);
    case("panics_as_expected").passed().says(&["1 passed"]);
    case("panics_otherwise").failed().says(&["panic did not contain expected string", "no leader"]);
    case("does_not_panic").failed().says(&["did not panic as expected"]);
    case("passes").passed().says(&["1 passed"]);
}
