//! One plain test, from its first use of this crate until its thread ends.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::diag::libraries::language::PASSES_PANIC_ON;
use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};
use peer_inspect::Watch;
use peer_report::problem::Problem;
use peer_runtime::os::functions::has_symbols;
use peer_runtime::scope::{Occasion, Scope};
use peer_runtime::verdicts::verdict::Context;

use super::ended::{self, EndedTest};
use super::evidence;
use super::hang::Alarm;
use crate::context::runner;
use crate::context::selection::TestFilter;
use crate::ending;
use crate::event::Note;
use crate::outcome::{self, Consequences, Peers, Remote};
use crate::report::{self, Forwarded, Libtest, PlainReport};
use crate::run::shared::uses;
use crate::run::shared::wire::Checked;

/// The maximum number of failures that are reported immediately, of the test's own thread and of
/// its other threads. A test that catches its panics may panic any number of times.
const REPORTS: usize = 3;

pub(super) struct PlainTest {
    scope: Scope,
    link: Arc<Mutex<Link>>,
    state: Mutex<TestState>,
    /// Whether the peers' output is muted because of a panic, so that its report stays the last
    /// output of the test.
    is_unwinding: AtomicBool,
    /// The id of the process that began the test. A forked child has a copy of the test's thread,
    /// but lacks the threads that serve the peers.
    pid: u32,
}

#[derive(Default)]
struct TestState {
    /// The reports of the test's failures, oldest first.
    reports: Vec<PlainReport>,
    /// How many of them are of other threads than the test's own.
    of_threads: usize,
    /// The test's most recent failure, if it has not been reported yet.
    unreported: Option<Problem>,
    /// Whether the error that the test has returned is reported.
    has_returned: bool,
    forwarded: Option<Forwarded>,
    watchers: Option<(Watch, Alarm)>,
}

/// The state that is shared with the scope's crash listener. When a peer with `PeerDown::Crash`
/// goes down, the listener uses this state to end the test's scope.
#[derive(Default)]
struct Link {
    /// The test's scope. `None` once the test has ended.
    scope: Option<Scope>,
    /// The exit report of the first linked peer that went down.
    crash: Option<String>,
}

