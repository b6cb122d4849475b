//! A worker is a thread with a tokio runtime and a scope. It runs tests and hooks as jobs with a
//! time limit. The harness can abandon a job, which means that it stops waiting for the job.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use peer_base::diag::location::Location;
use peer_base::diag::trace::UserTrace;
use peer_base::util::timeouts::{self, Deadline, MIN_INTERRUPT_GRACE, WAIT_LOCATION_TIMEOUT};
use peer_base::util::{setting, threads};
use peer_inspect::OwnThread;
use peer_node::diag::panic::{self, SkipPayload};
use peer_report::facts::place::Place;
use peer_report::problem::{ErrorProblem, PanicProblem, Problem};
use peer_runtime::scope::{self, LiveOutputSink, Scope, ScopeConclusion, ScopeEndReason};
use peer_runtime::verdicts::observation::PollingCode;
use tokio::sync::Notify;

use super::cancel::{CancelToken, InterruptSubscription};
use crate::await_point;
use crate::declare::{FixtureValue, Flavor, RuntimeSpec, block_on_body};
use crate::outcome::{BodyStatus, PeerSnapshots, UnresolvedProblem};

/// How long to wait for an abandoned test to drop the values that it owns. A test is abandoned if
/// it exceeds its timetrap, for example. After this time, its end hooks run anyway.
const ABANDONED_JOB_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for a test's thread to exit after its scope has ended. After this time, the
/// thread is abandoned.
const THREAD_EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Replaces `THREAD_EXIT_TIMEOUT` for a thread that did not stop when its test timed out.
const BUSY_THREAD_EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The least time by which a job's limit grows after time that does not count against it.
const MIN_LIMIT_EXTENSION: Duration = Duration::from_millis(100);

/// The environment variable that turns skips into failures.
const FAIL_ON_SKIP: &str = "PEER_FAIL_ON_SKIP";

/// The result of a job.
pub(super) type JobResult = Result<Option<FixtureValue>, Problem>;
/// A job for a worker: a closure that is called on the worker's thread to create the future to run.
pub(super) type WorkerJob = Box<
    dyn FnOnce() -> Pin<Box<dyn Future<Output = Result<Option<FixtureValue>, UnresolvedProblem>>>>
        + Send,
>;

/// Asks for a network that belongs to the worker's scope.
pub(super) struct OwnNetwork {
    /// Overrides `PEER_SEED`.
    pub(super) seed: Option<u64>,
}

/// What a job is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JobPurpose {
    /// A normal job. It is abandoned on an interrupt, or when a linked peer crashes.
    Init,
    /// Like [`Init`](Self::Work), but it is the worker's last job.
    TestBody,
    /// A cleanup job. It keeps running when a peer crashes. After an interrupt, it gets a share of
    /// the grace period.
    Cleanup,
}

/// The events for the thread that owns the `ScopeWorker` and waits for its jobs.
enum WorkerEvent {
    Crashed(String),
    /// The job with this number has failed. The worker thread now inspects the nodes, and then
    /// sends `JobDone`.
    JobFailed(u64),
    /// The job with this number has ended.
    JobDone(u64, JobResult, Box<PeerSnapshots>),
    Interrupted,
    /// The worker thread has dropped its runtime and is exiting.
    ThreadExited,
    /// The source location at which the latest job is waiting.
    AwaitLocation(await_point::AwaitPoint),
}

struct QueuedJob {
    number: u64,
    job: WorkerJob,
    stop: Arc<Notify>,
    /// A notification asks the job to report the source location at which it is waiting.
    location_request: Arc<Notify>,
    is_last: bool,
    /// Whether the job is an init hook, whose peers are used after it has returned.
    is_init: bool,
    poller: PollingCode,
    should_panic: bool,
}

