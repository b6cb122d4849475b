//! Checks how hanging and interrupted runs end, under stock libtest and `peer::main!()`. Cargo starts both.
//! `tests/programs` checks the same under nextest.

mod endings;

use support::Folder;
use support::runs::{interrupted, interrupted_twice, own, own_with, says_where_they_were, stock, stock_with};

#[test]
fn under_stock_libtest_other_tests_finish_and_a_hanging_test_is_named() {
    let ran = stock(&["hanging::passes", "with_a_limit", "--format=pretty"]).ended().failed();
    ran.says(&["test hanging::passes ... ok", "test hanging::passes_too ... ok"]);
    ran.says(&["\n    hanging::with_a_limit::awaits\n    hanging::with_a_limit::blocks\n"]);
    ran.says(&["test result: FAILED. 2 passed; 2 failed; 0 ignored"]);
    says_where_they_were(&ran, "suite_hanging_stock");
}

#[test]
fn under_peer_main_other_tests_finish_and_a_hanging_test_is_named() {
    let ran = own(&["hanging::passes", "with_a_limit"]).ended().failed();
    ran.says(&["test hanging::passes ... ok", "test hanging::passes_too ... ok"]);
    for test in ["awaits", "blocks"] {
        ran.says(&[&format!("test hanging::with_a_limit::{test} ... FAILED (timed out after 3s)")]);
        ran.says(&[&format!("\n    hanging::with_a_limit::{test}\n")]);
    }
    ran.says(&["test result: FAILED. 2 passed; 2 failed; 0 ignored"]);
    says_where_they_were(&ran, "suite_hanging");
}

#[test]
fn a_running_test_says_where_its_nodes_are_when_it_is_asked() {
    for mut run in [own(&["without_one::awaits"]), stock(&["without_one::awaits"])] {
        run.hangs(1);
        run.quit();
        run.says("[peer] hanging::without_one::awaits has been running for ");
        run.says("::hanging::never_answers`, for ");
        run.says("threads that run none of your code: ");
        run.interrupt();
        run.ended();
    }
}

#[test]
fn an_interrupt_ends_stock_libtest_at_once() {
    let ran = interrupted(stock(&["without_one"]), 2);
    // libtest does not handle the signal, so it prints no summary.
    assert!(ran.code.is_none() && !ran.text().contains("test result"), "{}", ran.text());
}

#[test]
fn an_interrupt_stops_peer_main_after_cargo_has_exited() {
    let ran = interrupted(own(&["without_one"]), 2);
    assert_eq!(ran.code, None, "{}", ran.text());
    for test in ["awaits", "blocks"] {
        ran.says(&[&format!("test hanging::without_one::{test} ... FAILED (interrupted)")]);
        ran.says(&[&format!("peer test `hanging::without_one::{test}` was interrupted")]);
    }
    ran.says(&["  in call:      `suite_hanging::hanging::never_answers`, for ", "its thread was still blocked "]);
    ran.says(&["interrupted: stopping the running tests"]);
    ran.says(&["interrupted: the results so far", "test result: FAILED. 0 passed; 2 failed"]);
}

#[test]
fn an_interrupt_stops_peer_main_despite_blocked_threads() {
    let ran = interrupted(own(&["ends_block"]), 1);
    assert_eq!(ran.code, None, "{}", ran.text());
    for group in ["", "::two", "::two::three", "::two::three::four"] {
        let end = format!("hanging::ends_block{group}::end_per_group");
        ran.says(&[&format!("test {end} ... FAILED (timed out after ")]);
        ran.says(&[&format!("`{end}` (tests/suites/hanging/hanging.rs:")]);
    }
    let end = "`hanging::ends_block::two::three::four::end_per_testcase`";
    ran.says(&[
        &format!("{end} (tests/suites/hanging/hanging.rs:"),
        &format!("the thread of {end} was still blocked "),
    ]);
    ran.says(&["interrupted: the results so far", "test result: FAILED. 0 passed; 5 failed"]);
}

#[test]
fn an_interrupt_stops_peer_main_despite_long_shutdown_limits() {
    let ran = interrupted(own(&["has_a_node_that_does_not_stop"]), 1);
    ran.says(&["interrupted: the results so far", "test result: FAILED. 0 passed; 1 failed"]);
}

#[test]
fn a_second_interrupt_kills_peer_main() {
    let effect = "test hanging::without_one::awaits ... FAILED (interrupted)";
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
    let (mut own, mut stock) = (own_with(Some(&slots), &tests), stock_with(Some(&slots), &tests));
    own.says(
        "test hanging::passes has been waiting for 10s for 1 of the 1 node slots that all runs of this user share",
    );
    stock.says("[peer] test hanging::passes has been waiting for 10s for 1 of the 1 node slots");
    holder.interrupt();
    holder.ended();
    own.ended().passed().says(&["test hanging::passes ... ok"]);
    stock.ended().passed().says(&["1 passed"]);
}
