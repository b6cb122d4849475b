//! The processes of a nextest run share one budget of nodes.

use std::process::Command;

use peer::peer_test;
use support::Folder;
use support::budget::{fill_the_budget, run_together};
use support::runs::{BOTH_SUITES, MAIN_SUITE, STOCK_SUITE};

use super::nextest;

/// Returns a command that runs the matching tests of these targets, more at once than the budget
/// allows.
fn crowded_run(targets: &[&str], filter: &str) -> Command {
    nextest(&["--test-threads=8", "-E", filter], targets)
}

#[peer_test]
fn processes_of_nextest_share_one_budget() {
    fill_the_budget(|| vec![crowded_run(&[STOCK_SUITE], "test(/^sized::/)")]);
}

#[peer_test]
fn nodes_of_groups_are_in_the_budget_of_all_processes_of_nextest() {
    // `pair` has rounds, which libtest does not support.
    let unsupported = format!("(binary(={STOCK_SUITE}) & test(/pair/))");
    let filter =
        format!("(test(/weights::/) - test(/heavy/) - {unsupported}) + binary(suite_held)");
    let targets = [MAIN_SUITE, STOCK_SUITE, "suite_held"];
    fill_the_budget(|| vec![crowded_run(&targets, &filter)]);
}

#[peer_test]
fn groups_that_exceed_the_budget_still_run() {
    let folder = Folder::new();
    let runner = crowded_run(&BOTH_SUITES, "test(/weights::.*heavy/)");
    let peak = run_together(vec![runner], &folder.path("")).peak_node_count;
    // `heavy::three` has three nodes beside the one of its group.
    assert!(peak >= 4, "{peak} nodes at once");
}
