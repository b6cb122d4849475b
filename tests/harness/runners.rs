//! Checks how hanging and interrupted runs end, under stock libtest and `peer::main!()`. Cargo
//! starts both. `tests/programs` checks the same under nextest.

mod endings;

use support::dumps::location_in;
use support::runs::{
    assert_has_line, interrupted, interrupted_twice, lines_with, own, own_with,
    says_where_they_were, stock, stock_with,
};
use support::{Folder, says};

use crate::events::{JSON, assert_interrupted, assert_verdict, string};

#[test]
fn under_stock_libtest_other_tests_finish_and_a_hanging_test_is_named() {
    let ran = stock(&["hanging::passes", "with_a_limit", "--format=pretty"])
        .ended()
        .failed();
    ran.says(&[
        "test hanging::passes ... ok",
        "test hanging::passes_too ... ok",
    ]);
    ran.says(&["\n    hanging::with_a_limit::awaits\n    hanging::with_a_limit::blocks\n"]);
    ran.says(&["test result: FAILED. 2 passed; 2 failed; 0 ignored"]);
    says_where_they_were(&ran, "suite_hanging_stock");
}

#[test]
fn under_peer_main_other_tests_finish_and_a_hanging_test_is_named() {
    let ran = own(&["hanging::passes", "with_a_limit"]).ended().failed();
    ran.says(&[
        "test hanging::passes ... ok",
        "test hanging::passes_too ... ok",
    ]);
    for test in ["awaits", "blocks"] {
        assert_has_line(
            &ran.stdout,
            &[
                &format!("test hanging::with_a_limit::{test} ... FAILED"),
                "3s",
            ],
        );
        ran.says(&[&format!("\n    hanging::with_a_limit::{test}\n")]);
    }
    ran.says(&["test result: FAILED. 2 passed; 2 failed; 0 ignored"]);
    says_where_they_were(&ran, "suite_hanging");
}

#[test]
fn a_running_test_says_where_its_nodes_are_when_it_is_asked() {
    for mut run in [
        own(&["without_one::awaits"]),
        stock(&["without_one::awaits"]),
    ] {
        run.hangs(1);
        run.send_sigquit();
        run.says("[peer] hanging::without_one::awaits has been running for ");
        run.says("::hanging::never_answers`");
        run.says("threads that run none of your code: ");
        run.interrupt();
        run.ended();
    }
}

#[test]
fn an_interrupt_ends_stock_libtest_at_once() {
    let ran = interrupted(stock(&["without_one"]), 2);
    // libtest does not handle the signal, so it prints no summary.
    assert!(
        ran.code.is_none() && !ran.text().contains("test result"),
        "{}",
        ran.text()
    );
}

#[test]
fn an_interrupt_stops_peer_main_after_cargo_has_exited() {
    let ran = interrupted(own(&["without_one", JSON]), 2);
    assert_eq!(ran.code, None, "{}", ran.text());
    let [awaits, blocks] = ["awaits", "blocks"].map(|test| {
        assert_verdict(
            &ran,
            &format!("hanging::without_one::{test}"),
            "interrupted",
        )
    });
    says(
        &awaits["nodes"][0]["calls"],
        &["suite_hanging::hanging::never_answers"],
    );
    assert_eq!(blocks["abandoned"], true);
    assert_interrupted(&ran, 2, 0);
}

#[test]
fn an_interrupt_stops_peer_main_despite_blocked_threads() {
    let ran = interrupted(own(&["ends_block", JSON]), 1);
    assert_eq!(ran.code, None, "{}", ran.text());
    for group in ["", "::two", "::two::three", "::two::three::four"] {
        let end = format!("hanging::ends_block{group}::end_per_group");
        let module = format!("mod {}", end.rsplit("::").nth(1).unwrap());
        let location = location_in("hanging/hanging.rs", &[&module, "fn end_per_group"]);
        assert_has_line(
            string(&assert_verdict(&ran, &end, "timed_out")["cause"]),
            &[&end, &location],
        );
    }
    let test = assert_verdict(
        &ran,
        "hanging::ends_block::two::three::four::blocks",
        "interrupted",
    );
    let (report, end) = (
        string(&test["stdout"]),
        "hanging::ends_block::two::three::four::end_per_testcase",
    );
    assert_has_line(
        report,
        &[
            end,
            &location_in("hanging/hanging.rs", &["fn end_per_testcase"]),
        ],
    );
    // One line is about the failure of the hook, and one about its thread.
    assert!(
        test["abandoned"] == true && lines_with(report, &[end]).len() == 2,
        "{report}"
    );
    assert_interrupted(&ran, 5, 0);
}

#[test]
fn an_interrupt_stops_peer_main_despite_long_shutdown_limits() {
    let ran = interrupted(own(&["has_a_node_that_does_not_stop", JSON]), 1);
    assert_interrupted(&ran, 1, 0);
}

#[test]
fn a_second_interrupt_kills_peer_main() {
    let effect = "test hanging::without_one::awaits ... FAILED";
    let ran = interrupted_twice(own(&["ends_block", "without_one::awaits"]), 2, effect);
    assert!(!ran.text().contains("test result"), "{}", ran.text());
}

#[test]
fn a_test_that_waits_for_other_runs_says_so() {
    let folder = Folder::new();
    let (slots, tests) = (folder.path("slots"), ["hanging::passes", "--exact"]);
    std::fs::create_dir(&slots).unwrap();
    let holder = own_with(Some(&slots), &["without_one::awaits"]);
    holder.hangs(1);
    let (mut own, mut stock) = (
        own_with(Some(&slots), &tests),
        stock_with(Some(&slots), &tests),
    );
    own.says(
        "test hanging::passes has been waiting for 10s for 1 of the 1 node slots that all runs of \
         this user share",
    );
    stock.says("[peer] test hanging::passes has been waiting for 10s for 1 of the 1 node slots");
    holder.interrupt();
    holder.ended();
    own.ended().passed().says(&["test hanging::passes ... ok"]);
    stock.ended().passed().says(&["1 passed"]);
}
