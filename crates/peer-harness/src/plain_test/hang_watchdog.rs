//! Reports a plain test that hangs. It has no time limit, and its thread cannot be stopped.

use std::sync::Once;
use std::time::Duration;

use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, threads};
use peer_report::cause::evidence::Panic;
use peer_report::cause::first_cause::{Counted, Finding};
use peer_report::problem::Problem;
use peer_runtime::scope::Scope;
use peer_runtime::verdicts::warning::Warning;
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use super::evidence;
use crate::context::runner;
use crate::context::settings::RunSettings;
use crate::report::PlainTestReport;
use crate::{exit_handler, run, termination};

/// Inspects the peers of a test that is still running when a `#[peer_test]` would time out, and
/// again each time that its age has doubled. Dropping it ends that.
pub(super) struct HangWatchdog(AbortHandle);

impl HangWatchdog {
    pub(super) fn start(scope: &Scope) -> Self {
        static WATCHED: Once = Once::new();
        if runner::is_nextest() {
            // That is how nextest ends a slow test.
            WATCHED.call_once(|| termination::on_termination(report_interrupted));
        }
        let factor = RunSettings::default()
            .or_environment()
            .ok()
            .and_then(|settings| settings.timetrap_factor);
        let (limit, scope) = (
            run::scale_time_limit(run::DEFAULT_TIMETRAP, factor.unwrap_or(1.0)),
            scope.clone(),
        );
        let ring = async move {
            let (mut age, mut pause) = (limit, limit);
            loop {
                Deadline::after_unless_debugging(pause).wait().await;
                let (scope, (done, is_reported)) = (scope.clone(), oneshot::channel());
                // If the thread cannot be started, nothing is printed.
                let _ = threads::spawn("peer-report", move || {
                    // The send fails if the test has ended.
                    let _ = done.send(report_defect(&scope, age));
                });
                if is_reported.await == Ok(true) {
                    return;
                }
                (age, pause) = (age.saturating_mul(2), age);
            }
        };
        Self(io_thread::spawn(ring).abort_handle())
    }
}

impl Drop for HangWatchdog {
    fn drop(&mut self) {
        io_thread::abort(&self.0);
    }
}

/// The test may just be slow, so only a defect is worth a report. Returns whether there is one.
fn report_defect(scope: &Scope, age: Duration) -> bool {
    let outcome = evidence::diagnose(
        scope,
        evidence::capture(scope, Some(Problem::TimedOut(age))),
    );
    let is_expected = |proof: &Counted| {
        matches!(proof.finding, Finding::Panic(Panic { status: None, .. }))
            && scope.incidents().policy().allows(Warning::Panic)
    };
    let has_defect = outcome
        .attempt
        .diagnosis()
        .cause
        .is_some_and(|cause| !cause.proofs.iter().all(is_expected));
    has_defect
        .then(|| PlainTestReport::new(scope.name(), outcome).print())
        .is_some()
}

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
