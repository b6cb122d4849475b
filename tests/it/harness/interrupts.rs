//! How interrupted runs end. `ci::nextest` checks the same under nextest.

use peer::peer_test;
use support::dumps::location_in;
use support::runs::{
    assert_has_line, interrupted, interrupted_twice, lines_with, mentions, own, stock,
};
use support::{says, within};

use super::assertions::assert_lacks;
use super::events::{JSON, Unfinished, assert_interrupted, assert_verdict, string};
use super::traced_run::TracedRun;

#[peer_test]
fn an_interrupt_stops_the_run_and_leaves_no_process() {
    let run = TracedRun::start(&["interrupted::awaits", JSON]);
    run.interrupt();

    let (ran, _) = run.finish();
    let ran = ran.failed();
    assert_verdict(&ran, "interrupted::awaits", "interrupted");
    assert_interrupted(
        &ran,
        Unfinished {
            failed: 1,
            not_begun: 0,
        },
    );
}

#[peer_test]
fn after_an_interrupt_ends_run_and_nothing_else_does() {
    let run = TracedRun::start(&["interrupted::in_a_group", JSON]);
    run.interrupt();
    assert_eq!(run.trace.next_line(), format!("end_per_group {}", run.node));

    let (ran, later_trace) = run.finish();
    assert_verdict(&ran, "interrupted::in_a_group::awaits_too", "interrupted");
    assert!(later_trace.is_empty(), "{later_trace:?}");
}

/// This test also pins the wording of an interrupted run.
#[peer_test]
fn after_an_interrupt_no_other_group_starts() {
    let run = TracedRun::start(&["interrupted::before_"]);
    run.interrupt();

    let (ran, later_trace) = run.finish();
    ran.says(&[
        "test interrupted::before_others::awaits_first ... FAILED (interrupted)",
        "`interrupted::before_others::awaits_first` was interrupted",
        "interrupted: stopping the running tests",
        "interrupted: the results so far; 2 tests had not started",
        "0 passed; 1 failed; 1 ignored",
    ]);
    assert!(later_trace.is_empty(), "{later_trace:?}");
}

#[peer_test]
fn tests_below_an_interrupted_init_do_not_start() {
    let run = TracedRun::start(&["interrupted::in_an_init", JSON]);
    run.interrupt();

    let (ran, _) = run.finish();
    assert_verdict(
        &ran,
        "interrupted::in_an_init::init_per_group",
        "interrupted",
    );
    assert_interrupted(
        &ran,
        Unfinished {
            failed: 1,
            not_begun: 2,
        },
    );
}

#[peer_test]
fn after_an_interrupt_an_end_hook_has_a_short_limit() {
    let run = TracedRun::start(&["interrupted::its_end_hangs", JSON]);
    run.interrupt();
    assert_eq!(run.trace.next_line(), "end_per_group");

    let (ran, _) = run.finish();
    let hook = "interrupted::its_end_hangs::end_per_group";
    let result = assert_verdict(&ran, hook, "timed_out");
    let location = location_in(
        "main/interrupted.rs",
        &["mod its_end_hangs", "fn end_per_group"],
    );
    says(&result["cause"], &[&location, "s after the interrupt"]);
    assert_interrupted(
        &ran,
        Unfinished {
            failed: 2,
            not_begun: 0,
        },
    );
}

#[peer_test]
fn an_interrupt_does_not_wait_for_abandoned_threads() {
    let run = TracedRun::start(&["interrupted::given_up_before_it", JSON]);
    assert_eq!(run.trace.next_line(), "end_per_testcase");
    run.interrupt();

    let (ran, _) = run.finish();
    let test = "interrupted::given_up_before_it::blocks_its_thread_too";
    let result = assert_verdict(&ran, test, "timed_out");
    assert_has_line(string(&result["cause"]), &["3s"]);
    assert_eq!(result["abandoned"], true, "{}", ran.text());
    // A run that waits for a thread gives up after 10 s, and says so.
    assert!(!mentions(&ran.text(), "10s"), "{}", ran.text());
}

