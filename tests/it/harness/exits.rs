//! Runs in which a test ends the whole process.

use peer::peer_test;
use support::Ran;
use support::runs::{assert_has_line, own, start, stock};

use super::assertions::{assert_lacks, assert_occurs};
use super::suites::main_suite;

/// Runs tests under `peer::main!()` without cargo, and waits until all their processes have ended.
fn run_directly(arguments: &[&str]) -> Ran {
    start(main_suite(&[]), arguments, None).ended()
}

#[peer_test]
fn a_test_that_exits_the_process_fails() {
    let under_main = own(&["hanging::exits"]).ended().failed();
    assert_has_line(
        &under_main.text(),
        &["hanging::exits", "std::process::exit"],
    );
    assert_lacks(&under_main.text(), "test result");

    let under_libtest = stock(&["hanging::exits"]).ended().failed();
    under_libtest.says(&["`hanging::exits` called std::process::exit and ended the run"]);
    assert_lacks(&under_libtest.text(), "test result");
}

/// Runs a test that fails, and then one that exits. Checks that the failure is reported.
#[track_caller]
fn fail_and_then_exit(test: &str) -> Ran {
    let ran = run_directly(&["--exact", "--test-threads=1", "crashing::fails", test]).failed();
    assert_lacks(&ran.text(), "test result");

    // The report has the failures that a summary would list, each once.
    ran.says(&["\nfailures so far:\n", " | hello from a node\n"]);
    assert_has_line(
        &ran.stdout,
        &["crashing::fails", "tests/fixtures/suites/main/crashing.rs:"],
    );
    assert_occurs(&ran.text(), "\n  three are a quorum\n", 1);
    ran
}

#[peer_test]
fn an_exit_is_reported_with_its_test_and_earlier_failures() {
    for (test, caller, missing_results) in [
        (
            "crashing::exits_on_a_worker",
            "test `crashing::exits_on_a_worker`",
            1,
        ),
        (
            "crashing::exits_on_a_thread_of_its_own",
            "test `crashing::exits_on_a_thread_of_its_own`",
            1,
        ),
        (
            "crashing::in_a_hook::is_not_reached",
            "hook `crashing::in_a_hook::init_per_group`",
            1,
        ),
        (
            "crashing::in_a_drop::passes",
            "hook `crashing::in_a_drop::init_per_group`",
            0,
        ),
    ] {
        fail_and_then_exit(test).says(&[&format!(
            "{caller} called std::process::exit and ended the run without a result for \
             {missing_results} of 2 tests\n"
        )]);
    }
}

/// No report contains the panics of a process that aborts, so they are printed.
#[peer_test]
fn the_panics_before_an_abort_are_printed() {
    run_directly(&["--exact", "crashing::panics_twice"]).says(&[
        "panicked at tests/fixtures/suites/main/crashing.rs:",
        ":\nno quorum\n",
        ":\nthe log is open\n",
    ]);
}

#[peer_test]
fn an_exit_names_every_test_that_may_have_called_it() {
    let ran = run_directly(&["crashing::beside"]).failed();
    assert_has_line(
        &ran.stderr,
        &[
            "one of",
            "crashing::beside::waits",
            "crashing::beside::exits",
            "std::process::exit",
            "2",
        ],
    );
}
