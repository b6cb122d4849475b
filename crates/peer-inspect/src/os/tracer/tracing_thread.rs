//! A thread that traces processes, and the table that leads from a process to that thread.
//!
//! The kernel gives the forks of a guarded process to the same tracer, so one thread can have
//! several sessions. The thread spends most of its time in `waitpid`. Another thread hands it work
//! by adding a job to its inbox and then ringing its alarm, which interrupts that call.

use std::collections::BTreeMap;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, STOP_POLL_INTERVAL};

use super::alarm::Alarm;
use super::session::{Fork, Session};
use super::status::TracingStatus;
use crate::os::ptrace::{self, ThreadEvent};
use crate::os::{ProcDir, processes, thread_id};

/// The name of each tracing thread.
pub(super) const THREAD_NAME: &str = "peer-tracer";

/// The processes that have a session, or a job that will begin one, by pid. Jobs are sent, and
/// entries are removed, under this lock, so no job reaches a thread that has decided to exit.
static TRACED_PROCESSES: Mutex<BTreeMap<u32, TracedProcess>> = Mutex::new(BTreeMap::new());

struct TracedProcess {
    /// The inbox of the thread that traces the process.
    inbox: Arc<Inbox>,
    status: Arc<Mutex<TracingStatus>>,
}

type Job = Box<dyn FnOnce(&mut TracingThread<'_>) + Send>;

#[derive(Default)]
struct Inbox {
    jobs: Mutex<Vec<Job>>,
    /// The tracing thread creates its own alarm, before it first looks for jobs.
    alarm: OnceLock<Alarm>,
}

impl Inbox {
    fn push(&self, job: Job) {
        self.jobs.lock().push(job);
        if let Some(alarm) = self.alarm.get() {
            alarm.set(Duration::ZERO);
        }
    }

    fn take_jobs(&self) -> Vec<Job> {
        std::mem::take(&mut self.jobs.lock())
    }

    fn has_jobs(&self) -> bool {
        !self.jobs.lock().is_empty()
    }
}

/// Runs a job on the thread that traces `pid`, or on a new one. The job is dropped if that thread
/// fails.
pub(super) fn send(
    pid: u32,
    job: impl FnOnce(&mut TracingThread<'_>) + Send + 'static,
) -> io::Result<()> {
    let mut traced = TRACED_PROCESSES.lock();
    if let Some(process) = traced.get(&pid) {
        process.inbox.push(Box::new(job));
        return Ok(());
    }

    let inbox = Arc::<Inbox>::default();
    inbox.push(Box::new(job));
    let process = TracedProcess {
        inbox: Arc::clone(&inbox),
        status: Arc::default(),
    };

    threads::spawn(THREAD_NAME, move || run_tracing_thread(&inbox))?;
    traced.insert(pid, process);
    Ok(())
}

/// Like [`send`], but drops the job if no thread traces `pid`.
pub(super) fn send_if_traced(pid: u32, job: impl FnOnce(&mut TracingThread<'_>) + Send + 'static) {
    let traced = TRACED_PROCESSES.lock();
    match traced.get(&pid) {
        Some(process) => process.inbox.push(Box::new(job)),
        None => drop(job),
    }
}

/// Returns `None` if no thread traces `pid`.
pub(super) fn status(pid: u32) -> Option<TracingStatus> {
    let traced = TRACED_PROCESSES.lock();
    traced.get(&pid).map(|process| *process.status.lock())
}

/// The main function of a tracing thread. Its exit detaches the remaining idle threads without
/// waking them.
fn run_tracing_thread(inbox: &Arc<Inbox>) {
    if let Ok(alarm) = Alarm::for_this_thread() {
        let tracer = TracingThread {
            inbox,
            alarm: inbox.alarm.get_or_init(|| alarm),
            sessions: BTreeMap::new(),
        };
        // The entries below must be removed even after a panic, or later jobs would wait for ever.
        let _ = panic::catch_unwind(AssertUnwindSafe(|| tracer.run()));
    }

    let mut traced = TRACED_PROCESSES.lock();
    traced.retain(|_, process| !Arc::ptr_eq(&process.inbox, inbox));
}

pub(super) struct TracingThread<'a> {
    inbox: &'a Arc<Inbox>,
    pub(super) alarm: &'a Alarm,
    /// The sessions, by pid.
    sessions: BTreeMap<u32, Session>,
}

impl TracingThread<'_> {
    /// Handles stops and jobs until all sessions are over.
    fn run(mut self) {
        // The time for which this thread has set its alarm. It is `None` if the alarm has rung, or
        // if a job or its sender may have changed it.
        let mut alarm_time = None;
        loop {
            let next_due = self.run_due_work();
            self.adopt_new_forks();

            // After a refusal, only the exit of this thread lets the traced threads run again.
            if self.sessions.values().any(Session::is_refused) {
                break;
            }
            let has_more_work = self.remove_finished_sessions();
            if !has_more_work {
                break;
            }

            if alarm_time != Some(next_due) {
                alarm_time = Some(next_due);
                let delay = next_due.saturating_duration_since(Instant::now());
                self.alarm.set(delay);
            }

            // Look for jobs only after setting the alarm. A sender sets it after adding its job, so
            // no job is missed.
            let jobs = self.inbox.take_jobs();
            if !jobs.is_empty() {
                for job in jobs {
                    job(&mut self);
                }
                alarm_time = None;
            } else if let Some(event) = self.wait_for_event() {
                self.handle_event(event);
            } else {
                alarm_time = None;
            }
        }

        self.alarm.turn_off();
    }

    /// Does the due work of all sessions, and returns when the next work is due.
    fn run_due_work(&mut self) -> Instant {
        let now = Instant::now();
        let mut earliest = None;
        for session in self.sessions.values_mut() {
            let next_due = session.run_due_work(now);
            if earliest.is_none_or(|earliest| next_due < earliest) {
                earliest = Some(next_due);
            }
        }
        earliest.unwrap_or(now)
    }

    /// Waits until a traced thread stops or exits. Returns `None` if the alarm rings first.
    fn wait_for_event(&self) -> Option<ThreadEvent> {
        match ptrace::wait() {
            Ok(event) => Some(event),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => None,
            Err(_) => {
                // `waitpid` fails at once while no thread is traced.
                self.alarm.wait();
                None
            }
        }
    }

    /// Returns the session of a process, and begins one if there is none.
    pub(super) fn session(&mut self, pid: u32) -> &mut Session {
        self.sessions.entry(pid).or_insert_with(|| {
            let status = Arc::<Mutex<TracingStatus>>::default();
            let process = TracedProcess {
                inbox: Arc::clone(self.inbox),
                status: Arc::clone(&status),
            };
            TRACED_PROCESSES.lock().insert(pid, process);
            Session::new(pid, status)
        })
    }

    /// Passes an event to the session of its thread.
    pub(super) fn handle_event(&mut self, event: ThreadEvent) {
        self.adopt_new_forks();

        let tid = event.tid();
        let pid = match self.pid_of_known_thread(tid) {
            Some(pid) => pid,
            None if matches!(event, ThreadEvent::Gone(_)) => return,
            None => processes::pid_of_thread(tid),
        };

        // The process may have no session yet, because a new process can stop before its parent has
        // reported the fork.
        let is_guarded = self.sessions.values().any(Session::is_guarded);
        self.adopt_if_new(Fork { pid, is_guarded });
        self.session(pid).handle_event(event);
    }

    fn pid_of_known_thread(&self, tid: u32) -> Option<u32> {
        self.sessions
            .iter()
            .find(|(_, session)| session.traces(tid))
            .map(|(pid, _)| *pid)
    }

    fn adopt_new_forks(&mut self) {
        let mut forks = Vec::new();
        for session in self.sessions.values_mut() {
            forks.extend(session.take_new_forks());
        }

        for fork in forks {
            self.adopt_if_new(fork);
        }
    }

    fn adopt_if_new(&mut self, fork: Fork) {
        if !self.sessions.contains_key(&fork.pid) {
            self.session(fork.pid).begin_as_fork(fork);
        }
    }

    /// Removes the sessions that are over. Returns whether this thread has more work.
    fn remove_finished_sessions(&mut self) -> bool {
        let are_all_over = self.sessions.values().all(Session::is_over);
        // A session that is over may still have idle threads, which stay traced until this thread
        // exits. It is kept until then, because it must handle their stops.
        let is_removable =
            |session: &Session| are_all_over || (session.is_over() && session.tids().is_empty());
        if !are_all_over && !self.sessions.values().any(is_removable) {
            return true;
        }

        // No job can arrive while this lock is held.
        let mut traced = TRACED_PROCESSES.lock();
        if self.inbox.has_jobs() {
            return true;
        }

        self.sessions.retain(|_, session| !is_removable(session));
        traced.retain(|pid, process| {
            let belongs_to_other_thread = !Arc::ptr_eq(&process.inbox, self.inbox);
            belongs_to_other_thread || self.sessions.contains_key(pid)
        });
        !are_all_over
    }
}

/// Waits until no other thread of this library traces `tid`. It polls, because the kernel does not
/// report a detach.
pub(super) fn wait_for_other_tracer(tid: u32, deadline: Deadline) {
    while other_tracer_name(tid).as_deref() == Some(THREAD_NAME) && !deadline.remaining().is_zero()
    {
        std::thread::park_timeout(STOP_POLL_INTERVAL);
    }
}

/// Returns the name of the thread that traces `tid`, unless that is the calling thread.
pub(super) fn other_tracer_name(tid: u32) -> Option<String> {
    let status = ProcDir::Id(tid).status().ok()?;
    let tracer_tid = status.number("TracerPid")? as u32;

    let is_untraced = tracer_tid == 0;
    if is_untraced || tracer_tid == thread_id() {
        return None;
    }
    Some(processes::name(tracer_tid))
}
