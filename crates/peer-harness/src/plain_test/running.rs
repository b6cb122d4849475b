//! One plain test, from its first use of this crate until its thread ends.

use std::sync::Arc;

use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};
use peer_inspect::Watch;
use peer_report::problem::Problem;
use peer_runtime::scope::{Occasion, Scope};

use super::ended::{self, Ended};
use super::{evidence, thread};
use crate::event::Note;
use crate::outcome::{Consequences, Peers};
use crate::report::{Libtest, PlainReport};
use crate::{ending, outcome, report};

/// The maximum number of panics per test that are reported immediately. A test that catches its panics may panic any
/// number of times.
const REPORTS: usize = 3;

pub(super) struct PlainTest {
    scope: Scope,
    link: Arc<Mutex<Link>>,
    /// The reports of the test's panics, oldest first.
    reports: Vec<PlainReport>,
    /// The test's most recent failure, if it has not been reported yet.
    unreported: Option<Problem>,
    watch: Option<Watch>,
    /// The id of the process that began the test. A forked child has a copy of the test's thread, but lacks the threads
    /// that serve the peers.
    pid: u32,
}

/// The state that is shared with the scope's crash listener. When a peer with `PeerDown::Crash` goes down, the listener
/// uses this state to end the test's scope.
#[derive(Default)]
struct Link {
    /// The test's scope. `None` once the test has ended.
    scope: Option<Scope>,
    /// The exit report of the first linked peer that went down.
    crash: Option<String>,
}

impl PlainTest {
    /// Begins the test `name`, and makes the calling thread enter the test's scope permanently.
    pub(super) fn begin(name: String) -> Self {
        let show = Libtest::default().is_live().then(|| report::live_sink().show(&name));
        let link = Arc::<Mutex<Link>>::default();
        let listener = {
            let (link, name) = (Arc::clone(&link), name.clone());
            move |report| take_down(&link, &name, report)
        };
        let scope = Scope::of_test(name, show, Arc::new(listener), Vec::new());
        link.lock().scope = Some(scope.clone());
        scope.enter_for_good();
        ending::plain_test_began(&scope);
        let (watch, pid) = (Some(Peers::watch(&scope)), std::process::id());
        Self { scope, link, reports: Vec::new(), unreported: None, watch, pid }
    }

    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Reports a panic on the test's thread. This happens before the thread unwinds, while the peers are still running.
    pub(super) fn panicked(&mut self, problem: Problem) {
        if self.reports.len() == REPORTS || self.pid != std::process::id() {
            return self.may_have_failed(problem);
        }
        let scope = self.scope.clone();
        let report = threads::run_apart("peer-report", move || {
            let outcome = Some(evidence::now(&scope, Some(problem))).filter(evidence::is_worth_a_report)?;
            report::flush_live();
            Some(PlainReport::new(scope.name(), evidence::diagnosed(&scope, outcome)))
        });
        self.unreported = None;
        if let Some(report) = report.flatten() {
            report.print_captured();
            self.reports.push(report);
        }
    }

    pub(super) fn may_have_failed(&mut self, problem: Problem) {
        self.unreported = Some(problem);
    }
}

/// Ends the test's scope because a linked peer went down. The thread of a plain test cannot be stopped. But once the
/// scope has ended, the operations that the thread is waiting for fail.
fn take_down(link: &Mutex<Link>, test: &str, report: String) {
    report::live_sink().note(test, Note::Problem(format!("a linked peer went down, so the run fails: {report}")));
    ending::fail_run();
    let mut link = link.lock();
    link.crash.get_or_insert(report);
    if let Some(scope) = link.scope.clone() {
        io_thread::spawn(async move { scope.end("a linked peer went down").await });
    }
}

impl Drop for PlainTest {
    fn drop(&mut self) {
        if self.pid != std::process::id() {
            // In a forked child, leak the `Watch`. Dropping it would acquire a lock that the I/O thread uses, and that
            // thread does not exist in the child.
            let _leaked = std::mem::ManuallyDrop::new(self.watch.take());
            return;
        }
        ending::plain_test_ended(&self.scope);
        let (scope, link) = (self.scope.clone(), Arc::clone(&self.link));
        let (reports, problem) = (std::mem::take(&mut self.reports), self.unreported.take());
        // Finish on a new thread. Tokio needs thread-locals, and those of the current thread may already have been
        // destroyed. Dropping the watch needs them, too, and would otherwise start a second thread.
        let watch = self.watch.take();
        threads::run_apart("peer-test-end", move || {
            let _watch = watch;
            ended::add(end(scope, &link, reports, problem));
        });
    }
}

/// Ends the scope of a test, and collects what its report may need.
fn end(scope: Scope, link: &Mutex<Link>, reports: Vec<PlainReport>, problem: Option<Problem>) -> Ended {
    let note = |note| report::print_note(scope.name(), &note);
    let mut outcome = evidence::now(&scope, problem);
    if !evidence::is_worth_a_report(&outcome) {
        outcome.attempt.problem = None;
    } else if outcome.attempt.problem.is_some() {
        outcome.keep_files(&scope);
    }
    for name in scope.spare_held() {
        note(Note::Problem(format!(
            "`{name}` runs until this executable exits, since a handle to it outlives the test; if several tests \
             share this server, start it with `peer::start`"
        )));
    }
    let incidents = scope.conclude(Occasion::without_deadline("the test ended")).incidents;
    // Only the end of the process shows whether a test that panicked has passed.
    let Consequences { problem, warnings } = Consequences::of(incidents.clone(), outcome::Ended::Passed);
    let crash = std::mem::take(&mut *link.lock()).crash.map(Problem::Crashed).or(problem);
    if outcome.attempt.problem.is_some() {
        outcome = evidence::diagnosed(&scope, outcome);
    }
    let remarks = Consequences::of(incidents, outcome::Ended::Failed).warnings;
    Ended { is_alone: thread::is_alone(scope.name()), scope, reports, outcome, crash, warnings, remarks }
}
