//! The tracing of one process. It resumes each stopped thread so that the thread behaves as it
//! would without a tracer.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;

use super::blocking;
use super::editor::{self, Editor};
use super::reasons::{Observer, Reasons};
use super::repeat::{self, Repair, Repeat};
use super::rounds::{Rounds, THREADS_IN_TURN};
use super::shared::{Difference, Facts, HaltRequest};
use super::sleeps::Sleep;
use crate::os::process::{cpu_time, started};
use crate::os::procfs::ProcDir;
use crate::os::ptrace::{self, Follows, Resume, Stop, StopCause, Waited};
use crate::os::registers::{Call, snapshot};
use crate::os::thread::{ThreadStatus, set_of};
use crate::os::{CRASH_SIGNALS, motion};

/// The maximum number of faults, such as SIGSEGV, that a thread may handle before a round passes
/// without a fault. Above this limit, the tracer detaches from the thread for the duration
/// [`REST`].
const FAULTS: u32 = 100;
const REST: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct Session {
    pid: u32,
    facts: Arc<Mutex<Facts>>,
    reasons: Reasons,
    threads: BTreeMap<u32, Tracee>,
    /// The interrupted system calls that are being repeated, by thread id.
    repeats: HashMap<u32, Repeat>,
    /// A thread with an entry stays traced until its next stop, even if the list is empty.
    editors: HashMap<u32, Vec<Box<dyn Editor>>>,
    /// The new processes that need sessions of their own, and whether each has inherited the guard.
    forks: Vec<(u32, bool)>,
    /// Whether the process is still stopped by the initial SIGSTOP, which makes it wait for the
    /// tracer to attach.
    is_held: bool,
    /// Whether the kernel has started to refuse ptrace requests. The process can then resume only
    /// when the tracing thread exits.
    is_refused: bool,
    rounds: Rounds,
    /// The number of rounds since the last stop of a thread.
    quiet_rounds: u32,
    /// The signals that have arrived since the last round, and those of them that the process
    /// ignores.
    signals: u64,
    ignored: u64,
    rest: Option<Rest>,
    /// The id of the last thread that was sampled in round-robin order.
    turn: u32,
}

/// The time for which the threads that exceeded the fault limit run untraced.
struct Rest {
    ends: Instant,
    /// The start time of the process. It is used to detect that the pid was reused while no thread
    /// was traced.
    started: Option<u64>,
}

#[derive(Default)]
struct Tracee {
    follows: Follows,
    /// Whether the thread has reached its exit stop, after which it never stops again.
    has_exited: bool,
    /// Whether a signal has ever interrupted a system call of this thread.
    is_exposed: bool,
    sleep: Sleep,
    /// The number of faults since the last round without a fault. The first value is the current
    /// count. The second value is the count at the previous round.
    faults: (u32, u32),
}

impl Session {
    pub(super) fn new(pid: u32, facts: Arc<Mutex<Facts>>) -> Self {
        Self {
            pid,
            facts,
            ..Self::default()
        }
    }

    /// Traces all threads of a process that is stopped by SIGSTOP, or just the thread `only` of a
    /// running process. Returns `None` if the kernel refuses to attach.
    pub(super) fn observe(
        &mut self,
        only: Option<u32>,
        observer: Observer,
    ) -> Option<Arc<Mutex<Facts>>> {
        self.reasons.observers.push(observer);
        if let Some(tid) = only {
            self.seize(tid);
        } else {
            self.is_held = true;
            self.record(|facts| facts.has_gaps = false);
            self.seize_all();
        }
        (!self.threads.is_empty()).then(|| Arc::clone(&self.facts))
    }

    pub(super) fn dismiss(&mut self, id: u64) {
        self.reasons.observers.retain(|observer| observer.id != id);
        self.quiet_rounds = 0;
    }

    /// Takes over a new process, to which the kernel has attached the tracer of its parent.
    pub(super) fn begin_as_fork(&mut self, is_guarded: bool) {
        self.threads.insert(self.pid, Tracee::default());
        if is_guarded {
            self.reasons.guard();
        }
    }

