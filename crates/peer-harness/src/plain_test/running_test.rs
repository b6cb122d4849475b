//! One plain test, from its first use of this crate until its thread ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::diag::libraries::language::PROPAGATED_PANIC_MESSAGES;
use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};
use peer_inspect::Watch;
use peer_report::problem::Problem;
use peer_runtime::os::functions::has_symbols;
use peer_runtime::scope::{Scope, ScopeEndReason};
use peer_runtime::verdicts::verdict::VerdictContext;

use super::ended_tests::{self, EndedTest};
use super::evidence;
use super::hang_watchdog::HangWatchdog;
use crate::context::runner;
use crate::context::selection::TestFilter;
use crate::event::RunNote;
use crate::exit_handler;
use crate::outcome::{self, FixtureEvidence, IncidentSummary, PeerSnapshots};
use crate::report::{self, LibtestReporter, OutputForwarder, PlainTestReport};
use crate::run::shared::used_fixtures;
use crate::run::shared::wire::CheckReply;

/// The maximum number of failures that are reported immediately, of the test's own thread and of
/// its other threads. A test that catches its panics may panic any number of times.
const MAX_IMMEDIATE_REPORTS: usize = 3;

pub(super) struct PlainTest {
    scope: Scope,
    listener_state: Arc<Mutex<CrashListenerState>>,
    state: Mutex<PlainTestState>,
    /// Whether the peers' output is muted because of a panic, so that its report stays the last
    /// output of the test.
    is_unwinding: AtomicBool,
    /// The id of the process that began the test. A forked child has a copy of the test's thread,
    /// but lacks the threads that serve the peers.
    pid: u32,
}

#[derive(Default)]
struct PlainTestState {
    /// The reports of the test's failures, oldest first.
    reports: Vec<PlainTestReport>,
    /// How many of them are of other threads than the test's own.
    other_thread_reports: usize,
    /// The test's most recent failure, if it has not been reported yet.
    unreported: Option<Problem>,
    /// Whether the error that the test has returned is reported.
    has_reported_returned_error: bool,
    forwarded: Option<OutputForwarder>,
    watchers: Option<(Watch, HangWatchdog)>,
}

/// The state that is shared with the scope's crash listener. When a peer with `PeerDown::Crash`
/// goes down, the listener uses this state to end the test's scope.
#[derive(Default)]
struct CrashListenerState {
    /// The test's scope. `None` once the test has ended.
    scope: Option<Scope>,
    /// The exit report of the first linked peer that went down.
    crash: Option<String>,
}

impl PlainTest {
    /// The thread of the test has run `since` that time.
    pub(super) fn begin(name: String, since: Option<Instant>) -> Self {
        let live = LibtestReporter::default()
            .is_live()
            .then(|| report::live_sink().output_callback(&name));
        let forwarded = live.is_none().then(OutputForwarder::start).flatten();
        let show = live.or_else(|| forwarded.as_ref().map(OutputForwarder::output_callback));
        let link = Arc::<Mutex<CrashListenerState>>::default();
        let listener = {
            let (link, name) = (Arc::clone(&link), name.clone());
            move |report| end_scope_after_crash(&link, &name, report)
        };
        let scope = Scope::for_test(name, show, Arc::new(listener), Vec::new());
        since.inspect(|since| scope.set_test_started_at(*since));
        link.lock().scope = Some(scope.clone());
        exit_handler::register_plain_test(&scope);
        let state = PlainTestState {
            forwarded,
            watchers: Some((
                PeerSnapshots::watch_connections(&scope),
                HangWatchdog::start(&scope),
            )),
            ..PlainTestState::default()
        };
        Self {
            scope,
            listener_state: link,
            state: Mutex::new(state),
            is_unwinding: AtomicBool::new(false),
            pid: std::process::id(),
        }
    }

    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    fn is_forked(&self) -> bool {
        self.pid != std::process::id()
    }