impl PlainTest {
    /// The thread of the test has run `since` that time.
    pub(super) fn begin(name: String, since: Option<Instant>) -> Self {
        let live = Libtest::default()
            .is_live()
            .then(|| report::live_sink().show(&name));
        let forwarded = live.is_none().then(Forwarded::start).flatten();
        let show = live.or_else(|| forwarded.as_ref().map(Forwarded::show));
        let link = Arc::<Mutex<Link>>::default();
        let listener = {
            let (link, name) = (Arc::clone(&link), name.clone());
            move |report| take_down(&link, &name, report)
        };
        let scope = Scope::of_test(name, show, Arc::new(listener), Vec::new());
        since.inspect(|since| scope.set_test_began(*since));
        link.lock().scope = Some(scope.clone());
        ending::plain_test_began(&scope);
        let state = TestState {
            forwarded,
            watchers: Some((Peers::watch(&scope), Alarm::set(&scope))),
            ..TestState::default()
        };
        Self {
            scope,
            link,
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
    pub(super) fn failed(&self, problem: Problem, is_own_thread: bool) {
        if self.is_forked() {
            return;
        }
        let mut state = self.state.lock();
        let is_passed_on =
            |message: &str| PASSES_PANIC_ON.iter().any(|part| message.contains(part));
        if state.of_threads > 0 && problem.panic_message().is_some_and(is_passed_on) {
            return;
        }
        let earlier = if is_own_thread {
            state.reports.len() - state.of_threads
        } else {
            state.of_threads
        };
        if earlier == REPORTS || state.watchers.is_none() {
            state.unreported = Some(problem);
            return;
        }
        state.unreported = None;
        if let Some(report) = self.report(problem) {
            if is_own_thread
                && report.has_bundle()
                && (state.forwarded.is_some() || runner::is_nextest())
            {
                self.is_unwinding.store(true, Ordering::SeqCst);
                self.scope.mute(true);
            }
            report::flush_live();
            state.forwarded.iter().for_each(Forwarded::flush);
            report.postpone();
            state.reports.push(report);
            state.of_threads += usize::from(!is_own_thread);
        }
    }

    fn report(&self, problem: Problem) -> Option<PlainReport> {
        let scope = self.scope.clone();
        threads::run_apart("peer-report", move || {
            let outcome = Some(evidence::now(&scope, Some(problem)))
                .filter(|it| evidence::is_worth_a_report(&scope, it))?;
            Some(PlainReport::new(
                scope.name(),
                evidence::diagnosed(&scope, outcome),
            ))
        })?
    }

    /// Shows the peers' output again if the test has caught its panic. Must run on the test's own
    /// thread.
    pub(super) fn goes_on(&self) {
        if !std::thread::panicking() && self.is_unwinding.swap(false, Ordering::SeqCst) {
            self.scope.mute(false);
        }
    }

    /// Records the error that the test is printing. Returns its report if this is the last chance
    /// to add that to the output that libtest captures. Without symbols, the error may be one that
    /// the test only logs.
    pub(super) fn may_have_failed(&self, problem: Problem) -> Option<String> {
        self.scope.end_teardown();
        let mut state = self.state.lock();
        if state.forwarded.is_none() || self.is_forked() || !has_symbols() {
            state.unreported = Some(problem);
            return None;
        }
        // One error may contain several failures.
        if std::mem::replace(&mut state.has_returned, true) {
            return None;
        }
        state.unreported = None;
        self.scope.mute(true);
        let report = self.report(problem)?;
        let text = format!("\n{}", report.set_apart());
        state.reports.push(report);
        Some(text)
    }

    /// Waits until the forwarded output so far is in the test's captured output.
    pub(super) fn flush(&self) {
        if let Some(state) = self.state.try_lock().filter(|_| !self.is_forked()) {
            state.forwarded.iter().for_each(Forwarded::flush);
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
        ending::plain_test_ended(&self.scope);
        let (scope, link, state) = (
            self.scope.clone(),
            Arc::clone(&self.link),
            std::mem::take(&mut *self.state.lock()),
        );
        // Finish on a new thread. Tokio needs thread-locals, and those of the current thread may
        // already have been destroyed. Dropping the watch needs them, too, and would otherwise
        // start a second thread.
        threads::run_apart("peer-test-end", move || {
            let TestState {
                reports,
                unreported,
                watchers: _watchers,
                ..
            } = { state };
            ended::add(end(scope, &link, reports, unreported));
        });
    }
}

/// Ends the test's scope because a linked peer went down. The thread of a plain test cannot be
/// stopped. But once the scope has ended, the operations that the thread is waiting for fail.
fn take_down(link: &Mutex<Link>, test: &str, report: String) {
    report::live_sink().note(
        test,
        Note::Problem(format!(
            "a linked peer went down, so the run fails: {report}"
        )),
    );
    ending::fail_run();
    let mut link = link.lock();
    link.crash.get_or_insert(report);
    if let Some(scope) = link.scope.clone() {
        io_thread::spawn(async move {
            Scope::end(
                &[&scope],
                Occasion::DuringTest {
                    why: "a linked peer went down",
                },
            )
            .await;
        });
    }
}

/// Ends the scope of a test, and collects what its report may need.
fn end(
    scope: Scope,
    link: &Mutex<Link>,
    reports: Vec<PlainReport>,
    problem: Option<Problem>,
) -> EndedTest {
    let note = |note| report::print_note(scope.name(), &note);
    let is_alone = TestFilter::own().is_one_test();
    // The exit status may yet show that the test has returned an error.
    let before_guards = (is_alone && problem.is_none())
        .then(|| Peers::before_teardown(&scope))
        .flatten();
    if is_alone {
        // The lines that the peers have printed so far must not count as those of the teardown.
        io_thread::handle().block_on(io_thread::run(io_thread::arrived()));
    }
    let mut outcome = evidence::now(&scope, problem);
    outcome.peers = before_guards
        .filter(|_| !scope.incidents().has_failure())
        .unwrap_or(outcome.peers);
    if !evidence::is_worth_a_report(&scope, &outcome) {
        outcome.attempt.problem = None;
    } else if outcome.attempt.problem.is_some() {
        outcome.keep_files(&scope);
    }
    for name in scope.spare_held() {
        note(Note::Problem(format!(
            "`{name}` runs until this executable exits, since a handle to it outlives the test; if \
             several tests share this server, start it with `peer::start`, or better in a \
             `#[peer::shared]` function"
        )));
    }
    if runner::is_nextest() {
        // Only the exit of the process shows whether this output belongs into a bundle.
        scope.mute(true);
    }
    let incidents = scope
        .conclude(Occasion::without_deadline("the test ended"), Context::Test)
        .incidents;
    if let Some(report) = reports.last() {
        report.save_teardown(&scope.output(&[], false));
    }
    // Only the end of the process shows whether a test that panicked has passed.
    let Consequences { problem, warnings } =
        Consequences::of(incidents.clone(), outcome::Ended::Passed);
    let Checked {
        failures: of_hosts,
        warnings: shared,
    } = uses::check(&scope);
    let problem = problem.or_else(|| of_hosts.first().and_then(Remote::problem));
    let crash = std::mem::take(&mut *link.lock())
        .crash
        .map(Problem::Crashed)
        .or(problem);
    if outcome.attempt.problem.is_some() {
        outcome = evidence::diagnosed(&scope, outcome);
    }
    let remarks = Consequences::of(incidents, outcome::Ended::Failed).warnings;
    let [warnings, remarks] = [warnings, remarks].map(|own| [own, shared.clone()].concat());
    EndedTest {
        is_alone,
        scope,
        reports,
        outcome,
        crash,
        of_hosts,
        warnings,
        remarks,
    }
}
