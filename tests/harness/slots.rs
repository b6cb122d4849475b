//! Checks the budget of nodes that test executables share: how many nodes run at once.

use std::os::unix::fs::symlink;
use std::process::Command;

use support::budget::{
    BUDGET, RUNS, budgeted, fill_the_budget, holding, most_nodes_of, run_together,
};
use support::suite::executable;
use support::{Folder, command, run};

use crate::events::{JSON, assert_verdict};

#[test]
fn four_executables_share_one_budget() {
    fill_the_budget(|| {
        let commands = (0..4).map(|_| {
            let mut command = command(executable("suite_weights_stock"));
            command.args(["--ignored", "sized::", "--test-threads=4"]);
            command
        });
        commands.collect()
    });
}

/// Each run holds slots and needs more for its tests. If they block each other, `timeout` kills
/// them, and this fails.
#[test]
fn nodes_of_groups_are_in_the_budget_of_all_executables() {
    fill_the_budget(|| {
        let mut commands: Vec<Command> = ["suite_weights", "suite_weights", "suite_held"]
            .map(|target| holding(target, &["--skip=heavy"]))
            .into();
        let mut stock = command(executable("suite_weights_stock"));
        stock.args(["--ignored", "sized::", "--test-threads=4"]);
        commands.push(stock);
        commands
    });
}

#[test]
fn groups_that_exceed_the_budget_still_run() {
    let options = [
        &["--test-threads=2"][..],
        &["--jobs=1"],
        &["--jobs=1", "--shuffle"],
    ];
    // Only `suite_weights` has the group `heavy`.
    for (weights, held) in [(&["heavy"][..], &[][..])]
        .into_iter()
        .chain(options.map(|both| (both, both)))
    {
        let folder = Folder::new();
        let commands = vec![
            holding("suite_weights", weights),
            holding("suite_held", held),
        ];
        let (most, ran) = run_together(commands, &folder.path(""));
        ran[0].says(&[
            "heavy::three ... ok",
            "heavy::heavier::two ... ok",
            "heavy::heavier::exclusive ... ok",
        ]);
        ran[1].says(&["test result: ok. 3 passed"]);
        // `heavy::three` has three nodes beside the one of its group.
        assert!(most >= 4, "{most} nodes at once with {weights:?}");
    }
}

#[test]
fn an_interrupt_ends_the_wait_of_a_group_for_the_room_around_it() {
    let folder = Folder::new();
    let mut command = holding("suite_weights", &["interrupted", JSON]);
    let ran = run(budgeted(command.env("INTERRUPT", "1"), &folder.path(""))).failed();
    assert_verdict(&ran, "interrupted::interrupts", "interrupted");
    ran.says(&["the end ran"]);
    assert!(
        !ran.text().contains("the init within ran"),
        "{}",
        ran.text()
    );
}

/// No other run uses the budget here, so tests of a group that reserves slots run concurrently and
/// fill it.
#[test]
fn tests_of_a_group_use_slots_that_the_group_leaves() {
    let folder = Folder::new();
    let run = || vec![holding("suite_weights", &["pair"])];
    let mut seen = (0..RUNS).map(|_| most_nodes_of(run(), &folder.path("")));
    assert!(
        seen.any(|most| most == BUDGET),
        "fewer than {BUDGET} nodes at once in each of {RUNS} runs"
    );
}

#[test]
fn a_missing_budget_is_reported_once_and_tests_run() {
    let folder = Folder::new();
    symlink("/", folder.path("peer")).unwrap();
    let stock = (
        executable("suite_weights_stock"),
        ["--include-ignored", "sized::", "--nocapture"],
    );
    let own = (
        executable("suite_main"),
        ["--exact", "cases::passes", "--test-threads=1"],
    );
    for (exe, arguments) in [stock, own] {
        let ran = run(budgeted(command(exe).args(arguments), &folder.path(""))).passed();
        let reported: Vec<&str> = ran
            .stderr
            .lines()
            .filter(|line| line.contains("slots that all runs"))
            .collect();
        let [reported] = reported[..] else {
            panic!("{}", ran.text())
        };
        assert!(
            reported.contains(
                "peer` must be a directory of this user with mode 700: set XDG_RUNTIME_DIR"
            ),
            "{reported}"
        );
    }
}
