//! A thread with a runtime and a scope, where tests and hooks run under a time limit and can be abandoned.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::cancel::{Cancel, Subscription};
use crate::api::observation::Poller;
use crate::diag::panic::{self, Skip};
use crate::harness::declare::{BodyError, Flavor, RuntimeSpec, Value, drive};
use crate::harness::outcome::{PanicProblem, Peers, Problem};
use crate::scope::{self, Scope, Show};
use crate::stacks::OwnThread;
use crate::stacks::awaits;
use crate::util::io_thread;
use crate::util::setting;
use crate::util::threads;
use crate::util::timeouts::{self, BLOCKED_INTERRUPTED, Deadline, PLACE};

/// From the moment when a test is abandoned, for example by its timetrap, until it has dropped what it owned. Then its
/// end hooks run in any case.
const STOPPED_TEST: Duration = Duration::from_secs(1);
/// From the end of a test's scope until its thread has ended; then the thread is abandoned.
const BLOCKED_TEST: Duration = Duration::from_secs(10);
/// The same for a thread that did not stop when its test timed out.
const BLOCKED_TIMED_OUT: Duration = Duration::from_secs(1);

/// Turns skips into failures.
const FAIL_ON_SKIP: &str = "PEER_FAIL_ON_SKIP";

/// The result of a job.
pub(super) type JobResult = Result<Option<Value>, Problem>;
/// A job. It makes its future on the thread that runs it.
pub(super) type Job = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = JobResult>>> + Send>;

/// What a job is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// An interrupt or the crash of a linked peer abandons it.
    Work,
    /// Like [`Work`](Self::Work), and no other job follows.
    OnlyWork,
    /// No crash abandons it. After an interrupt it gets a share of the grace period.
    Cleanup,
}

/// The events that the waiting thread receives.
enum WorkerEvent {
    Crashed(String),
    /// The job with this number has failed. Its nodes are looked at before `Done` follows.
    Ending(u64),
    /// The job with this number has ended.
    Done(u64, JobResult, Box<Peers>),
    Interrupted,
    /// The thread has dropped its runtime and ends.
    Released,
    /// Where the newest job waits.
    Place(Option<String>),
}

struct Task {
    number: u64,
    job: Job,
    stop: Arc<Notify>,
    /// Asks where the job waits.
    look: Arc<Notify>,
    is_last: bool,
    poller: Poller,
    should_panic: bool,
}

pub(super) struct Worker {
    scope: Scope,
    tasks: Option<mpsc::Sender<Task>>,
    inbox: mpsc::Receiver<WorkerEvent>,
    /// Stops the newest job.
    stop: Arc<Notify>,
    look: Arc<Notify>,
    /// Set when the thread has started.
    thread: Arc<OnceLock<OwnThread>>,
    /// The report of a linked peer that went down while no job was running that a crash abandons.
    crash: Option<String>,
    has_crashed: Arc<AtomicBool>,
    released: bool,
    /// The newest job was abandoned and has not ended since.
    is_busy: bool,
    /// The deadline of [`settle`](Self::settle). Its first call for an abandoned job sets it.
    settle_by: Option<Deadline>,
    number: u64,
    /// The test expects a panic, so no stacks are copied after one.
    pub(super) should_panic: bool,
    peers: Peers,
    /// Why the thread could not be started.
    missing: Option<String>,
    cancel: Cancel,
    _subscription: Subscription,
}

impl Worker {
    /// Creates a worker with its own scope, inside those of its groups. `show` receives the output live. Without it the
    /// scope keeps the output.
    pub(super) fn new(
        name: &str,
        spec: RuntimeSpec,
        show: Option<Show>,
        cancel: &Cancel,
        outer: &[Scope],
        needs_network: bool,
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
        let scope = Scope::of_test(name.to_owned(), show, Arc::new(listener), outer.to_vec());
        if needs_network {
            threads::block_on(scope.network().require(scope.on_network_lost()));
        }
        Self { has_crashed, ..Self::within(name, spec, scope, (events, inbox), cancel) }
    }

    /// Creates a worker in the same scope. Only the first worker receives the crashes of that scope.
    pub(super) fn beside(&self, name: &str) -> Self {
        let spec = RuntimeSpec { flavor: Flavor::CurrentThread, worker_threads: None };
        Self::within(name, spec, self.scope.clone(), mpsc::channel(), &self.cancel)
    }