    /// Reports a panic on the test's own thread or on another one. This happens
    /// before the thread unwinds, while the peers are still running.
    pub(super) fn report_panic(&self, problem: Problem, is_own_thread: bool) {
        if self.is_forked() {
            return;
        }
        let mut state = self.state.lock();
        let is_passed_on = |message: &str| {
            PROPAGATED_PANIC_MESSAGES
                .iter()
                .any(|part| message.contains(part))
        };
        if state.other_thread_reports > 0 && problem.panic_message().is_some_and(is_passed_on) {
            return;
        }
        let earlier = if is_own_thread {
            state.reports.len() - state.other_thread_reports
        } else {
            state.other_thread_reports
        };
        if earlier == MAX_IMMEDIATE_REPORTS || state.watchers.is_none() {
            state.unreported = Some(problem);
            return;
        }
        state.unreported = None;
        if let Some(report) = self.build_report(problem) {
            if is_own_thread
                && report.has_bundle()
                && (state.forwarded.is_some() || runner::is_nextest())
            {
                self.is_unwinding.store(true, Ordering::SeqCst);
                self.scope.set_muted(true);
            }
            report::flush_live();
            state.forwarded.iter().for_each(OutputForwarder::flush);
            report.postpone();
            state.reports.push(report);
            state.other_thread_reports += usize::from(!is_own_thread);
        }
    }

    fn build_report(&self, problem: Problem) -> Option<PlainTestReport> {
        let scope = self.scope.clone();
        threads::run_on_new_thread("peer-report", move || {
            let outcome = Some(evidence::capture(&scope, Some(problem)))
                .filter(|it| evidence::is_worth_a_report(&scope, it))?;
            Some(PlainTestReport::new(
                scope.name(),
                evidence::diagnose(&scope, outcome),
            ))
        })?
    }

    /// Shows the peers' output again if the test has caught its panic. Must run on the test's own
    /// thread.
    pub(super) fn unmute_if_panic_caught(&self) {
        if !std::thread::panicking() && self.is_unwinding.swap(false, Ordering::SeqCst) {
            self.scope.set_muted(false);
        }
    }

    /// Records the error that the test is printing. Returns its report if this is the last chance
    /// to add that to the output that libtest captures. Without symbols, the error may be one that
    /// the test only logs.
    pub(super) fn record_printed_error(&self, problem: Problem) -> Option<String> {
        self.scope.end_teardown();
        let mut state = self.state.lock();
        if state.forwarded.is_none() || self.is_forked() || !has_symbols() {
            state.unreported = Some(problem);
            return None;
        }
        // One error may contain several failures.
        if std::mem::replace(&mut state.has_reported_returned_error, true) {
            return None;
        }
        state.unreported = None;
        self.scope.set_muted(true);
        let report = self.build_report(problem)?;
        let text = format!("\n{}", report.text_with_separator());
        state.reports.push(report);
        Some(text)
    }

    /// Waits until the forwarded output so far is in the test's captured output.
    pub(super) fn flush_output(&self) {
        if let Some(state) = self.state.try_lock().filter(|_| !self.is_forked()) {
            state.forwarded.iter().for_each(OutputForwarder::flush);
        }
    }

    /// Ends the test, whose thread is exiting.
    pub(super) fn end(&self) {
        if self.is_forked() {
            // Leak the state. Dropping the `Watch` would acquire a lock that the I/O thread uses,
            // and that thread does not exist in the child.
            return std::mem::forget(
                self.state
                    .try_lock()
                    .map(|mut state| std::mem::take(&mut *state)),
            );
        }
        self.scope.end_teardown();
        exit_handler::unregister_plain_test(&self.scope);
        let (scope, link, state) = (
            self.scope.clone(),
            Arc::clone(&self.listener_state),
            std::mem::take(&mut *self.state.lock()),
        );
        // Finish on a new thread. Tokio needs thread-locals, and those of the current thread may
        // already have been destroyed. Dropping the watch needs them, too, and would otherwise
        // start a second thread.
        threads::run_on_new_thread("peer-test-end", move || {
            let PlainTestState {
                reports,
                unreported,
                watchers: _watchers,
                ..
            } = { state };
            ended_tests::add(end_scope_and_collect(scope, &link, reports, unreported));
        });
    }
}

