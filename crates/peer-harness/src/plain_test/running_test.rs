//! One plain test, from its first use of this crate until its thread ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};
use peer_inspect::{OwnThread, Watch};
use peer_report::problem::{PanicProblem, Problem};
use peer_runtime::facade::os::functions::has_symbols;
use peer_runtime::facade::scope::{self, Scope, ScopeEndReason};
use peer_runtime::facade::verdicts::{JudgedIncident, VerdictContext};

use super::ended_tests::{self, EndedTest};
use super::hang_watchdog::HangWatchdog;
use super::{background_panics, evidence};
use crate::context::runner;
use crate::context::selection::TestFilter;
use crate::event::RunNote;
use crate::exit_handler;
use crate::outcome::{AttemptOutcome, BodyStatus, IncidentSummary, PeerSnapshots, SharedEvidence};
use crate::report::{self, LibtestReporter, OutputForwarder, PlainTestReport};
use crate::run::shared::used_servers;
use crate::run::shared::wire::CheckReply;

/// The maximum number of failures that are reported immediately. A test that catches its panics may
/// panic any number of times.
const MAX_IMMEDIATE_REPORTS: usize = 3;

/// Stands for the error of a test in its report.
const HIDDEN_ERROR: &str = "see libtest's output for the reason\n\na report has the error and its \
                            line if the test returns `peer::Result`, or is a `#[peer_test]`";

/// The comment on a report about a thread's panic, if nothing shows whether the test has failed.
const UNKNOWN_RESULT: &str = "libtest's output has the test's own result; if the test returned an \
                              error first, this panic may only follow from that";

/// The kinds of threads that belong to a plain test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TestThread {
    /// The test's own thread, which libtest has started.
    TopLevel,
    /// A thread that the test has started, directly or not.
    Descendant,
}

pub(super) struct PlainTest {
    scope: Scope,
    listener_state: Arc<Mutex<CrashListenerState>>,
    state: Mutex<PlainTestState>,
    /// Whether the peers' output is muted because of a panic, so that its report stays the last
    /// output of the test.
    is_muted_by_panic: AtomicBool,
    /// The id of the process that began the test. A forked child has a copy of the test's thread,
    /// but lacks the threads that serve the peers.
    pid: u32,
}

#[derive(Default)]
struct PlainTestState {
    /// The reports of the test's failures, oldest first.
    reports: Vec<PlainTestReport>,
    /// The test's most recent failure, if it has not been reported yet.
    unreported_failure: Option<Problem>,
    /// Whether the error that the test has returned is reported.
    has_reported_returned_error: bool,
    /// Copies the peers' output into the output that libtest captures. `None` if it is shown live.
    forwarder: Option<OutputForwarder>,
    /// `None` once the test has ended.
    watchers: Option<Watchers>,
}

/// Guards that observe the peers for as long as the test runs.
struct Watchers {
    connections: Watch,
    hangs: HangWatchdog,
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
    /// Creates the scope of the test `name`, whose `thread` has been running since `started_at`.
    pub(super) fn begin(name: String, thread: OwnThread, started_at: Instant) -> Self {
        // The peers' output is either shown live, or forwarded into the output that libtest
        // captures.
        let is_live = LibtestReporter::default().is_live();
        let forwarder = if is_live {
            None
        } else {
            OutputForwarder::start()
        };
        let output_sink = if is_live {
            Some(report::live_sink().output_callback(&name))
        } else {
            forwarder.as_ref().map(OutputForwarder::output_callback)
        };

        let listener_state = Arc::<Mutex<CrashListenerState>>::default();
        let listener = {
            let listener_state = Arc::clone(&listener_state);
            let name = name.clone();
            move |report| end_scope_after_crash(&listener_state, &name, report)
        };

        let groups = Vec::new();
        let scope = Scope::for_test(name, output_sink, Arc::new(listener), groups);
        if let Some(forwarder) = &forwarder {
            scope.set_output_flush(forwarder.flush_callback());
        }
        scope.records().set_test_started_at(started_at);
        listener_state.lock().scope = Some(scope.clone());
        exit_handler::register_plain_test(&scope);

        let watchers = Watchers {
            connections: PeerSnapshots::watch_connections(&scope),
            hangs: HangWatchdog::start(&scope, thread),
        };
        let state = PlainTestState {
            forwarder,
            watchers: Some(watchers),
            ..PlainTestState::default()
        };
        Self {
            scope,
            listener_state,
            state: Mutex::new(state),
            is_muted_by_panic: AtomicBool::new(false),
            pid: std::process::id(),
        }
    }

    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    fn is_forked(&self) -> bool {
        self.pid != std::process::id()
    }

