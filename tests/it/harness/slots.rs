//! The budget of nodes that test executables share: how many nodes run at once.

use std::process::Command;

use peer::peer_test;
use support::budget::{BUDGET, RUNS, budgeted, fill_the_budget, run_together};
use support::fixtures::suite;
use support::os::symlink;
use support::runs::{own_with, stock_with};
use support::{Folder, run, says, under_libtest};

use super::assertions::assert_lacks;
use super::events::{JSON, assert_verdict};
use super::suites::{main_suite, stock_suite};

/// Selects the groups that reserve slots.
const WEIGHTED_GROUPS: [&str; 2] = ["weights::", "slot_wait::"];

/// A command that runs four tests at once, which have one to four nodes.
fn sized_tests() -> Command {
    stock_suite(&["sized::", "--test-threads=4"])
}

#[peer_test]
fn four_executables_share_one_budget() {
    fill_the_budget(|| (0..4).map(|_| sized_tests()).collect());
}

/// Each run holds slots and needs more for its tests. If they block each other, `timeout` kills
/// them, and this fails.
#[peer_test]
fn nodes_of_groups_are_in_the_budget_of_all_executables() {
    let groups = [&WEIGHTED_GROUPS[..], &["--skip=heavy"]].concat();
    fill_the_budget(|| {
        vec![
            main_suite(&groups),
            main_suite(&groups),
            suite("suite_held", &[]),
            sized_tests(),
        ]
    });
}

#[peer_test]
fn groups_that_exceed_the_budget_still_run() {
    for (filters, flags) in [
        (&["weights::heavy"][..], &[][..]),
        (&WEIGHTED_GROUPS, &["--test-threads=2"]),
        (&WEIGHTED_GROUPS, &["--jobs=1"]),
        (&WEIGHTED_GROUPS, &["--jobs=1", "--shuffle"]),
    ] {
        let folder = Folder::new();
        let groups = main_suite(&[filters, flags].concat());
        let shared_run = run_together(vec![groups, suite("suite_held", flags)], &folder.path(""));

        shared_run.outputs[0].says(&[
            "heavy::three ... ok",
            "heavy::heavier::two ... ok",
            "heavy::heavier::exclusive ... ok",
        ]);
        shared_run.outputs[1].says(&["test result: ok. 3 passed"]);
        // `heavy::three` has three nodes beside the one of its group.
        let peak = shared_run.peak_node_count;
        assert!(peak >= 4, "{peak} nodes at once with {flags:?}");
    }
}

#[cfg(unix)] // Needs signals.
#[peer_test]
fn an_interrupt_ends_the_wait_of_a_group_for_the_room_around_it() {
    let folder = Folder::new();
    let mut command = main_suite(&["slot_wait::", JSON]);
    let ran = run(budgeted(&mut command, &folder.path("")).env("INTERRUPT", "1")).failed();

    assert_verdict(&ran, "slot_wait::interrupted::interrupts", "interrupted");
    ran.says(&["the end ran"]);
    assert_lacks(&ran.text(), "the init within ran");
}

/// No other run uses the budget here, so tests of a group that reserves slots run concurrently and
/// fill it.
#[peer_test]
fn tests_of_a_group_use_slots_that_the_group_leaves() {
    let folder = Folder::new();
    for _ in 0..RUNS {
        let shared_run = run_together(vec![main_suite(&["weights::pair"])], &folder.path(""));
        if shared_run.peak_node_count == BUDGET {
            return;
        }
    }
    panic!("none of {RUNS} runs had {BUDGET} nodes at once");
}

#[cfg(unix)] // Needs links.
#[peer_test]
fn a_missing_budget_is_reported_once_and_tests_run() {
    let folder = Folder::new();
    symlink("/", folder.path("peer")).unwrap();

    for mut command in [
        stock_suite(&["sized::", "--nocapture"]),
        main_suite(&["--exact", "cases::passes", "--test-threads=1"]),
    ] {
        let ran = run(budgeted(&mut command, &folder.path(""))).passed();
        let warnings: Vec<&str> = ran
            .stderr
            .lines()
            .filter(|line| line.contains("slots that all runs"))
            .collect();
        assert_eq!(warnings.len(), 1, "{}", ran.text());
        says(
            warnings[0],
            &["peer` must be a directory of this user with mode 700: set XDG_RUNTIME_DIR"],
        );
    }
}

#[peer_test]
fn a_test_that_waits_for_other_runs_says_so() {
    let folder = Folder::new();
    let slots = folder.path("slots");
    std::fs::create_dir(&slots).unwrap();
    let holder = own_with(Some(&slots), &["without_one::awaits"]);
    holder.hangs(1);

    let arguments = ["hanging::passes", "--exact"];
    let mut under_main = own_with(Some(&slots), &arguments);
    let mut under_libtest = stock_with(Some(&slots), &arguments);
    let note = "test hanging::passes has been waiting for 10s for 1 of the 1 node slots";
    under_main.says(&format!("{note} that all runs of this user share"));
    under_libtest.says(&format!("[peer] {note}"));

    holder.interrupt();
    holder.ended();
    under_main
        .ended()
        .passed()
        .says(&["test hanging::passes ... ok"]);
    under_libtest.ended().passed().says(&["1 passed"]);
}

#[peer_test]
fn a_nested_executable_does_not_wait_for_the_slots_of_its_parent() {
    let folder = Folder::new();
    let mut outer = under_libtest!("runs_another_executable");
    budgeted(&mut outer, &folder.path("")).env("PEER_JOBS", "1");
    run(&mut outer).passed().says(&["is_nested ... ok"]);
}
