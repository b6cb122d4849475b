//! A test fails for a program that is in its crash handler when the test ends, and for no healthy
//! one.

use std::thread;

use peer::prelude::*;
use support::*;

use crate::processes::marked_line;

const SEGV: Reason = Reason::Killed(libc::SIGSEGV);
const ABRT: Reason = Reason::Killed(libc::SIGABRT);

/// How a program is watched.
#[derive(Clone, Copy, Debug)]
enum Watch {
    Traced,
    /// Like a program in another language: it is traced only while its stacks are read.
    Foreign,
    Off,
}

/// Runs the subject `unnoticed` for each list of steps, and gives the steps and the result to
/// `verify`. The runs are concurrent, since a handler that does not end is given five seconds.
fn check(cases: &[impl AsRef<str>], watch: Watch, verify: fn(&str, Ran)) {
    thread::scope(|scope| {
        for steps in cases {
            let steps = steps.as_ref();
            let mut subject = under_libtest!("unnoticed");
            subject
                .env("STEPS", steps)
                .env("WATCH", format!("{watch:?}"));

            // The message of a panic has the name of its thread, and so names the case.
            thread::Builder::new()
                .name(format!("{steps} ({watch:?})"))
                .spawn_scoped(scope, move || verify(steps, run(&mut subject)))
                .unwrap();
        }
    });
}

/// The source location of the last step.
fn location_of_crash(steps: &str) -> String {
    let (file, marker) = if steps.ends_with("abort") {
        ("differential/main.rs", "// abort")
    } else {
        ("differential/faults.rs", "// fault")
    };
    let line = marked_line(&format!("programs/{file}"), marker);
    format!("{file}:{line}")
}

fn assert_healthy(_steps: &str, ran: Ran) {
    ran.passed();
}

fn assert_location(steps: &str, ran: Ran) {
    ran.failed().says(&[&location_of_crash(steps)]);
}

fn assert_signal_and_location(steps: &str, ran: Ran) {
    let reason = if steps.ends_with("abort") { ABRT } else { SEGV };
    ran.says(&[&reason.to_string()]);
    assert_location(steps, ran);
}

#[peer_test]
fn an_untraced_node_in_its_own_handler_has_crashed() {
    let file = "tests/fixtures/under_libtest/processes/tracing/crash_handlers.rs";
    let ran = run(&mut under_libtest!("node_in_own_handler")).failed();
    ran.says(&[&format!("{SEGV} at {file}")]);
}

#[peer_test]
fn a_fault_that_was_handled_is_no_crash() {
    let handlers = [
        "return",
        "return nodefer siginfo",
        "return onstack",
        "jump",
        "jump onstack masked",
    ];
    for watch in [Watch::Traced, Watch::Foreign, Watch::Off] {
        for handler in handlers {
            let cases = [
                format!("handle {handler}, fault 1, block, idle hang"),
                format!("handle {handler}, fault 1, block, idle spin"),
            ];
            check(&cases, watch, assert_healthy);
        }
    }
}

#[peer_test]
fn a_program_that_handles_one_fault_after_another_is_healthy() {
    let cases = ["handle slowly, fault 100000", "handle slowly, fault alike"];
    for watch in [Watch::Traced, Watch::Foreign] {
        check(&cases, watch, assert_healthy);
    }
}

#[peer_test]
fn the_end_of_a_child_is_no_crash() {
    let cases = [
        "child clone exit",
        "child clone crash",
        "child clone-vm exit",
        "child clone-vm crash",
    ];
    check(&cases, Watch::Traced, assert_healthy);
}

#[peer_test]
fn a_handler_that_does_not_end_is_a_crash() {
    let cases = [
        "handle hang, fault 1",
        "handle deep, fault 1",
        "handle chain, fault 1",
        "handle hang nodefer resethand, fault 1",
        "handle hang onstack siginfo, fault 1",
        "handle hang masked, fault 1",
        "handle hang masked, abort",
        "handle return, fault 5000, handle hang, fault 1",
        "handle spin nodefer resethand siginfo, fault 1",
        "handle spin, fault 1",
    ];
    for watch in [Watch::Traced, Watch::Foreign] {
        check(&cases, watch, assert_signal_and_location);
    }
}

#[peer_test]
fn a_handler_that_waits_is_found_without_tracing() {
    let cases = ["handle hang onstack, fault 1", "handle hang, fault 1"];
    check(&cases, Watch::Off, assert_signal_and_location);
}

#[peer_test]
fn a_crash_has_its_line_after_children_and_handled_faults() {
    let cases = [
        "child fork exit, child clone exit, fault 1",
        "handle abort, fault 1",
        "handle abort nodefer onstack, fault 1",
        "handle delegate, fault 1",
        "handle return resethand, fault 1, handle jump, fault 3, handle abort, abort",
    ];
    check(&cases, Watch::Traced, assert_location);
}

#[peer_test]
fn a_tool_that_exits_with_the_status_of_a_crash_has_its_line() {
    let ran = run(&mut under_libtest!("reads_a_tool")).failed();
    ran.says(&[
        &Reason::Exited(139).to_string(),
        &location_of_crash("fault 1"),
    ]);
}

#[peer_test]
fn a_failed_test_names_the_switch_if_tracing_can_explain_it() {
    const HINT: &str = "set PEER_TRACE=0";

    let report_of = |steps: &str, error: &str| {
        let mut subject = under_libtest!("fails_beside_a_program");
        let ran = run(subject.env("STEPS", steps).env("ERROR", error)).failed();
        ran.says(&[error]);
        ran.text()
    };
    let interrupted = std::io::Error::from(rustix::io::Errno::INTR).to_string();
    says(report_of("wait recv hup", &interrupted), &[HINT]);

    let with_other_error = report_of("wait recv hup", "no quorum");
    assert!(!with_other_error.contains(HINT), "{with_other_error}");

    let without_signals = report_of("threads 2", &interrupted);
    assert!(!without_signals.contains(HINT), "{without_signals}");
}
