//! Repeated tests and groups.

use peer::peer_test;
use support::runs::lines_with;
use support::{Ran, run};

use super::scenario::{compare, compare_in_order};
use super::suites::stock_suite;

#[peer_test]
fn rounds_end_when_their_condition_is_met() {
    // The module `shuffles` checks the two shuffled groups.
    compare_in_order("repeat", &["--skip=by_chance", "--skip=own_seed"]).failed();
    compare("conditions", &[]).failed();
}

#[peer_test]
fn a_repetition_ends_with_an_init_that_does_not_pass() {
    compare("stops", &[]).failed();
}

/// Runs a test of `rounds.rs` under libtest, and asserts that it has this many rounds or attempts.
#[track_caller]
fn run_rounds(test: &str, count: u32) -> Ran {
    let name = format!("rounds::{test}");
    let ran = run(&mut stock_suite(&["--show-output", "--exact", &name]));

    let text = ran.text();
    let rounds: Vec<u32> = text
        .lines()
        .filter_map(|line| line.strip_prefix("this is round ")?.parse().ok())
        .collect();
    assert_eq!(rounds, Vec::from_iter(1..=count), "{text}");
    ran
}

/// Asserts that a line with this data tells which round or attempt has failed.
#[track_caller]
fn assert_names_round(ran: &Ran, data: &[&str]) {
    // A source location or the totals could have the same numbers by chance.
    let is_about_round = |line: &&str| !line.contains(".rs:") && !line.starts_with("test result");
    let text = ran.text();
    let lines = lines_with(&text, data);
    assert!(lines.iter().any(is_about_round), "no {data:?} in:\n{text}");
}

#[peer_test]
fn stock_libtest_runs_the_rounds_of_a_test() {
    let ran = run_rounds("until_any_fail", 3).failed();
    assert_names_round(&ran, &["3", "5"]);
    ran.says(&["that is enough"]);

    // A failed round fails the test, as under `peer::main!()`.
    let ran = run_rounds("until_any_ok", 2).failed();
    assert_names_round(&ran, &["1", "5"]);
    ran.says(&["too early"]);

    let ran = run_rounds("fails_once", 3).failed();
    assert_names_round(&ran, &["2", "3"]);
    ran.says(&["the second one"]);

    run_rounds("until_all_ok", 1).passed();
}

#[peer_test]
fn under_stock_libtest_a_skip_ends_no_repetition_and_hides_no_failure() {
    run_rounds("skips_once", 3).passed().says(&["not twice"]);

    let ran = run_rounds("skips_behind_a_failure", 2).failed();
    assert_names_round(&ran, &["2", "not twice"]);
    ran.says(&["the first one"]);
}

/// Libtest prints the messages about `should_panic`.
#[peer_test]
fn under_stock_libtest_each_round_must_panic_as_expected() {
    run_rounds("panics_each_time", 3).passed();

    let ran = run_rounds("panics_but_once", 3).failed();
    assert_names_round(&ran, &["2", "3"]);
    ran.says(&["did not panic as expected"]);

    let ran = run_rounds("panics_otherwise_once", 3).failed();
    assert_names_round(&ran, &["1", "3"]);
    ran.says(&["panic did not contain expected string", "another panic"]);
}

#[peer_test]
fn a_group_with_rounds_needs_a_harness_even_in_a_process_of_its_own() {
    let refusal = [
        "in a group that is repeated, which stock libtest does not support",
        "harness = false",
    ];
    for test in [
        "rounds::repeated::belongs_to_a_round",
        "rounds::repeated::panics",
    ] {
        let mut command = stock_suite(&["--exact", test]);
        run(&mut command).failed().says(&refusal);
        run(command.env("NEXTEST", "1")).failed().says(&refusal);
    }

    // A shuffled group has no order that stock libtest could break.
    run(&mut stock_suite(&["--exact", "rounds::shuffled::is_run"])).passed();
}