    #[cfg(exec)]
    pub(super) fn guard(&mut self, caller: u32) {
        self.reasons.guard();
        // The forks of a thread that is traced already are followed from its next stop on. Other
        // threads than the caller could notice an interruption.
        ptrace::interrupt(caller);
        self.seize_all();
    }

    /// Ends the guard, and detaches the threads now. Returns false if an observer needs them.
    #[cfg(exec)]
    pub(super) fn detach_all_but(&mut self, tid: u32) -> bool {
        /// A thread may stop at the beginning of a call, at its end, and for the interruption.
        const STOPS: usize = 3;
        self.reasons.is_guarded = false;
        if !self.is_leaving() {
            return false;
        }
        self.editors.remove(&tid);
        for _ in 0..STOPS {
            let mut others = self
                .tids()
                .into_iter()
                .filter(|other| *other != tid)
                .collect();
            for waited in self.stop(&mut others, peer_base::util::timeouts::THREAD_STOP_TIMEOUT) {
                if matches!(&waited, Waited::Stopped(stop) if stop.cause != StopCause::Call) {
                    self.editors.remove(&waited.tid());
                    self.repeats
                        .remove(&waited.tid())
                        .into_iter()
                        .for_each(|repeat| repeat.at_signal(waited.tid()));
                }
                self.handle(waited);
            }
        }
        true
    }

    /// Adds an editor for a thread that has been interrupted.
    #[cfg(exec)]
    pub(super) fn add_editor(&mut self, tid: u32, editor: Box<dyn Editor>) {
        if !self.threads.entry(tid).or_default().has_exited {
            self.editors.entry(tid).or_default().push(editor);
        }
    }

    pub(super) fn take_forks(&mut self) -> Vec<(u32, bool)> {
        std::mem::take(&mut self.forks)
    }

    pub(super) fn tids(&self) -> Vec<u32> {
        self.threads.keys().copied().collect()
    }

    pub(super) fn traces(&self, tid: u32) -> bool {
        self.threads.contains_key(&tid)
    }

    pub(super) fn is_guarded(&self) -> bool {
        self.reasons.is_guarded
    }

    pub(super) fn is_refused(&self) -> bool {
        self.is_refused
    }

    /// Whether the process has ended, or has no use for its tracer and has not stopped for a whole
    /// round.
    pub(super) fn is_over(&self) -> bool {
        match self.is_leaving() {
            true => self.quiet_rounds > 1 && self.repeats.is_empty() && self.editors.is_empty(),
            false => self.threads.is_empty() && self.rest.is_none(),
        }
    }

    /// Whether each thread is detached at its next stop.
    fn is_leaving(&self) -> bool {
        self.reasons.follows() == Follows::Nothing
    }

    /// Does the work that is due, and returns when there is more.
    pub(super) fn keep_time(&mut self, now: Instant) -> Instant {
        if self.next_round() <= now {
            let samples_threads = self
                .rounds
                .begin(now, cpu_time(self.pid), self.threads.len());
            self.round(samples_threads);
        }
        for (tid, repeat) in &mut self.repeats {
            if repeat.deadline().is_some_and(|deadline| deadline <= now) {
                repeat.expire(*tid);
            }
        }
        self.repeats
            .values()
            .filter_map(Repeat::deadline)
            .fold(self.next_round(), Instant::min)
    }

    /// Stops threads, and returns their events. Those that have not stopped within `limit` stay in
    /// `running`.
    fn stop(&mut self, running: &mut Vec<u32>, limit: Duration) -> Vec<Waited> {
        // Ask all threads to stop before waiting for any of them.
        running.retain(|tid| {
            self.seize(*tid);
            self.threads
                .get(tid)
                .is_none_or(|thread| !thread.has_exited)
                && ptrace::interrupt(*tid)
        });
        let (deadline, mut stops) = (Deadline::after(limit), Vec::new());
        loop {
            running.retain(|tid| self.poll(*tid).map(|waited| stops.push(waited)).is_none());
            if running.is_empty() || deadline.remaining().is_zero() {
                return stops;
            }
            // Busy-wait, because `waitpid` cannot wait for just this set of threads. Stopping takes
            // only microseconds.
            std::thread::yield_now();
        }
    }

