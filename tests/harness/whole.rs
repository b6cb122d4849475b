//! Runs the suite `suite_whole` as a user does, and checks the hooks and the time limit of a whole
//! target. Golden files have the facts of its results, and its trace.

use crate::facts::Scenario;
use crate::golden;
use peer::Reason;
use support::run;
use support::runs::assert_has_line;
use support::suite::suite;

/// Runs the suite. `chosen` names a hook or a test, and what it does, such as `nested hangs`.
fn compare(chosen: &str, passes: bool) {
    let mut suite = suite("suite_whole", &["--test-threads=1"]);
    let (ran, text) = Scenario::new("whole", "whole").run(suite.env("SUITE", chosen));
    assert_eq!(
        ran.code,
        Some(if passes { 0 } else { 101 }),
        "{}",
        ran.text()
    );
    golden::assert_same(&text, &format!("whole/{}", chosen.replace(' ', "_")), &ran);
}

#[test]
fn the_hooks_of_a_suite_are_the_first_and_the_last() {
    compare("all passes", true);
}

#[test]
fn hooks_around_nothing_do_not_run() {
    let (ran, trace) = golden::traced(&mut suite("suite_whole", &["no test has this name"]));
    assert!(
        ran.passed_without_tests()
            .stdout
            .contains("running 0 tests")
            && trace.is_empty(),
        "{trace}"
    );
}

#[test]
fn below_an_init_of_the_suite_that_does_not_pass_nothing_runs() {
    compare("init_per_suite fails", false);
    compare("init_per_suite skips", true);
    compare("init_per_suite hangs", false);
}

#[test]
fn a_failed_end_per_suite_fails_the_run() {
    compare("end_per_suite fails", false);
    compare("end_per_suite hangs", false);
}

#[test]
fn the_limit_of_the_suite_is_for_what_has_no_other() {
    for what in [
        "test",
        "init_per_group",
        "end_per_group",
        "nested",
        "hurries",
        "hurries_more",
    ] {
        compare(&format!("{what} hangs"), false);
    }
}

#[test]
fn a_crashed_suite_node_skips_the_remaining_tests() {
    compare("registry crashes", false);
}

#[test]
fn limits_and_skips_hold_under_the_stock_harness_and_under_nextest_too() {
    let run = |chosen: &str, test: &str| {
        let mut suite = suite("suite_stock", &["--exact", test, "--show-output"]);
        // nextest runs each test in a process of its own.
        support::run(suite.env("SUITE", chosen).env("NEXTEST", "1"))
    };
    run("test passes", "whole::before_the_group")
        .passed()
        .says(&[" 1 passed"]);
    for init in ["init_per_suite", "init_per_group"] {
        run(&format!("{init} skips"), "whole::group::nested")
            .passed()
            .says(&["no license here"]);
    }
    assert_has_line(
        &run("test hangs", "whole::before_the_group").failed().text(),
        &["2s"],
    );
    assert_has_line(
        &run("init_per_suite hangs", "whole::before_the_group")
            .failed()
            .text(),
        &["2s"],
    );
    assert_has_line(
        &run("hurries hangs", "whole::group::hurried::hurries")
            .failed()
            .text(),
        &["300ms"],
    );
    run("test lacks room", "whole::before_the_group")
        .failed()
        .says(&["Too many open files"]);
    let stock = |test| support::run(suite("suite_stock", &["--exact", test]).env("SUITE", ""));
    stock("whole::before_the_group").passed();
    stock("whole::group::nested")
        .failed()
        .says(&["`sequence`", "harness = false"]);
}

#[test]
fn a_strict_suite_answers_for_the_last_stop_of_its_statics() {
    run(&mut suite("suite_strict", &[]))
        .failed()
        .says(&[&Reason::Exited(3).to_string(), "peer::Warning::Stop"]);
    run(suite("suite_strict", &[]).env("ALLOWS", "1")).passed();
}