    /// Handles a panic of the calling thread. A panic of the test's own code is reported before the
    /// thread unwinds, while the peers are still running.
    pub(super) fn handle_panic(&self, panic: PanicProblem) {
        if self.is_forked() {
            return;
        }
        if panic.background.is_some() {
            // A panic after the end of the test cannot have caused its failure. Do not wait for the
            // lock, because a report that holds it may need a lock of the panicking thread.
            let has_ended = self
                .state
                .try_lock()
                .is_some_and(|state| state.watchers.is_none());
            if !has_ended {
                background_panics::record(&self.scope, panic);
                #[cfg(feature = "harness")]
                super::provisional_bundles::update(&self.scope);
            }
            return;
        }

        let problem = background_panics::original_failure(&self.scope, Problem::Panicked(panic));
        let mut state = self.state.lock();
        let has_ended = state.watchers.is_none();
        if state.reports.len() >= MAX_IMMEDIATE_REPORTS || has_ended {
            state.unreported_failure = Some(problem);
            return;
        }

        // This panic is now the most recent failure, so an earlier one is not reported any more.
        state.unreported_failure = None;
        let Some(report) = self.build_report(problem) else {
            return;
        };

        // Keep the report the last output of the test. The peers' later lines go to its bundle.
        let is_output_captured = state.forwarder.is_some() || runner::is_nextest();
        if report.has_bundle() && is_output_captured {
            self.is_muted_by_panic.store(true, Ordering::SeqCst);
            self.scope.set_muted(true);
        }
        report::flush_live();
        if let Some(forwarder) = &state.forwarder {
            forwarder.flush();
        }

        // The report is printed after the panic's own message, which follows this hook.
        report.postpone();
        state.reports.push(report);
    }

    /// Builds the report on a new thread, because the calling one may be panicking. Returns `None`
    /// if a report would add nothing to libtest's output, or if that thread fails.
    fn build_report(&self, problem: Problem) -> Option<PlainTestReport> {
        let scope = self.scope.clone();
        let build = move || {
            let outcome = evidence::capture(&scope, Some(problem));
            if !evidence::is_worth_a_report(&scope, &outcome) {
                return None;
            }

            let outcome = evidence::diagnose(&scope, outcome);
            Some(PlainTestReport::new(scope.name(), outcome))
        };
        threads::run_on_new_thread("peer-report", build).flatten()
    }

    /// Shows the peers' output again if the test has caught its panic. Must run on the test's own
    /// thread.
    pub(super) fn unmute_if_panic_caught(&self) {
        if std::thread::panicking() {
            return;
        }

        let was_muted = self.is_muted_by_panic.swap(false, Ordering::SeqCst);
        if was_muted {
            self.scope.set_muted(false);
        }
    }

    /// Records the error that the test has returned and is printing. Returns its report if this is
    /// the last chance to add that to the output that libtest captures. Otherwise, the error is
    /// reported after the end of the test.
    pub(super) fn record_printed_error(&self, problem: Problem) -> Option<String> {
        // The test has returned, so the guards that it has just dropped were its teardown.
        self.scope.end_teardown();
        let mut state = self.state.lock();
        let is_captured_by_libtest = state.forwarder.is_some();
        // Without symbols, nothing shows whether the test returns this error or only logs it.
        if !is_captured_by_libtest || self.is_forked() || !has_symbols() {
            state.unreported_failure = Some(problem);
            return None;
        }

        // One error may contain several failures.
        if state.has_reported_returned_error {
            return None;
        }
        state.has_reported_returned_error = true;

        state.unreported_failure = None;
        // Mute the peers, so that the report stays the last output of the test.
        self.scope.set_muted(true);
        let report = self.build_report(problem)?;
        let text = format!("\n{}", report.text_with_separator());
        state.reports.push(report);
        Some(text)
    }

