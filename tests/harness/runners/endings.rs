//! Runs in which a test calls `exit`.

use support::Ran;
use support::runs::{assert_has_line, own, start, stock};
use support::suite::suite;

/// Runs tests under `peer::main!()` without cargo, and waits until all their processes have ended.
fn directly(arguments: &[&str]) -> Ran {
    start(suite("suite_hanging", &[]), arguments, None).ended()
}

#[test]
fn a_test_that_exits_the_process_fails() {
    let arguments = ["hanging::exits", "--ignored"];
    let [own, stock] = [own(&arguments), stock(&arguments)].map(|run| run.ended().failed());
    assert_has_line(&own.text(), &["hanging::exits", "std::process::exit"]);
    stock.says(&["`hanging::exits` called std::process::exit and ended the run"]);
    for ran in [own, stock] {
        assert!(!ran.text().contains("test result"), "{}", ran.text());
    }
}

/// Runs a test that fails, and then these tests of `tests/suites/hanging/crashing.rs`, in this
/// order.
fn crashing(tests: &[&str]) -> Ran {
    let names: Vec<String> = ["fails"]
        .iter()
        .chain(tests)
        .map(|test| format!("crashing::{test}"))
        .collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let ran = directly(
        &[
            &["--include-ignored", "--exact", "--test-threads=1"],
            &names[..],
        ]
        .concat(),
    );
    assert!(!ran.text().contains("test result"), "{}", ran.text());
    // The report has the failures that a summary would list, each once.
    ran.says(&["\nfailures so far:\n"]);
    assert_has_line(
        &ran.stdout,
        &["crashing::fails", "tests/suites/hanging/crashing.rs:"],
    );
    ran.says(&["three are a quorum", " | hello from a node\n"]);
    assert_eq!(
        ran.text().matches("\n  three are a quorum\n").count(),
        1,
        "{}",
        ran.text()
    );
    ran
}

#[test]
fn an_exit_is_reported_with_its_test_and_earlier_failures() {
    for (test, who, missing) in [
        ("exits_on_a_worker", "test `crashing::exits_on_a_worker`", 1),
        (
            "exits_on_a_thread_of_its_own",
            "test `crashing::exits_on_a_thread_of_its_own`",
            1,
        ),
        (
            "in_a_hook::is_not_reached",
            "hook `crashing::in_a_hook::init_per_group`",
            1,
        ),
        (
            "in_a_drop::passes",
            "hook `crashing::in_a_drop::init_per_group`",
            0,
        ),
    ] {
        let reported = format!(
            "{who} called std::process::exit and ended the run without a result for {missing} of 2 \
             tests\n"
        );
        crashing(&[test]).failed().says(&[&reported]);
    }
}

/// No report contains the panics of a process that aborts, so they are printed.
#[test]
fn the_panics_before_an_abort_are_printed() {
    let ran = directly(&["--ignored", "--exact", "crashing::panics_twice"]);
    ran.says(&[
        "panicked at tests/suites/hanging/crashing.rs:",
        ":\nno quorum\n",
        ":\nthe log is open\n",
    ]);
}

#[test]
fn an_exit_names_every_test_that_may_have_called_it() {
    let ran = directly(&["--ignored", "crashing::beside"]).failed();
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