    fn within(
        name: &str,
        spec: RuntimeSpec,
        scope: Scope,
        (events, inbox): (mpsc::Sender<WorkerEvent>, mpsc::Receiver<WorkerEvent>),
        cancel: &Cancel,
    ) -> Self {
        let (tasks, queue) = mpsc::channel();
        let subscription = {
            let events = events.clone();
            cancel.subscribe(move || drop(events.send(WorkerEvent::Interrupted))) // The worker may have ended.
        };
        let thread = Arc::<OnceLock<OwnThread>>::default();
        let body = {
            let (scope, thread) = (scope.clone(), Arc::clone(&thread));
            move || {
                thread.get_or_init(OwnThread::current);
                run_tasks(spec, &scope, queue, &events);
            }
        };
        let missing = threads::spawn(name, body).err().map(|error| error.to_string());
        Self {
            scope,
            tasks: Some(tasks),
            inbox,
            stop: Arc::new(Notify::new()),
            look: Arc::default(),
            thread,
            crash: None,
            has_crashed: Arc::default(),
            released: missing.is_some(),
            is_busy: false,
            settle_by: None,
            number: 0,
            should_panic: false,
            peers: Peers::default(),
            missing,
            cancel: cancel.clone(),
            _subscription: subscription,
        }
    }

    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Becomes true when a linked peer of the scope goes down.
    pub(super) fn has_crashed(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.has_crashed)
    }

    /// Runs a job for at most `limit`.
    pub(super) fn run(&mut self, limit: Duration, purpose: Purpose, job: Job) -> JobResult {
        if purpose != Purpose::Cleanup {
            if let Some(report) = self.take_crash() {
                return Err(Problem::Crashed(report));
            }
            if self.cancel.is_interrupted() {
                return Err(Problem::Interrupted);
            }
        }
        self.stop = Arc::new(Notify::new());
        self.number += 1;
        let _watch = Peers::watch(&self.scope);
        // The errors that a cleanup receives do not reach the test.
        let _cleanup = (purpose == Purpose::Cleanup).then(|| self.scope.consumers().begin());
        let (stop, look, is_last) = (Arc::clone(&self.stop), Arc::clone(&self.look), purpose == Purpose::OnlyWork);
        let poller = if purpose == Purpose::Cleanup { Poller::Unknown } else { Poller::Body };
        let task = Task { number: self.number, job, stop, look, is_last, poller, should_panic: self.should_panic };
        let ended = match self.tasks.as_ref().map(|tasks| tasks.send(task)) {
            Some(Ok(())) => self.wait(limit, purpose),
            unsent => {
                // A job may own fixtures: dropping a user's value here could block or panic, so it is leaked.
                std::mem::forget(unsent);
                Err(self.thread_ended())
            }
        };
        (self.is_busy, self.settle_by) = (ended.is_err() && !self.released, None);
        // The peers of an abandoned job are taken before the job drops its calls.
        let (result, peers) = ended.unwrap_or_else(|problem| {
            let place = if cfg!(stacks) && problem.is_timeout() { self.place() } else { None };
            let peers = Peers::after(&self.scope, Some(&problem));
            (Err(problem), Peers { place, ..peers })
        });
        self.peers = peers;
        if result.is_err() {
            self.stop.notify_one();
        }
        match result {
            // A skip in cleanup leaves out no test.
            Err(Problem::Skipped(why)) if purpose != Purpose::Cleanup && setting::is_on(FAIL_ON_SKIP) => {
                self.scope.panics().take_skip();
                Err(Problem::Returned(BodyError::other(format!("{FAIL_ON_SKIP} forbids this skip: {why}"))))
            }
            result => result,
        }
    }

    /// Says where the newest job is. It blocks its thread, or waits in a future.
    fn place(&mut self) -> Option<String> {
        if let Some(place) = self.thread.get().and_then(|thread| thread.path()) {
            return Some(place);
        }
        self.look.notify_one();
        let deadline = Deadline::after(PLACE);
        while let Ok(event) = self.next_event(deadline) {
            match event {
                WorkerEvent::Place(place) => return place,
                event => self.note(event),
            }
        }
        None
    }

    /// Waits for the newest job. The error says why the job is abandoned.
    fn wait(&mut self, limit: Duration, purpose: Purpose) -> Result<(JobResult, Peers), Problem> {
        let mut deadline = Deadline::of_user(limit);
        let mut expired = Problem::TimedOut(limit);
        let mut is_ending = false;
        loop {
            if is_ending {
                // The look has time limits of its own, and nothing that happens now is the fault of the job.
                deadline = Deadline::at(None);
            } else if let Some(grace) = self.cancel.cleanup_limit().filter(|grace| *grace < deadline.left())
                && matches!(expired, Problem::TimedOut(_))
            {
                (deadline, expired) = (Deadline::after(grace), Problem::GraceExpired(grace));
            }
            match self.next_event(deadline) {
                Ok(WorkerEvent::Ending(number)) => is_ending |= number == self.number,
                Ok(WorkerEvent::Crashed(report)) if purpose != Purpose::Cleanup && !is_ending => {
                    return Err(Problem::Crashed(report));
                }
                Ok(WorkerEvent::Done(number, result, peers)) if number == self.number => return Ok((result, *peers)),
                Ok(WorkerEvent::Interrupted) if purpose != Purpose::Cleanup && !is_ending => {
                    return Err(Problem::Interrupted);
                }
                Ok(WorkerEvent::Released) => {
                    self.note(WorkerEvent::Released);
                    return Err(self.thread_ended());
                }
                Ok(event) => self.note(event),
                Err(_) => return Err(expired),
            }
        }
    }

    /// Waits for the next event until the deadline.
    fn next_event(&self, deadline: Deadline) -> Result<WorkerEvent, RecvTimeoutError> {
        loop {
            match self.inbox.recv_timeout(deadline.left()) {
                // This process was stopped during the wait, so the deadline is later now.
                Err(RecvTimeoutError::Timeout) if !deadline.left().is_zero() => {}
                received => return received,
            }
        }
    }

    fn thread_ended(&self) -> Problem {
        Problem::NotRun(self.missing.clone().unwrap_or_else(|| "its thread has finished".to_owned()))
    }

    fn note(&mut self, event: WorkerEvent) {
        match event {
            WorkerEvent::Crashed(report) => drop(self.crash.get_or_insert(report)),
            WorkerEvent::Released => (self.released, self.is_busy) = (true, false),
            WorkerEvent::Done(number, result, _) => {
                self.is_busy &= number != self.number;
                // The job may be an abandoned init. Dropping a user's value here could block or panic, so it is leaked.
                std::mem::forget(result);
            }
            WorkerEvent::Interrupted | WorkerEvent::Place(_) | WorkerEvent::Ending(_) => {}
        }
    }

    /// Waits a short time for an abandoned job to drop what it owned. Returns whether the thread is free.
    pub(super) fn settle(&mut self) -> bool {
        let deadline = *self.settle_by.get_or_insert_with(|| Deadline::after(STOPPED_TEST));
        while self.is_busy
            && let Ok(event) = self.next_event(deadline)
        {
            self.note(event);
        }
        !self.is_busy
    }

    /// Takes the peers as they were when the newest job ended or a crash was taken.
    pub(super) fn take_peers(&mut self) -> Peers {
        std::mem::take(&mut self.peers)
    }

    /// Takes the report of a linked peer that went down while no job was running that a crash abandons.
    pub(super) fn take_crash(&mut self) -> Option<String> {
        while let Ok(event) = self.inbox.try_recv() {
            self.note(event);
        }
        let report = self.crash.take()?;
        self.peers = Peers::of(&self.scope);
        Some(report)
    }

    /// Ends the scope. Its peers stop as their policies say. When the grace period of an interrupt is over, they are
    /// killed.
    pub(super) fn end_scope(&self, why: &str) {
        io_thread::handle().block_on(self.scope.end_before(why, Box::pin(self.cancel.grace_expired())));
    }

    /// Waits a limited time until the thread has ended. The scope ended at `since`. Returns the limit if the thread is
    /// still blocked.
    pub(super) fn join(&mut self, since: Instant) -> Option<Duration> {
        self.stop.notify_one();
        self.tasks = None;
        let mut limit = match self.cancel.is_interrupted() {
            true => BLOCKED_INTERRUPTED,
            false if self.is_busy => BLOCKED_TIMED_OUT,
            false => BLOCKED_TEST,
        };
        while !self.released
            && let Ok(event) = self.next_event(Deadline::at(since.checked_add(limit)))
        {
            if matches!(event, WorkerEvent::Interrupted) {
                limit = limit.min(timeouts::whole_tenths(timeouts::now() - since) + BLOCKED_INTERRUPTED);
            }
            self.note(event);
        }
        (!self.released).then_some(limit)
    }
}