pub(super) struct ScopeWorker {
    scope: Scope,
    job_sender: Option<mpsc::Sender<QueuedJob>>,
    inbox: mpsc::Receiver<WorkerEvent>,
    /// A notification stops the latest job.
    stop: Arc<Notify>,
    location_request: Arc<Notify>,
    /// The worker thread. Set once the thread has started.
    thread: Arc<OnceLock<OwnThread>>,
    /// The exit report of a linked peer whose crash did not abandon a job. This happens if the
    /// worker was idle, or was running a job that continues after a crash.
    crash: Option<String>,
    has_crashed: Arc<AtomicBool>,
    has_thread_exited: bool,
    /// Whether the latest job was abandoned and has not ended yet.
    is_busy: bool,
    /// The deadline for [`settle`](Self::settle). It is set by the first call of that method after
    /// a job was abandoned.
    idle_deadline: Option<Deadline>,
    job_number: u64,
    /// Whether the test expects a panic. If so, no stacks are captured after a panic.
    pub(super) should_panic: bool,
    peers: PeerSnapshots,
    /// Why the thread could not be started.
    spawn_error: Option<String>,
    cancel: CancelToken,
    _subscription: InterruptSubscription,
}

impl ScopeWorker {
    /// Creates a worker with a new scope that is nested in the `outer` scopes of its groups. `show`
    /// receives the output live. Without `show`, the scope stores the output.
    pub(super) fn new(
        name: &str,
        spec: RuntimeSpec,
        show: Option<LiveOutputSink>,
        cancel: &CancelToken,
        outer: &[Scope],
        network: Option<OwnNetwork>,
    ) -> Self {
        let (events, inbox) = mpsc::channel();
        let has_crashed = Arc::new(AtomicBool::new(false));
        let listener = {
            let (events, has_crashed) = (events.clone(), Arc::clone(&has_crashed));
            move |report| {
                has_crashed.store(true, Ordering::Relaxed);
                let _ = events.send(WorkerEvent::Crashed(report)); // The worker may have ended.
            }
        };
        let scope = Scope::for_test(name.to_owned(), show, Arc::new(listener), outer.to_vec());
        if let Some(OwnNetwork { seed }) = network {
            threads::block_on(
                scope
                    .network()
                    .start_required(scope.network_loss_callback(), seed),
            );
        }
        Self {
            has_crashed,
            ..Self::spawn_in_scope(name, spec, scope, (events, inbox), cancel)
        }
    }

    /// Creates another worker in the same scope. Only the original worker is notified of crashes in
    /// that scope.
    pub(super) fn new_sibling(&self, name: &str) -> Self {
        let spec = RuntimeSpec {
            flavor: Flavor::CurrentThread,
            worker_threads: None,
        };
        Self::spawn_in_scope(
            name,
            spec,
            self.scope.clone(),
            mpsc::channel(),
            &self.cancel,
        )
    }

