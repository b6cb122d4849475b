//! A tracing thread, and the table that leads from a process to that thread.
//!
//! The kernel gives the forks of a guarded process to the same tracer, so one thread can have
//! several sessions.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, STOP_POLL_INTERVAL};

use super::alarm::Alarm;
use super::session::Session;
use super::shared::Facts;
use crate::os::ptrace::{self, Waited};
use crate::os::{ProcDir, processes, thread_id};

/// The name of each tracing thread.
pub(super) const NAME: &str = "peer-tracer";

/// The processes that have a session, or a job that will begin one. Jobs are sent, and entries are
/// removed, under this lock, so no job reaches a thread that has decided to exit.
static TRACED: Mutex<BTreeMap<u32, Entry>> = Mutex::new(BTreeMap::new());

struct Entry {
    inbox: Arc<Inbox>,
    facts: Arc<Mutex<Facts>>,
}

type Job = Box<dyn FnOnce(&mut Family<'_>) + Send>;

#[derive(Default)]
struct Inbox {
    jobs: Mutex<Vec<Job>>,
    alarm: OnceLock<Alarm>,
}

impl Inbox {
    fn push(&self, job: Job) {
        self.jobs.lock().push(job);
        self.alarm.get().inspect(|alarm| alarm.set(Duration::ZERO));
    }
}

/// Runs a job on the thread that traces `pid`, or on a new one. The job is dropped if that thread
/// fails.
pub(super) fn send(pid: u32, job: impl FnOnce(&mut Family<'_>) + Send + 'static) -> io::Result<()> {
    let mut traced = TRACED.lock();
    if let Some(entry) = traced.get(&pid) {
        entry.inbox.push(Box::new(job));
        return Ok(());
    }
    let inbox = Arc::<Inbox>::default();
    inbox.push(Box::new(job));
    let entry = Entry {
        inbox: Arc::clone(&inbox),
        facts: Arc::default(),
    };
    threads::spawn(NAME, move || trace(&inbox))?;
    traced.insert(pid, entry);
    Ok(())
}

/// Like [`send`], but drops the job if no thread traces `pid`.
pub(super) fn send_if_traced(pid: u32, job: impl FnOnce(&mut Family<'_>) + Send + 'static) {
    TRACED
        .lock()
        .get(&pid)
        .inspect(|entry| entry.inbox.push(Box::new(job)));
}

pub(super) fn facts(pid: u32) -> Option<Facts> {
    TRACED.lock().get(&pid).map(|entry| *entry.facts.lock())
}

/// The main function of a tracing thread. Its exit detaches the remaining idle threads without
/// waking them.
fn trace(inbox: &Arc<Inbox>) {
    if let Ok(alarm) = Alarm::for_this_thread() {
        let family = Family {
            inbox,
            alarm: inbox.alarm.get_or_init(|| alarm),
            sessions: BTreeMap::new(),
        };
        // The entries must go even after a panic, or later jobs would wait for ever.
        let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| family.follow()));
    }
    TRACED
        .lock()
        .retain(|_, entry| !Arc::ptr_eq(&entry.inbox, inbox));
}

pub(super) struct Family<'a> {
    inbox: &'a Arc<Inbox>,
    pub(super) alarm: &'a Alarm,
    sessions: BTreeMap<u32, Session>,
}

impl Family<'_> {
    pub(super) fn session(&mut self, pid: u32) -> &mut Session {
        self.sessions.entry(pid).or_insert_with(|| {
            let facts = Arc::<Mutex<Facts>>::default();
            TRACED.lock().insert(
                pid,
                Entry {
                    inbox: Arc::clone(self.inbox),
                    facts: Arc::clone(&facts),
                },
            );
            Session::new(pid, facts)
        })
    }

    /// Passes an event to the session of its thread.
    pub(super) fn handle(&mut self, waited: Waited) {
        self.adopt_forks();
        let tid = waited.tid();
        let pid = match self
            .sessions
            .iter()
            .find(|(_, session)| session.traces(tid))
        {
            Some((pid, _)) => *pid,
            None if matches!(waited, Waited::Gone(_)) => return,
            None => processes::pid_of_thread(tid),
        };
        // A new process can stop before its parent has reported the fork.
        self.adopt(pid, self.sessions.values().any(Session::is_guarded));
        self.session(pid).handle(waited);
    }

    fn adopt_forks(&mut self) {
        let forks: Vec<_> = self
            .sessions
            .values_mut()
            .flat_map(Session::take_forks)
            .collect();
        forks
            .into_iter()
            .for_each(|(pid, is_guarded)| self.adopt(pid, is_guarded));
    }

    fn adopt(&mut self, pid: u32, is_guarded: bool) {
        if !self.sessions.contains_key(&pid) {
            self.session(pid).begin_as_fork(is_guarded);
        }
    }

    /// Handles stops and jobs until all sessions are over.
    fn follow(mut self) {
        let mut alarm_at = None;
        loop {
            let now = Instant::now();
            let due = self
                .sessions
                .values_mut()
                .map(|session| session.keep_time(now))
                .min()
                .unwrap_or(now);
            self.adopt_forks();
            if self.sessions.values().any(Session::is_refused) || !self.retire() {
                return self.alarm.turn_off();
            }
            if alarm_at.replace(due) != Some(due) {
                self.alarm
                    .set(due.saturating_duration_since(Instant::now()));
            }
            // Look for jobs only after setting the alarm. A sender sets it after adding its job, so
            // none is missed.
            let jobs = std::mem::take(&mut *self.inbox.jobs.lock());
            match jobs.is_empty().then(ptrace::wait) {
                Some(Ok(waited)) => {
                    self.handle(waited);
                    continue;
                }
                Some(Err(error)) if error.kind() == io::ErrorKind::Interrupted => {}
                Some(Err(_)) => self.alarm.wait(),
                None => jobs.into_iter().for_each(|job| job(&mut self)),
            }
            alarm_at = None;
        }
    }

    /// Removes the sessions that are over. Returns whether the thread has more work.
    fn retire(&mut self) -> bool {
        let is_last = self.sessions.values().all(Session::is_over);
        let goes = |session: &Session| is_last || session.is_over() && session.tids().is_empty();
        if !is_last && !self.sessions.values().any(goes) {
            return true;
        }
        let mut traced = TRACED.lock();
        if !self.inbox.jobs.lock().is_empty() {
            return true;
        }
        self.sessions.retain(|_, session| !goes(session));
        traced.retain(|pid, entry| {
            !Arc::ptr_eq(&entry.inbox, self.inbox) || self.sessions.contains_key(pid)
        });
        !is_last
    }
}

/// Waits until no other thread of this library traces `tid`. It polls, because the kernel does not
/// report a detach.
pub(super) fn wait_for_other_tracer(tid: u32, deadline: Deadline) {
    while other_tracer(tid).is_some_and(|name| name == NAME) && !deadline.remaining().is_zero() {
        std::thread::park_timeout(STOP_POLL_INTERVAL);
    }
}

/// Returns the name of the thread that traces `tid`, unless that is the calling thread.
pub(super) fn other_tracer(tid: u32) -> Option<String> {
    let tracer = ProcDir::Id(tid).status().ok()?.number("TracerPid")? as u32;
    (tracer != 0 && tracer != thread_id()).then(|| processes::name(tracer))
}