    /// Waits until the forwarded output so far is in the test's captured output.
    pub(super) fn flush_output(&self) {
        // The lock is held while a report is built, so skip the flush rather than wait for that.
        if let Some(state) = self.state.try_lock()
            && !self.is_forked()
            && let Some(forwarder) = &state.forwarder
        {
            forwarder.flush();
        }
    }

    /// Ends the test, whose thread is exiting.
    pub(super) fn end(&self) {
        if self.is_forked() {
            // Leak the state. Dropping the `Watch` would acquire a lock that the I/O thread uses,
            // and that thread does not exist in the child.
            if let Some(mut state) = self.state.try_lock() {
                std::mem::forget(std::mem::take(&mut *state));
            }
            return;
        }

        self.scope.end_teardown();
        exit_handler::unregister_plain_test(&self.scope);
        let scope = self.scope.clone();
        let listener_state = Arc::clone(&self.listener_state);
        let state = std::mem::take(&mut *self.state.lock());

        // Finish on a new thread. Tokio needs thread-locals, and those of the current thread may
        // already have been destroyed. Dropping the watch needs them, too, and would otherwise
        // start a second thread.
        threads::run_on_new_thread("peer-test-end", move || {
            #[cfg(feature = "harness")]
            super::provisional_bundles::remove(&scope);
            drop(state.forwarder);
            let connections = state.watchers.map(|watchers| {
                drop(watchers.hangs);
                watchers.connections
            });

            let test = ReturnedTest {
                scope,
                listener_state,
                reports: state.reports,
                _connections: connections,
            };
            test.end_when_result_is_known(state.unreported_failure);
        });
    }
}

/// A test whose thread has ended, and whose peers still run.
struct ReturnedTest {
    scope: Scope,
    listener_state: Arc<Mutex<CrashListenerState>>,
    reports: Vec<PlainTestReport>,
    _connections: Option<Watch>,
}

impl ReturnedTest {
    /// Ends the test now, unless only the exit of the process can show its result.
    fn end_when_result_is_known(self, unreported_failure: Option<Problem>) {
        if unreported_failure.is_some() || !self.reports.is_empty() {
            self.end(unreported_failure);
        } else if TestFilter::of_this_process().is_one_test() {
            // The test has dropped its variables, such as the directory of a server. The wait for
            // the exit must not make the consequences of that count as crashes during the test.
            keep_peers_with_handles_alive(&self.scope);
            io_thread::handle().block_on(self.scope.begin_final_stop());

            ended_tests::end_at_exit(move |has_failed| {
                let problem = has_failed.then(|| self.hidden_failure());
                self.end(problem);
            });
        } else {
            // The test may have failed because of this panic, in a way that libtest hides.
            let panic = background_panics::first(&self.scope);
            if panic.is_some() {
                self.scope.records().add_comment(UNKNOWN_RESULT.to_owned());
            }
            self.end(panic.map(Problem::Panicked));
        }
    }

    /// Returns the problem of a test that has failed without a panic or a `Failure`.
    fn hidden_failure(&self) -> Problem {
        // The problem has the current time, so first catch up with what the peers have done.
        scope::sync_with_peers(&self.scope);
        scope::wait_for_exiting_peers(&self.scope);
        used_servers::drain_output(&self.scope);

        Problem::error(HIDDEN_ERROR)
    }

    fn end(self, problem: Option<Problem>) {
        let ended = end_scope_and_collect(self.scope, &self.listener_state, self.reports, problem);
        background_panics::forget(&ended.scope);
        ended_tests::add(ended);
    }
}