    fn spawn_in_scope(
        name: &str,
        spec: RuntimeSpec,
        scope: Scope,
        (events, inbox): (mpsc::Sender<WorkerEvent>, mpsc::Receiver<WorkerEvent>),
        cancel: &CancelToken,
    ) -> Self {
        let (tasks, queue) = mpsc::channel();
        let subscription = {
            let events = events.clone();
            // The worker may have ended.
            cancel.subscribe(move || drop(events.send(WorkerEvent::Interrupted)))
        };
        let thread = Arc::<OnceLock<OwnThread>>::default();
        let body = {
            let (scope, thread) = (scope.clone(), Arc::clone(&thread));
            move || {
                thread.get_or_init(OwnThread::current);
                run_jobs(spec, &scope, queue, &events);
            }
        };
        let missing = threads::spawn(name, body)
            .err()
            .map(|error| error.to_string());
        Self {
            scope,
            job_sender: Some(tasks),
            inbox,
            stop: Arc::new(Notify::new()),
            location_request: Arc::default(),
            thread,
            crash: None,
            has_crashed: Arc::default(),
            has_thread_exited: missing.is_some(),
            is_busy: false,
            idle_deadline: None,
            job_number: 0,
            should_panic: false,
            peers: PeerSnapshots::default(),
            spawn_error: missing,
            cancel: cancel.clone(),
            _subscription: subscription,
        }
    }

    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Returns a flag that becomes true when a linked peer of the scope goes down.
    pub(super) fn crash_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.has_crashed)
    }

    /// Runs a job for at most `limit`.
    pub(super) fn run(
        &mut self,
        limit: Duration,
        purpose: JobPurpose,
        job: WorkerJob,
    ) -> JobResult {
        self.run_then(limit, purpose, job, || {})
    }

    /// Like [`run`](Self::run), and calls `on_end` as soon as the job has ended or is abandoned. An
    /// abandoned job keeps running while its peers are inspected, which can take seconds. `on_end`
    /// is not called for a refused job.
    pub(super) fn run_then(
        &mut self,
        limit: Duration,
        purpose: JobPurpose,
        job: WorkerJob,
        on_end: impl FnOnce(),
    ) -> JobResult {
        if purpose != JobPurpose::Cleanup {
            if let Some(report) = self.take_crash() {
                return Err(Problem::Crashed(report));
            }
            if self.cancel.is_interrupted() {
                return Err(Problem::Interrupted);
            }
        }
        self.stop = Arc::new(Notify::new());
        self.job_number += 1;
        let _watch = PeerSnapshots::watch_connections(&self.scope);
        // A peer's error that a cleanup job receives does not count as an observation by the test,
        // so it cannot excuse a crash.
        let _cleanup =
            (purpose == JobPurpose::Cleanup).then(|| self.scope.error_consumers().begin());
        let (stop, look, is_last) = (
            Arc::clone(&self.stop),
            Arc::clone(&self.location_request),
            purpose == JobPurpose::TestBody,
        );
        let poller = if purpose == JobPurpose::Cleanup {
            PollingCode::Unknown
        } else {
            PollingCode::Body
        };
        let is_init = purpose == JobPurpose::Init;
        let task = QueuedJob {
            number: self.job_number,
            job,
            stop,
            location_request: look,
            is_init,
            is_last,
            poller,
            should_panic: self.should_panic,
        };
        let ended = match self.job_sender.as_ref().map(|tasks| tasks.send(task)) {
            Some(Ok(())) => self.wait_for_job(limit, purpose),
            unsent => {
                // A job may own fixtures: dropping a user's value here could block or panic, so it
                // is leaked.
                std::mem::forget(unsent);
                Err(self.thread_ended_problem())
            }
        };
        on_end();
        (self.is_busy, self.idle_deadline) = (ended.is_err() && !self.has_thread_exited, None);
        // If the job was abandoned, take the snapshot of the peers now. Stopping the job drops its
        // pending calls, which would then be missing from the snapshot.
        let (result, peers) = ended.unwrap_or_else(|problem| {
            let place = if peer_inspect::CAN_INSPECT && problem.is_timeout() {
                self.locate_job().as_ref().map(Place::of)
            } else {
                None
            };
            let peers = PeerSnapshots::capture_for_result(&self.scope, Some(&problem));
            (
                Err(problem),
                PeerSnapshots {
                    test_location: place,
                    ..peers
                },
            )
        });
        self.peers = peers;
        if result.is_err() {
            self.stop.notify_one();
        }
        match result {
            // A skip in a cleanup job is allowed, because it does not prevent any test from
            // running.
            Err(Problem::Skipped(why))
                if purpose != JobPurpose::Cleanup && setting::is_on(FAIL_ON_SKIP) =>
            {
                self.scope.panics().take_skip_reason();
                Err(Problem::error(format!(
                    "{FAIL_ON_SKIP} forbids this skip: {why}"
                )))
            }
            result => result,
        }
    }

    /// Returns the current source location of the latest job, whether it is blocking its thread or
    /// waiting in a future.
    fn locate_job(&mut self) -> Option<UserTrace> {
        if let Some(place) = self.thread.get().and_then(|thread| thread.trace()) {
            return Some(place);
        }
        self.location_request.notify_one();
        let deadline = Deadline::after(WAIT_LOCATION_TIMEOUT);
        while let Ok(event) = self.next_event(deadline) {
            match event {
                WorkerEvent::AwaitLocation(place) => return place.trace(),
                event => self.record_event(event),
            }
        }
        None
    }

    /// Waits for the latest job to end. If the job must be abandoned, the error gives the reason.
    fn wait_for_job(
        &mut self,
        limit: Duration,
        purpose: JobPurpose,
    ) -> Result<(JobResult, PeerSnapshots), Problem> {
        let mut deadline = Deadline::after_unless_debugging(limit);
        let mut expired = Problem::TimedOut(limit);
        let (mut is_ending, mut granted) = (false, self.scope.excluded_time().total());
        loop {
            if is_ending {
                // The job has already failed, and the worker thread is inspecting the nodes. Remove
                // the deadline: the inspection has its own time limits, and its duration must not
                // count against the job.
                deadline = Deadline::at(None);
            } else if let Some(grace) = self
                .cancel
                .cleanup_limit()
                .filter(|grace| *grace < deadline.remaining())
                && matches!(expired, Problem::TimedOut(_))
            {
                (deadline, expired) = (Deadline::after(grace), Problem::GraceExpired(grace));
            }
            match self.next_event(deadline) {
                Ok(WorkerEvent::JobFailed(number)) => is_ending |= number == self.job_number,
                Ok(WorkerEvent::Crashed(report))
                    if purpose != JobPurpose::Cleanup && !is_ending =>
                {
                    return Err(Problem::Crashed(report));
                }
                Ok(WorkerEvent::JobDone(number, result, peers)) if number == self.job_number => {
                    return Ok((result, *peers));
                }
                Ok(WorkerEvent::Interrupted) if purpose != JobPurpose::Cleanup && !is_ending => {
                    return Err(Problem::Interrupted);
                }
                Ok(WorkerEvent::ThreadExited) => {
                    self.record_event(WorkerEvent::ThreadExited);
                    return Err(self.thread_ended_problem());
                }
                Ok(event) => self.record_event(event),
                Err(_) => {
                    let owed = self.scope.excluded_time().total().saturating_sub(granted);
                    if owed.is_zero() || !matches!(expired, Problem::TimedOut(_)) {
                        return Err(expired);
                    }
                    granted += owed.max(MIN_LIMIT_EXTENSION);
                    deadline = Deadline::after(owed.max(MIN_LIMIT_EXTENSION));
                }
            }
        }
    }

    /// Waits for the next event until the deadline.
    fn next_event(&self, deadline: Deadline) -> Result<WorkerEvent, RecvTimeoutError> {
        loop {
            match self.inbox.recv_timeout(deadline.remaining()) {
                // This process was suspended during the wait, which has extended the deadline. Keep
                // waiting.
                Err(RecvTimeoutError::Timeout) if !deadline.remaining().is_zero() => {}
                received => return received,
            }
        }
    }

    fn thread_ended_problem(&self) -> Problem {
        Problem::NotRun(
            self.spawn_error
                .clone()
                .unwrap_or_else(|| "the worker thread has already exited".to_owned()),
        )
    }

    fn record_event(&mut self, event: WorkerEvent) {
        match event {
            WorkerEvent::Crashed(report) => drop(self.crash.get_or_insert(report)),
            WorkerEvent::ThreadExited => (self.has_thread_exited, self.is_busy) = (true, false),
            WorkerEvent::JobDone(number, result, _) => {
                self.is_busy &= number != self.job_number;
                // The result may hold the fixture of an abandoned init hook. Leak it, because
                // dropping a user's value here could block or panic.
                std::mem::forget(result);
            }
            WorkerEvent::Interrupted
            | WorkerEvent::AwaitLocation(_)
            | WorkerEvent::JobFailed(_) => {}
        }
    }

    /// Waits briefly for an abandoned job to drop the values that it owns. Returns whether the
    /// worker thread is free.
    pub(super) fn wait_until_idle(&mut self) -> bool {
        let deadline = *self
            .idle_deadline
            .get_or_insert_with(|| Deadline::after(ABANDONED_JOB_TIMEOUT));
        while self.is_busy
            && let Ok(event) = self.next_event(deadline)
        {
            self.record_event(event);
        }
        !self.is_busy
    }

    /// Takes the snapshot of the peers that was made when the latest job ended, or when
    /// `take_crash` last returned a crash.
    pub(super) fn take_peers(&mut self) -> PeerSnapshots {
        std::mem::take(&mut self.peers)
    }

    /// Takes the exit report of a linked peer whose crash did not abandon a job. This happens if
    /// the worker was idle, or was running a job that continues after a crash.
    pub(super) fn take_crash(&mut self) -> Option<String> {
        while let Ok(event) = self.inbox.try_recv() {
            self.record_event(event);
        }
        let report = self.crash.take()?;
        self.peers = PeerSnapshots::capture(&self.scope);
        Some(report)
    }

    /// Ends the scope, and stops its peers according to their policies. After an interrupt, peers
    /// that are still running at the end of the grace period are killed.
    pub(super) fn conclude(&self, why: &str, ended: BodyStatus) -> ScopeConclusion {
        self.scope.end_and_judge(
            ScopeEndReason::OwnerEnded {
                why,
                too_late: Box::pin(self.cancel.grace_expired()),
            },
            ended.verdict_context(),
        )
    }

    /// Waits a limited time for the worker thread to exit. The limit is counted from `since`, the
    /// time at which the scope ended. Returns the limit if the thread is still blocked.
    pub(super) fn join(&mut self, since: Instant) -> Option<Duration> {
        self.stop.notify_one();
        self.job_sender = None;
        let mut limit = match self.cancel.is_interrupted() {
            true => MIN_INTERRUPT_GRACE,
            false if self.is_busy => BUSY_THREAD_EXIT_TIMEOUT,
            false => THREAD_EXIT_TIMEOUT,
        };
        while !self.has_thread_exited
            && let Ok(event) = self.next_event(Deadline::at(since.checked_add(limit)))
        {
            if matches!(event, WorkerEvent::Interrupted) {
                limit = limit.min(
                    timeouts::round_down_to_tenths(timeouts::now() - since) + MIN_INTERRUPT_GRACE,
                );
            }
            self.record_event(event);
        }
        (!self.has_thread_exited).then_some(limit)
    }
}

