//! An origin that is stopped, for example by Ctrl-Z, and continued later. Its nodes keep running.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use peer::prelude::*;
use support::{Held, Lifeline, Ran, run, signal, under_libtest};

/// Longer than the deadlines of the subjects, which are 4 s.
const STOP_DURATION: Duration = Duration::from_secs(6);

/// A test run whose process has received SIGSTOP.
struct StoppedRun {
    origin: Held,
    runner: JoinHandle<Ran>,
}

/// Runs a subject, and stops its process during a call.
fn stop_during_call(subject: &str) -> StoppedRun {
    let lifeline = Lifeline::new();
    let mut command = under_libtest!(subject);
    command.env("PEER_TEST_PORT", lifeline.port().to_string());
    let runner = thread::spawn(move || run(&mut command));

    let origin = lifeline.held();
    let node = lifeline.held();
    signal("STOP", origin.pid);
    // The node replies now, while the origin cannot read.
    drop(node);
    StoppedRun { origin, runner }
}

#[peer_test]
fn a_deadline_does_not_pass_while_its_origin_is_stopped() {
    let mut runs = [
        stop_during_call("call_with_timeout"),
        stop_during_call("call_under_timetrap"),
        stop_during_call("barrier_with_timeout"),
    ];
    let last = runs.last_mut().unwrap();
    assert!(last.origin.is_held(STOP_DURATION), "the origin has ended");

    for run in &runs {
        signal("CONT", run.origin.pid);
    }
    for run in runs {
        run.runner.join().unwrap().passed();
    }
}
