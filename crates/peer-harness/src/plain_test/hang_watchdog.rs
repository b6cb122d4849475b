//! Reports a plain test that hangs. Its thread cannot be stopped, so it has no time limit by
//! default. A limit that the user sets ends the whole run.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::diag::trace::UserTrace;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::format_duration;
use peer_inspect::OwnThread;
use peer_report::cause::evidence::Panic;
use peer_report::cause::first_cause::{Finding, MergedFinding};
use peer_report::facts::place::Place;
use peer_report::problem::Problem;
use peer_runtime::Warning;
use peer_runtime::facade::scope::Scope;

use super::evidence;
use super::timetrap::PlainTimetrap;
use crate::context::{runner, settings};
use crate::outcome::AttemptOutcome;
use crate::report::{self, PlainTestReport};
use crate::slow_watch::SlowWatch;
use crate::{exit_handler, run, termination};

/// The running tests, by the ids of their scopes.
static WATCHED_TESTS: Mutex<BTreeMap<u64, WatchedTest>> = Mutex::new(BTreeMap::new());

/// Held during an inspection, so that a test gets only one report. The thread that ends the run
/// never releases it.
static INSPECTION: Mutex<()> = Mutex::new(());

/// Whether a thread has begun to end the run after a time-out.
static IS_RUN_ENDING: AtomicBool = AtomicBool::new(false);

/// Follows the lines about a test that has no time limit.
const LIMIT_HINT: &str = "a plain test has no time limit; to end the run if one hangs, set \
                          PEER_PLAIN_TIMETRAP to a time such as 2m";

struct WatchedTest {
    thread: OwnThread,
    /// The report of a proven defect or of the time-out, which has been printed.
    report: Option<PlainTestReport>,
    has_timed_out: bool,
}

/// Inspects a test that is still running when a `#[peer_test]` would time out, and again each time
/// that its age has doubled. Dropping the watchdog cancels the inspections.
pub(super) struct HangWatchdog {
    scope_id: u64,
    _watch: SlowWatch,
    _timetrap: Option<PlainTimetrap>,
}

impl HangWatchdog {
    /// Starts to watch the test of `scope`, which runs on `thread`. Under nextest, also has it
    /// reported if it is terminated.
    pub(super) fn start(scope: &Scope, thread: OwnThread) -> Self {
        if runner::is_nextest() {
            // Nextest ends a slow test with SIGTERM.
            report_tests_at_termination();
        }

        let scope_id = scope.id();
        let test = WatchedTest {
            thread,
            report: None,
            has_timed_out: false,
        };
        WATCHED_TESTS.lock().insert(scope_id, test);

        let timetrap = PlainTimetrap::start(scope, end_run);
        let scope = scope.clone();
        let watch = SlowWatch::start(run::DEFAULT_TIMETRAP, move |age| inspect(&scope, age));
        Self {
            scope_id,
            _watch: watch,
            _timetrap: timetrap,
        }
    }
}

impl Drop for HangWatchdog {
    fn drop(&mut self) {
        let mut tests = WATCHED_TESTS.lock();
        let has_timed_out = tests
            .get(&self.scope_id)
            .is_some_and(|test| test.has_timed_out);
        if !has_timed_out {
            tests.remove(&self.scope_id);
            return;
        }
        drop(tests);

        // Another thread reports this test, and then ends the process. Libtest must not count the
        // test as passed meanwhile, or exit before the report is written.
        loop {
            std::thread::park();
        }
    }
}

fn report_tests_at_termination() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| termination::on_termination(report_interrupted));
}

fn thread_of(scope: &Scope) -> Option<OwnThread> {
    Some(WATCHED_TESTS.lock().get(&scope.id())?.thread)
}

fn take_report(scope: &Scope) -> Option<PlainTestReport> {
    WATCHED_TESTS.lock().get_mut(&scope.id())?.report.take()
}