/// Runs on the worker's thread: builds the runtime, and runs one task after the other.
fn run_tasks(spec: RuntimeSpec, scope: &Scope, tasks: mpsc::Receiver<Task>, events: &mpsc::Sender<WorkerEvent>) {
    scope.enter_for_good();
    scope::mark_thread_of_test();
    let _release = Release(events);
    // Dropped before `_release` reports the end of the thread: from then on, sending a task fails.
    let queue = tasks;
    let own = scope.clone();
    // First, so that the threads of the runtime inherit it.
    let redirected = scope.network().redirect_thread().map_err(std::io::Error::other);
    match redirected.and_then(|()| spec.build(move || own.enter_for_good())) {
        Ok(runtime) => {
            while let Ok(Task { number, job, stop, look, is_last, poller, should_panic }) = queue.recv() {
                let mut stopped = false;
                let result = catch_unwind(AssertUnwindSafe(|| {
                    drive(&runtime, async {
                        let say = |place| drop(events.send(WorkerEvent::Place(place))); // The worker may have gone.
                        tokio::select! {
                            result = poller.runs(awaits::observed(job(), &look, say)) => result,
                            () = stop.notified() => {
                                stopped = true;
                                Ok(None)
                            }
                        }
                    })
                }));
                let result = result.unwrap_or_else(|payload| Err(panicked(payload)));
                if let Err(Problem::Returned(BodyError::Error(_) | BodyError::Other(..))) = &result {
                    // The harness creates some of these errors itself, and those have not settled the scope.
                    scope::settle(scope);
                }
                let problem =
                    result.as_ref().err().filter(|problem| !(should_panic && problem.panic_message().is_some()));
                // Fails, here and below, if the worker has gone.
                if problem.is_some() {
                    let _ = events.send(WorkerEvent::Ending(number));
                }
                let peers = Box::new(Peers::after(scope, problem));
                let _ = events.send(WorkerEvent::Done(number, result, peers));
                // Without a job, a current-thread runtime runs nothing, so it can be dropped while the scope ends.
                // After a stopped job it is dropped only when the scope has ended.
                if is_last && !stopped && spec.flavor == Flavor::CurrentThread {
                    break;
                }
            }
            drop(runtime);
        }
        Err(error) => {
            if let Ok(Task { number, job, .. }) = queue.recv() {
                // It may own fixtures that hold what the next attempt needs, such as the missing descriptors.
                drop(job);
                let _ = events.send(WorkerEvent::Done(number, Err(Problem::NotRun(error.to_string())), Box::default()));
            }
        }
    }
}