    /// Stops the requested threads, and keeps them stopped until the requester releases them.
    pub(super) fn halt(&mut self, request: HaltRequest) {
        self.handle_pending();
        let mut running = request.tids.clone();
        let stops = self.stop(&mut running, request.limit);
        let stopped = || {
            stops.iter().filter_map(|waited| {
                if let Waited::Stopped(stop) = waited {
                    Some(stop)
                } else {
                    None
                }
            })
        };
        let was_stopped = stopped().any(|stop| stop.cause == StopCause::JobControl);
        let registers = |tid: &u32| Some((*tid, snapshot(*tid).ok()?.for_unwinding()));
        let threads = request
            .tids
            .iter()
            .filter(|tid| !running.contains(tid))
            .filter_map(registers)
            .collect();
        request.answer(threads, running, was_stopped, || {
            stops.into_iter().for_each(|waited| self.handle(waited))
        });
    }

    /// Rounds are frequent while the session has work to finish, and for a thread whose next system
    /// call will probably be interrupted again. They are rare if only a clock needs the tracer,
    /// because that knows when most waits began.
    fn next_round(&self) -> Instant {
        // A session that is leaving needs one more round to be over.
        let has_work = self.quiet_rounds <= u32::from(self.is_leaving()) || self.rest.is_some();
        let is_urgent = has_work || self.threads.values().any(|thread| thread.is_exposed);
        match is_urgent || !self.reasons.observers.is_empty() {
            true => self.rounds.next(is_urgent),
            false => self.rounds.latest(),
        }
    }

    /// Runs the periodic checks of one round.
    fn round(&mut self, samples_threads: bool) {
        self.handle_pending();
        (self.signals, self.ignored, self.quiet_rounds) =
            (0, 0, self.quiet_rounds.saturating_add(1));
        if let Some(rest) = self.rest.take_if(|rest| rest.ends <= Instant::now())
            && !self.is_leaving()
            && started(self.pid) == rest.started
        {
            self.seize_all();
        }
        let others = self
            .threads
            .range(self.turn + 1..)
            .chain(self.threads.range(..=self.turn));
        let in_turn: Vec<u32> = others.map(|(tid, _)| *tid).take(THREADS_IN_TURN).collect();
        self.turn = in_turn.last().copied().unwrap_or_default();
        for (tid, thread) in &mut self.threads {
            thread.faults = if thread.faults.0 == thread.faults.1 {
                (0, 0)
            } else {
                (thread.faults.0, thread.faults.0)
            };
            if samples_threads
                && Call::CAN_REPEAT
                && (*tid == self.pid || thread.is_exposed || in_turn.contains(tid))
            {
                thread.sleep.observe(*tid);
            }
        }
    }

    fn seize_all(&mut self) {
        // Repeat until no new thread is found, because a thread that is not yet attached can start
        // further threads.
        while ProcDir::for_pid(self.pid)
            .threads()
            .filter(|tid| self.seize(*tid))
            .count()
            > 0
        {}
    }

    /// Returns false if the thread is traced already, or cannot be traced.
    pub(super) fn seize(&mut self, tid: u32) -> bool {
        let follows = self.reasons.follows();
        let is_new = !self.threads.contains_key(&tid) && ptrace::seize(tid, follows);
        if is_new {
            self.threads.insert(
                tid,
                Tracee {
                    follows,
                    ..Tracee::default()
                },
            );
        }
        is_new
    }

    pub(super) fn handle_pending(&mut self) {
        for tid in self.tids() {
            if let Some(waited) = self.poll(tid) {
                self.handle(waited);
            }
        }
    }

    /// Checks whether a thread has stopped or exited.
    ///
    /// Another thread of this process may call `waitpid` for any child, and so consume a stop that
    /// was meant for the tracer. This function detects such a lost stop too. It then ends the
    /// tracing, because the two threads would keep disturbing each other.
    fn poll(&mut self, tid: u32) -> Option<Waited> {
        ptrace::poll(tid).or_else(|| {
            let stop = ptrace::current_stop(tid)?;
            // The thread may have stopped after the first poll.
            ptrace::poll(tid).or_else(|| {
                self.leave(Some(Difference::ForeignWait));
                Some(Waited::Stopped(stop))
            })
        })
    }

