//! Reports a plain test that hangs. It has no time limit, and its thread cannot be stopped.

use std::sync::Once;
use std::time::Duration;

use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, threads};
use peer_report::cause::evidence::Panic;
use peer_report::cause::first_cause::{Finding, MergedFinding};
use peer_report::problem::Problem;
use peer_runtime::scope::Scope;
use peer_runtime::verdicts::warning::Warning;
use tokio::sync::oneshot;

use super::evidence;
use crate::context::runner;
use crate::context::settings::RunSettings;
use crate::report::PlainTestReport;
use crate::{exit_handler, run, termination};

/// Inspects the peers of a test that is still running when a `#[peer_test]` would time out, and
/// again each time that its age has doubled. Dropping the watchdog cancels the inspections.
pub(super) struct HangWatchdog {
    _task: io_thread::AbortOnDrop,
}

impl HangWatchdog {
    /// Starts to watch the test of `scope`. Under nextest, also has it reported if it is
    /// terminated.
    pub(super) fn start(scope: &Scope) -> Self {
        static INSTALLED: Once = Once::new();
        if runner::is_nextest() {
            // Nextest ends a slow test with SIGTERM.
            INSTALLED.call_once(|| termination::on_termination(report_interrupted));
        }

        let factor = RunSettings::default()
            .or_environment()
            .ok()
            .and_then(|settings| settings.timetrap_factor);
        let time_limit = run::scale_time_limit(run::DEFAULT_TIMETRAP, factor.unwrap_or(1.0));
        let task = io_thread::spawn(inspect_until_defect(scope.clone(), time_limit));
        Self {
            _task: io_thread::AbortOnDrop(task.abort_handle()),
        }
    }
}

/// Inspects the peers after `time_limit`, and each time that the test's age has doubled.
async fn inspect_until_defect(scope: Scope, time_limit: Duration) {
    let mut age = time_limit;
    let mut pause = time_limit;
    loop {
        Deadline::after_unless_debugging(pause).wait().await;

        let scope = scope.clone();
        // The inspection blocks, so it must not run on the I/O thread.
        let (result_tx, result_rx) = oneshot::channel();
        // If the thread cannot be started, nothing is printed.
        let _ = threads::spawn("peer-report", move || {
            let has_defect = report_if_defective(&scope, age);
            // The send fails if the test has ended.
            let _ = result_tx.send(has_defect);
        });
        let has_defect = result_rx.await.unwrap_or(false);
        if has_defect {
            return;
        }

        pause = age;
        age = age.saturating_mul(2);
    }
}

/// Prints a report if the peers show a proven defect, and returns whether they do. Without a proof,
/// the test may just be slow.
fn report_if_defective(scope: &Scope, age: Duration) -> bool {
    let outcome = evidence::capture(scope, Some(Problem::TimedOut(age)));
    let outcome = evidence::diagnose(scope, outcome);

    // A panic is no defect if the test allows panics, and the node has survived it and so has no
    // exit status.
    let is_allowed_panic = |proof: &MergedFinding| {
        matches!(proof.finding, Finding::Panic(Panic { status: None, .. }))
            && scope.incidents().policy().allows(Warning::Panic)
    };
    let cause = outcome.attempt.diagnosis().cause;
    let has_defect =
        cause.is_some_and(|cause| cause.proofs.iter().any(|proof| !is_allowed_panic(proof)));

    if has_defect {
        PlainTestReport::new(scope.name(), outcome).print();
    }
    has_defect
}

/// Reports each running plain test as failed, because a signal is about to end this process.
fn report_interrupted() {
    run::shared::used_fixtures::keep_all_directories();
    for scope in exit_handler::running_plain_tests() {
        let outcome = evidence::capture(&scope, Some(Problem::Interrupted));
        if evidence::is_worth_a_report(&scope, &outcome) {
            let report = PlainTestReport::new(scope.name(), evidence::diagnose(&scope, outcome));
            report.print();
            report.confirm();
        }
    }
}