/// Ends the test's scope because a linked peer went down. The thread of a plain test cannot be
/// stopped. But once the scope has ended, the operations that the thread is waiting for fail.
fn end_scope_after_crash(link: &Mutex<CrashListenerState>, test: &str, report: String) {
    report::live_sink().send_note(
        test,
        RunNote::Problem(format!(
            "a linked peer went down, so the run fails: {report}"
        )),
    );
    exit_handler::fail_run();
    let mut link = link.lock();
    link.crash.get_or_insert(report);
    if let Some(scope) = link.scope.clone() {
        io_thread::spawn(async move {
            Scope::end(
                &[&scope],
                ScopeEndReason::DuringTest {
                    why: "a linked peer went down",
                },
            )
            .await;
        });
    }
}

/// Ends the scope of a test, and collects what its report may need.
fn end_scope_and_collect(
    scope: Scope,
    link: &Mutex<CrashListenerState>,
    reports: Vec<PlainTestReport>,
    problem: Option<Problem>,
) -> EndedTest {
    let note = |note| report::print_note(scope.name(), &note);
    let is_alone = TestFilter::of_this_process().is_one_test();
    // The exit status may yet show that the test has returned an error.
    let before_guards = (is_alone && problem.is_none())
        .then(|| PeerSnapshots::take_from_before_teardown(&scope))
        .flatten();
    if is_alone {
        // The lines that the peers have printed so far must not count as those of the teardown.
        io_thread::handle().block_on(io_thread::run(io_thread::read_pending_input()));
    }
    let mut outcome = evidence::capture(&scope, problem);
    outcome.peers = before_guards
        .filter(|_| !scope.incidents().has_failure())
        .unwrap_or(outcome.peers);
    if !evidence::is_worth_a_report(&scope, &outcome) {
        outcome.attempt.problem = None;
    } else if outcome.attempt.problem.is_some() {
        outcome.collect_bundle_files(&scope);
    }
    for name in scope.keep_held_peers_alive() {
        note(RunNote::Problem(format!(
            "`{name}` runs until this executable exits, since a handle to it outlives the test; if \
             several tests share this server, start it with `peer::start`, or better in a \
             `#[peer::shared]` function"
        )));
    }
    if runner::is_nextest() {
        // Only the exit of the process shows whether this output belongs into a bundle.
        scope.set_muted(true);
    }
    let incidents = scope
        .end_and_judge(
            ScopeEndReason::without_deadline("the test ended"),
            VerdictContext::Test,
        )
        .incidents;
    if let Some(report) = reports.last() {
        report.save_teardown_output(&scope.collect_output(&[], false));
    }
    // Only the end of the process shows whether a test that panicked has passed.
    let IncidentSummary { problem, warnings } =
        IncidentSummary::from_incidents(incidents.clone(), outcome::BodyStatus::Passed);
    let CheckReply {
        failures: of_hosts,
        warnings: shared,
    } = used_fixtures::check_incidents(&scope);
    let problem = problem.or_else(|| of_hosts.first().and_then(FixtureEvidence::problem));
    let crash = std::mem::take(&mut *link.lock())
        .crash
        .map(Problem::Crashed)
        .or(problem);
    if outcome.attempt.problem.is_some() {
        outcome = evidence::diagnose(&scope, outcome);
    }
    let remarks = IncidentSummary::from_incidents(incidents, outcome::BodyStatus::Failed).warnings;
    let [warnings, remarks] = [warnings, remarks].map(|own| [own, shared.clone()].concat());
    EndedTest {
        is_only_test: is_alone,
        scope,
        reports,
        outcome,
        crash,
        fixture_evidence: of_hosts,
        warnings_if_passed: warnings,
        lines_if_failed: remarks,
    }
}