/// Runs on the worker's thread: builds the runtime, and runs one task after the other.
fn run_jobs(
    spec: RuntimeSpec,
    scope: &Scope,
    tasks: mpsc::Receiver<QueuedJob>,
    events: &mpsc::Sender<WorkerEvent>,
) {
    scope.enter_permanently();
    let _release = WorkerExitGuard(events);
    // `queue` is declared after `_release`, so it is dropped before `_release` reports the thread's
    // exit. This guarantees that sending a task fails after that report.
    let queue = tasks;
    let own = scope.clone();
    // Redirect this thread to the test's network before building the runtime, so that the runtime's
    // threads inherit the redirection.
    let redirected = scope
        .network()
        .redirect_thread()
        .map_err(std::io::Error::other);
    match redirected.and_then(|()| spec.build(move || own.enter_permanently())) {
        Ok(runtime) => {
            while let Ok(QueuedJob {
                number,
                job,
                stop,
                location_request: look,
                is_init,
                is_last,
                poller,
                should_panic,
            }) = queue.recv()
            {
                let mut stopped = false;
                let result = catch_unwind(AssertUnwindSafe(|| {
                    block_on_body(&runtime, async {
                        // The worker may have gone.
                        let say = |place| drop(events.send(WorkerEvent::AwaitLocation(place)));
                        tokio::select! {
                            result = poller.run(await_point::run_with_await_queries(job(), &look, say)) => result,
                            () = stop.notified() => {
                                stopped = true;
                                Ok(None)
                            }
                        }
                    })
                }));
                match result {
                    Ok(Ok(_)) if is_init => scope.skip_teardown(),
                    _ => scope.end_teardown(),
                }
                let result =
                    result.unwrap_or_else(|payload| Err(problem_from_panic(payload).into()));
                let outline = result
                    .as_ref()
                    .err()
                    .map(UnresolvedProblem::preliminary_problem);
                if let Some(Problem::Returned(ErrorProblem { location: None, .. })) = &outline {
                    // Read the peers' pending output, and wait briefly for peers that are exiting.
                    // For an error from the test's own code, `failure::met` has already done this,
                    // but not for an error that the harness itself created.
                    scope::sync_with_peers(scope);
                }
                let problem = outline
                    .as_ref()
                    .filter(|problem| !(should_panic && problem.panic_message().is_some()));
                // Sending fails, here and below, only if the `ScopeWorker` has been dropped.
                if problem.is_some() {
                    let _ = events.send(WorkerEvent::JobFailed(number));
                }
                let peers = Box::new(PeerSnapshots::capture_for_result(scope, problem));
                let _ = events.send(WorkerEvent::JobDone(
                    number,
                    result.map_err(UnresolvedProblem::into_problem),
                    peers,
                ));
                // A current-thread runtime runs tasks only during a job. After the last job, it can
                // therefore be dropped without waiting for the scope to end. If the job was
                // stopped, keep the runtime until the scope has ended.
                if is_last && !stopped && spec.flavor == Flavor::CurrentThread {
                    break;
                }
            }
            drop(runtime);
        }
        Err(error) => {
            if let Ok(QueuedJob { number, job, .. }) = queue.recv() {
                // Drop the job, because its fixtures may hold resources that the next attempt
                // needs. For example, building the runtime may have failed for lack of file
                // descriptors.
                drop(job);
                let _ = events.send(WorkerEvent::JobDone(
                    number,
                    Err(Problem::NotRun(error.to_string())),
                    Box::default(),
                ));
            }
        }
    }
}