/// Reports that the thread ends, even if tokio panics because it cannot start threads.
struct Release<'a>(&'a mpsc::Sender<WorkerEvent>);

impl Drop for Release<'_> {
    fn drop(&mut self) {
        let _ = self.0.send(WorkerEvent::Released); // Fails if the worker has given up.
    }
}

/// Converts a caught panic into a problem. Must run on the thread that panicked.
pub(super) fn panicked(payload: Box<dyn Any + Send>) -> Problem {
    let payload = match payload.downcast::<Skip>() {
        Ok(skip) => return Problem::Skipped(skip.0),
        Err(payload) => payload,
    };
    let message = panic::message(&*payload);
    if !payload.is::<&str>() && !payload.is::<String>() {
        // The payload has a user's type. Dropping it could panic again, so it is leaked.
        std::mem::forget(payload);
    }
    let recorded = scope::scope().and_then(|scope| scope.panics().find(&message)).map(Box::new);
    let (at, location) = panic::when_and_where(&message).unzip();
    Problem::Panicked(PanicProblem { message, at, location, recorded })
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
        let spec = RuntimeSpec { flavor: Flavor::CurrentThread, worker_threads: None };
        let mut worker = Worker::new("ended", spec, None, &Cancel::default(), &[], false);
        assert!(worker.run(Duration::MAX, Purpose::OnlyWork, Box::new(|| Box::pin(async { Ok(None) }))).is_ok());
        while !worker.released {
            let event = worker.inbox.recv().expect("its thread ends");
            worker.note(event);
        }
        let fixture = Panics;
        let job: Job = Box::new(|| {
            Box::pin(async {
                drop(fixture);
                Ok(None)
            })
        });
        assert!(matches!(worker.run(Duration::MAX, Purpose::Cleanup, job), Err(Problem::NotRun(_))));
        worker.end_scope("the test ended");
    }
}