    pub(super) fn handle(&mut self, waited: Waited) {
        let stop = match waited {
            Waited::Stopped(stop) => stop,
            Waited::Gone(tid) => return self.forget(tid),
        };
        self.quiet_rounds = 0;
        let (thread, follows) = (
            self.threads.entry(stop.tid).or_default(),
            self.reasons.follows(),
        );
        if std::mem::replace(&mut thread.follows, follows) != follows {
            stop.follow(follows);
        }
        thread.has_exited = stop.cause == StopCause::Exit;
        thread.faults.0 += u32::from(
            matches!(stop.cause, StopCause::Signal(signal) if CRASH_SIGNALS.contains(&signal)),
        );
        let has_many_faults = thread.faults.0 > FAULTS;
        let was_edited = self.edit(&stop);
        self.track(&stop);
        match stop.cause {
            StopCause::Exit => motion::forget(stop.tid),
            StopCause::Signal(signal) => {
                motion::discount(stop.tid, self.ignored & set_of(&[signal]) != 0)
            }
            cause => motion::discount(stop.tid, cause == StopCause::Trap),
        }
        self.repair(&stop, was_edited || !self.is_leaving());
        self.reasons.show(&stop);
        self.record(|facts| facts.has_gaps |= self.is_leaving());
        if self.repeats.contains_key(&stop.tid) {
            // The thread's system call is being repeated, so any signal here other than SIGSTOP is
            // one that the process ignores. Discard that signal now. Otherwise it could reach a
            // handler that the process installs before the signal is delivered.
            let is_discarded =
                matches!(stop.cause, StopCause::Signal(signal) if signal != libc::SIGSTOP);
            self.resume(
                if is_discarded {
                    Stop {
                        cause: StopCause::Trap,
                        ..stop
                    }
                } else {
                    stop
                },
                Resume::ToCall,
            );
        } else if self.editors.contains_key(&stop.tid) {
            self.resume(stop, Resume::ToCall);
        } else if self.is_leaving() {
            self.detach(stop);
        } else if has_many_faults {
            self.rest.get_or_insert_with(|| Rest {
                ends: Instant::now() + REST,
                started: started(self.pid),
            });
            self.record(|facts| facts.has_gaps = true);
            self.note(Difference::ManyFaults);
            self.detach(stop);
        } else {
            self.resume(stop, Resume::Freely);
        }
    }

    /// Shows a stop to the editors of its thread. Returns whether it has any.
    fn edit(&mut self, stop: &Stop) -> bool {
        let Some(editors) = self.editors.get_mut(&stop.tid) else {
            return false;
        };
        let edited = editor::apply(editors, stop);
        if edited.is_changed {
            self.repeats.remove(&stop.tid);
        }
        if !edited.needs_next_stop {
            self.editors.remove(&stop.tid);
        }
        true
    }

    /// Updates the session's state and the recorded facts from a stop.
    fn track(&mut self, stop: &Stop) {
        match stop.cause {
            // Register the new thread now, because its first stop may never be reported to the
            // tracer.
            StopCause::Clone => match stop.message() {
                Some(tid) if ptrace::is_thread_of(self.pid, tid) => {
                    self.threads.entry(tid).or_default();
                }
                pid => self
                    .forks
                    .extend(pid.map(|pid| (pid, self.reasons.is_guarded))),
            },
            // After `exec`, all other threads have exited, and this thread's id is now the pid of
            // the process.
            StopCause::Exec => {
                self.threads.retain(|tid, _| *tid == stop.tid);
                self.repeats.clear();
                self.editors.clear();
                self.reasons.is_guarded = false; // A new program has no signal handlers.
            }
            StopCause::JobControl => self
                .record(|facts| facts.is_stopped = !self.is_leaving() || !self.editors.is_empty()),
            StopCause::Trap => {
                self.is_held &= stop.tid != self.pid;
                self.record(|facts| facts.is_stopped = false);
            }
            // These signals are not recorded. SIGPIPE wakes no thread, because its target is
            // already running. SIGCONT is expected, because it resumes the process after the
            // initial stop and after every pause.
            StopCause::Signal(libc::SIGPIPE | libc::SIGCONT)
            | StopCause::Exit
            | StopCause::Call => {}
            StopCause::Signal(signal) => {
                if self.signals & set_of(&[signal]) == 0 && is_ignored(stop.tid, signal) {
                    self.ignored |= set_of(&[signal]);
                    self.note(Difference::IgnoredSignal(signal));
                }
                self.signals |= set_of(&[signal]);
            }
        }
    }