/// Prints a report if the peers show a proven defect, and then ends the inspections. Without a
/// proof, the test may just be slow, so this only says where it waits.
fn inspect(scope: &Scope, age: Duration) -> ControlFlow<()> {
    let _inspection = INSPECTION.lock();
    let trace = thread_of(scope).and_then(OwnThread::trace_wait);
    let outcome = capture(scope, Problem::TimedOut(age), trace);
    let mut preview = evidence::preview(scope, &outcome);

    let has_ended = thread_of(scope).is_none();
    if has_ended {
        return ControlFlow::Break(());
    }
    if has_defect(scope, &preview) {
        let report = diagnose(scope, outcome);
        report.print_while_running();
        if let Some(hint) = limit_hint() {
            report::print_wait(hint);
        }
        if let Some(test) = WATCHED_TESTS.lock().get_mut(&scope.id()) {
            test.report = Some(report);
        }
        return ControlFlow::Break(());
    }

    // Any panic of a peer is allowed, or it would have been a defect.
    if let Some(evidence) = &mut preview.attempt.evidence {
        evidence.panics.clear();
    }
    report::print_slow_test(scope.name(), preview, limit_hint());
    ControlFlow::Continue(())
}

fn limit_hint() -> Option<&'static str> {
    matches!(settings::plain_timetrap(), Ok(None)).then_some(LIMIT_HINT)
}

/// Reports a test that has exceeded its time limit, interrupts the other tests, and ends the
/// process. Returns only if the test has ended first, or if another time-out ends the run.
fn end_run(scope: &Scope, limit: Duration) {
    if let Some(test) = WATCHED_TESTS.lock().get_mut(&scope.id()) {
        test.has_timed_out = true;
    } else {
        return;
    }
    if IS_RUN_ENDING.swap(true, Ordering::SeqCst) {
        // The other thread reports this test as interrupted.
        return;
    }

    exit_handler::exit_after_time_out(|| {
        // Wait for an inspection only here, where a time limit applies. It may never end, because
        // the hung test may hold the lock of standard error.
        std::mem::forget(INSPECTION.lock());

        // An inspection may have printed a report already.
        let report = take_report(scope).unwrap_or_else(|| {
            let outcome = capture(scope, Problem::TimedOut(limit), trace_anywhere(scope));
            let report = diagnose(scope, outcome);
            report.print();
            report
        });
        // `report_interrupted` then confirms this report, and makes no other one.
        if let Some(test) = WATCHED_TESTS.lock().get_mut(&scope.id()) {
            test.report = Some(report);
        }

        report_tests_at_termination();
        termination::finish_running_tests();
        report::print_problems(&[format!(
            "test `{}` has exceeded its time limit of {} (PEER_PLAIN_TIMETRAP), so the run fails \
             and ends here",
            scope.name(),
            format_duration(limit)
        )]);
    });
}

/// Returns where the thread of a test is, also if it spins. That may take a signal, so call it only
/// for a test that can no longer pass.
fn trace_anywhere(scope: &Scope) -> Option<UserTrace> {
    let thread = thread_of(scope)?;
    thread.trace_wait().or_else(|| thread.trace())
}

fn has_defect(scope: &Scope, diagnosed: &AttemptOutcome) -> bool {
    // A panic is no defect if the test allows panics, and the node has survived it and so has no
    // exit status.
    let is_allowed_panic = |proof: &MergedFinding| {
        matches!(proof.finding, Finding::Panic(Panic { status: None, .. }))
            && scope.incidents().policy().allows(Warning::Panic)
    };
    let cause = diagnosed.attempt.diagnosis().cause;
    cause.is_some_and(|cause| cause.proofs.iter().any(|proof| !is_allowed_panic(proof)))
}

/// Reports each running plain test as failed, because a signal or a time-out is about to end this
/// process.
fn report_interrupted() {
    run::shared::used_servers::keep_all_directories();
    for scope in exit_handler::running_plain_tests() {
        if let Some(report) = take_report(&scope) {
            report.confirm();
            continue;
        }

        let trace = trace_anywhere(&scope);
        let is_located = trace.is_some();

        let outcome = capture(&scope, Problem::Interrupted, trace);
        if is_located || evidence::is_worth_a_report(&scope, &outcome) {
            let report = diagnose(&scope, outcome);
            report.print();
            report.confirm();
        }
    }
    #[cfg(feature = "harness")]
    super::provisional_bundles::remove_all();
}

/// Inspects the peers of a running test, whose own thread is at `trace`.
fn capture(scope: &Scope, problem: Problem, trace: Option<UserTrace>) -> AttemptOutcome {
    let mut outcome = evidence::capture(scope, Some(problem));
    outcome.peers.test_location = trace.as_ref().map(Place::from_trace);
    outcome
}

fn diagnose(scope: &Scope, outcome: AttemptOutcome) -> PlainTestReport {
    PlainTestReport::new(scope.name(), evidence::diagnose(scope, outcome))
}