/// Ends the test's scope because a linked peer went down. The thread of a plain test cannot be
/// stopped. But once the scope has ended, the operations that the thread is waiting for fail.
fn end_scope_after_crash(listener_state: &Mutex<CrashListenerState>, test: &str, report: String) {
    let scope = listener_state.lock().scope.clone();
    let labels = scope.as_ref().map(Scope::labels).unwrap_or_default();
    let exit = labels.replace_names_for_terminal(&report);
    let note = format!("a linked peer went down, so the run fails: {exit}");
    report::live_sink().send_note(test, RunNote::Problem(note));
    exit_handler::fail_run();

    let mut state = listener_state.lock();
    state.crash.get_or_insert(report);
    if let Some(scope) = state.scope.clone() {
        io_thread::spawn(async move {
            let why = "a linked peer went down";
            Scope::end(&[&scope], ScopeEndReason::DuringTest { why }).await;
        });
    }
}

/// Ends the scope of a test, and collects what its report may need. `problem` is its last failure,
/// unless one of the `reports` covers that.
fn end_scope_and_collect(
    scope: Scope,
    listener_state: &Mutex<CrashListenerState>,
    reports: Vec<PlainTestReport>,
    problem: Option<Problem>,
) -> EndedTest {
    let mut outcome = capture_final_outcome(&scope, problem);
    let incidents = end_scope(&scope);
    if let Some(report) = reports.last() {
        report.save_teardown_output(&scope.output_so_far());
    }

    // Only the end of the process shows whether a test that panicked has passed. So the incidents
    // are summarized for both cases.
    let if_passed = IncidentSummary::from_incidents(incidents.clone(), BodyStatus::Passed);
    let CheckReply {
        failures: shared_evidence,
        warnings: shared_warnings,
        ..
    } = used_servers::check_incidents(&scope);
    let final_listener_state = std::mem::take(&mut *listener_state.lock());
    // The first of these fails the run: the crash that has ended the scope, an incident of the
    // test's own peers, or one of its shared servers.
    let crash = final_listener_state
        .crash
        .map(Problem::Crashed)
        .or(if_passed.problem)
        .or_else(|| shared_evidence.first().and_then(SharedEvidence::problem));

    if outcome.attempt.problem.is_some() {
        outcome = evidence::diagnose(&scope, outcome);
    }
    let if_failed = IncidentSummary::from_incidents(incidents, BodyStatus::Failed);

    EndedTest {
        is_only_test: TestFilter::of_this_process().is_one_test(),
        scope,
        reports,
        outcome,
        crash,
        shared_evidence,
        warnings_if_passed: [if_passed.warnings, shared_warnings.clone()].concat(),
        warnings_if_failed: [if_failed.warnings, shared_warnings].concat(),
    }
}

/// Records the peers before they stop, and their files if there is a `problem` to report.
fn capture_final_outcome(scope: &Scope, problem: Option<Problem>) -> AttemptOutcome {
    // The lines that the peers have printed so far must not count as those of the teardown.
    io_thread::handle().block_on(scope.catch_up_with_output());

    let mut outcome = evidence::capture(scope, problem);
    if !evidence::is_worth_a_report(scope, &outcome) {
        // An outcome without a problem gets no report.
        outcome.attempt.problem = None;
    } else if outcome.attempt.problem.is_some() {
        outcome.collect_bundle_files(scope);
    }
    outcome
}

/// Lets the linked peers to which a handle is left outlive the test, and says so.
fn keep_peers_with_handles_alive(scope: &Scope) {
    for name in scope.keep_peers_with_handles_alive() {
        let note = format!(
            "`{name}` runs until this executable exits, since a handle to it outlives the test; if \
             several tests share this server, start it with `peer::start`, or better in a \
             `#[peer::shared]` function"
        );
        report::print_note(scope.name(), &RunNote::Problem(note));
    }
}

/// Stops the linked peers to which no handle is left, and returns the incidents of the test.
fn end_scope(scope: &Scope) -> Vec<JudgedIncident> {
    keep_peers_with_handles_alive(scope);
    if runner::is_nextest() {
        // Only the exit of the process shows whether the peers' further output belongs in a bundle.
        scope.set_muted(true);
    }
    let reason = ScopeEndReason::without_deadline("the test ended");
    scope.end_and_judge(reason, VerdictContext::Test).incidents
}