    /// Restarts the thread's system call if this stop has interrupted it. An interruption that
    /// would also have happened without a tracer is kept. With `may_stay`, the tracer can follow
    /// the repeated call to its end.
    fn repair(&mut self, stop: &Stop, may_stay: bool) {
        let (pid, tid, is_held) = (self.pid, stop.tid, self.is_held);
        let repeat = self.repeats.remove(&tid);
        let is_needless = || match stop.cause {
            StopCause::Signal(libc::SIGSTOP) | StopCause::JobControl => is_held,
            StopCause::Signal(signal) => is_ignored(tid, signal),
            _ => true,
        };
        let repeat = match (stop.cause, repeat) {
            (StopCause::Exit | StopCause::Exec | StopCause::Clone, _) | (StopCause::Call, None) => {
                None
            }
            (StopCause::Call, Some(repeat)) => repeat.at_call(pid, tid),
            (_, Some(repeat)) if is_needless() => Some(repeat.at_needless_stop(tid)),
            (_, Some(repeat)) => return repeat.at_signal(tid),
            (_, None) => match Call::read(tid)
                .inspect(|call| repeat::restart_suspended(tid, call))
                .filter(|call| blocking::is_cut_short(tid, call))
            {
                Some(call) if is_needless() => self.begin_repeat(stop, call, may_stay),
                // This interruption must be kept, so mark the system call as finished. Otherwise
                // the stop for a later SIGCONT would restart the call.
                Some(call) => return call.finished().write(tid),
                None => None,
            },
        };
        self.repeats.extend(repeat.map(|repeat| (tid, repeat)));
    }

    fn begin_repeat(&mut self, stop: &Stop, call: Call, may_stay: bool) -> Option<Repeat> {
        let is_signal = matches!(stop.cause, StopCause::Signal(_));
        let thread = self.threads.get_mut(&stop.tid)?;
        thread.is_exposed |= is_signal;
        let repair = match may_stay {
            false => Repeat::before_detach(self.pid, stop.tid, call),
            true => Repeat::begin(self.pid, stop.tid, call, thread.sleep.began(stop.tid)),
        };
        match repair {
            Repair::Followed(repeat) => return Some(*repeat),
            // The interruption could not be hidden, and more such signals may follow, so stop
            // tracing.
            Repair::Failed if matches!(stop.cause, StopCause::Signal(signal) if signal != libc::SIGCONT && !self.is_held) =>
            {
                self.leave(Some(Difference::InterruptedCall));
            }
            // Other interruptions that could not be hidden are not reported. They come from a halt
            // or a pause, and `docs/src/processes.md` says that a halt can interrupt a system call.
            Repair::Failed | Repair::Done => {}
        }
        None
    }

    fn leave(&mut self, why: Option<Difference>) {
        self.reasons.give_up();
        self.quiet_rounds = 0;
        self.record(|facts| (facts.has_gaps, facts.difference) = (true, facts.difference.max(why)));
    }

    fn detach(&mut self, stop: Stop) {
        self.forget(stop.tid);
        self.resume(stop, Resume::Untraced);
    }

    fn resume(&mut self, stop: Stop, how: Resume) {
        if !stop.resume(how) {
            self.is_refused = true;
            self.leave(None);
        }
    }

    pub(super) fn forget(&mut self, tid: u32) {
        self.editors.remove(&tid);
        self.threads.remove(&tid);
        self.repeats.remove(&tid);
    }

    fn note(&self, difference: Difference) {
        self.record(|facts| facts.difference = facts.difference.max(Some(difference)));
    }

    fn record(&self, change: impl FnOnce(&mut Facts)) {
        change(&mut self.facts.lock());
    }
}

fn is_ignored(tid: u32, signal: i32) -> bool {
    ThreadStatus::read(tid).is_some_and(|status| status.ignores(signal))
}