/// A guard that reports the exit of the worker thread, even if tokio panics because it cannot start
/// threads.
struct WorkerExitGuard<'a>(&'a mpsc::Sender<WorkerEvent>);

impl Drop for WorkerExitGuard<'_> {
    fn drop(&mut self) {
        let _ = self.0.send(WorkerEvent::ThreadExited); // Fails if the worker has given up.
    }
}

/// Converts a caught panic into a problem. Must run on the thread that panicked.
pub(super) fn problem_from_panic(payload: Box<dyn Any + Send>) -> Problem {
    let payload = match payload.downcast::<SkipPayload>() {
        Ok(skip) => return Problem::Skipped(skip.0),
        Err(payload) => payload,
    };
    let message = panic::message(&*payload);
    if !payload.is::<&str>() && !payload.is::<String>() {
        // The payload has a user's type. Dropping it could panic again where no test can be blamed,
        // so it is leaked.
        std::mem::forget(payload);
    }
    let number = scope::existing_scope().and_then(|scope| scope.panics().find_by_message(&message));
    let (at, location) = panic::mark_caught_and_locate(&message).unzip();
    let location = location.as_deref().and_then(Location::parse);
    Problem::Panicked(PanicProblem {
        message,
        at,
        location,
        number,
        backtrace: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Panics;

    impl Drop for Panics {
        fn drop(&mut self) {
            panic!("still in use");
        }
    }

    #[test]
    fn a_job_that_cannot_run_is_leaked() {
        let spec = RuntimeSpec {
            flavor: Flavor::CurrentThread,
            worker_threads: None,
        };
        let mut worker = ScopeWorker::new("ended", spec, None, &CancelToken::default(), &[], None);
        assert!(
            worker
                .run(
                    Duration::MAX,
                    JobPurpose::TestBody,
                    Box::new(|| Box::pin(async { Ok(None) }))
                )
                .is_ok()
        );
        while !worker.has_thread_exited {
            let event = worker.inbox.recv().expect("its thread ends");
            worker.record_event(event);
        }
        let fixture = Panics;
        let job: WorkerJob = Box::new(|| {
            Box::pin(async {
                drop(fixture);
                Ok(None)
            })
        });
        assert!(matches!(
            worker.run(Duration::MAX, JobPurpose::Cleanup, job),
            Err(Problem::NotRun(_))
        ));
        worker.conclude("the test ended", BodyStatus::Passed);
    }
}