#[peer_test]
fn a_second_interrupt_kills_the_run() {
    // After the first interrupt, the run still waits a second for a test that blocks its thread.
    // An interrupt can take longer on Windows, so there the run waits for a hook that hangs.
    let scenario = if cfg!(unix) {
        "interrupted::ignores_it"
    } else {
        "interrupted::its_end_hangs"
    };
    let mut run = TracedRun::start(&[scenario]);

    let status = within("the second interrupt", move || {
        loop {
            run.interrupt();
            if let Some(status) = run.child.try_wait().unwrap() {
                return status;
            }
            std::thread::yield_now();
        }
    });
    assert_eq!(status.code(), Some(130));
}

// Cargo starts the following runs, and gets the interrupt, too, as it does on a terminal.

/// The status of such a run under `peer::main!()`. On Windows, the run is started without cargo.
const CODE_OF_MAIN: Option<i32> = if cfg!(unix) { None } else { Some(101) };

#[peer_test]
fn an_interrupt_ends_stock_libtest_at_once() {
    let ran = interrupted(stock(&["without_one"]), 2);

    // Libtest does not handle the signal, so it prints no summary.
    #[cfg(unix)] // Needs signals.
    assert_eq!(ran.code, None, "{}", ran.text());
    assert_lacks(&ran.text(), "test result");
}

#[peer_test]
fn an_interrupt_stops_peer_main_after_cargo_has_exited() {
    let ran = interrupted(own(&["without_one", JSON]), 2);
    assert_eq!(ran.code, CODE_OF_MAIN, "{}", ran.text());
    assert_interrupted(
        &ran,
        Unfinished {
            failed: 2,
            not_begun: 0,
        },
    );

    let awaits = assert_verdict(&ran, "hanging::without_one::awaits", "interrupted");
    says(
        &awaits["nodes"][0]["calls"],
        &["suite_main::hanging::never_answers"],
    );
    let blocks = assert_verdict(&ran, "hanging::without_one::blocks", "interrupted");
    assert_eq!(blocks["abandoned"], true);
}

#[peer_test]
fn an_interrupt_stops_peer_main_despite_blocked_threads() {
    let ran = interrupted(own(&["ends_block", JSON]), 1);
    assert_eq!(ran.code, CODE_OF_MAIN, "{}", ran.text());
    assert_interrupted(
        &ran,
        Unfinished {
            failed: 5,
            not_begun: 0,
        },
    );

    let mut group = "hanging".to_owned();
    for module in ["ends_block", "two", "three", "four"] {
        group = format!("{group}::{module}");
        let hook = format!("{group}::end_per_group");
        let location = location_in(
            "main/hanging.rs",
            &[&format!("mod {module}"), "fn end_per_group"],
        );
        let result = assert_verdict(&ran, &hook, "timed_out");
        assert_has_line(string(&result["cause"]), &[&hook, &location]);
    }

    let test = assert_verdict(&ran, &format!("{group}::blocks"), "interrupted");
    let report = string(&test["stdout"]);
    assert_eq!(test["abandoned"], true, "{report}");

    let hook = format!("{group}::end_per_testcase");
    let location = location_in("main/hanging.rs", &["fn end_per_testcase"]);
    assert_has_line(report, &[&hook, &location]);
    // One line is about the failure of the hook, and one about its thread.
    assert_eq!(lines_with(report, &[&hook]).len(), 2, "{report}");
}

#[peer_test]
fn an_interrupt_stops_peer_main_despite_long_shutdown_limits() {
    let ran = interrupted(own(&["has_a_node_that_does_not_stop", JSON]), 1);
    assert_interrupted(
        &ran,
        Unfinished {
            failed: 1,
            not_begun: 0,
        },
    );
}

#[peer_test]
fn a_second_interrupt_kills_peer_main() {
    let run = own(&["ends_block", "without_one::awaits"]);
    let ran = interrupted_twice(run, 2, "test hanging::without_one::awaits ... FAILED");
    assert_lacks(&ran.text(), "test result");
}
