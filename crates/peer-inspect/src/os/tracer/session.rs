//! The main loop of a tracing thread. It resumes each stopped thread so that the thread behaves as it would without a
//! tracer.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use peer_base::util::timeouts::Deadline;

use super::alarm::Alarm;
use super::blocking;
#[cfg(exec)]
use super::program::{self, Execution, NewProgram};
use super::repeat::{self, Repair, Repeat};
use super::rounds::{Rounds, THREADS_IN_TURN};
use super::shared::{Difference, Facts, HaltRequest, Request, TracerState};
use super::sleeps::Sleep;
use crate::os::processes::Seen;
use crate::os::procfs::Proc;
use crate::os::ptrace::{self, Resume, Stop, StopCause, Waited};
use crate::os::registers::{Call, snapshot};
use crate::os::thread::{ThreadStatus, set_of};
use crate::os::{CRASH_SIGNALS, cpu_time, motion};

/// The maximum number of faults, such as SIGSEGV, that a thread may handle before a round passes without a fault. Above
/// this limit, the tracer detaches from the thread for the duration [`REST`].
const FAULTS: u32 = 100;
const REST: Duration = Duration::from_millis(250);

pub(super) type Observer = Box<dyn FnMut(&Stop) -> bool + Send>;

pub(super) struct Session {
    pid: u32,
    /// The start time of the process. It is used to detect that the pid was reused while no thread was traced.
    started: Option<u64>,
    /// The shared state and the observer callback, if the session traces the process continuously. `None` for a session
    /// that stops threads only once.
    lasting: Option<(Arc<TracerState>, Observer)>,
    threads: BTreeMap<u32, Thread>,
    /// The interrupted system calls that are being repeated, by thread id.
    repeats: HashMap<u32, Repeat>,
    /// Whether the process is still stopped by the initial SIGSTOP, which makes it wait for the tracer to attach.
    is_held: bool,
    /// Whether each thread is detached at its next stop.
    is_leaving: bool,
    /// Whether the kernel has started to refuse ptrace requests. The process can then resume only when the tracing
    /// thread exits.
    is_refused: bool,
    /// Whether no thread has stopped since the last round.
    is_quiet: bool,
    /// The signals that have arrived since the last round, and those of them that the process ignores.
    signals: u64,
    ignored: u64,
    /// The time at which the tracer reattaches to threads that exceeded the fault limit.
    rest_ends: Option<Instant>,
    /// The id of the last thread that was sampled in round-robin order.
    turn: u32,
}

#[derive(Default)]
struct Thread {
    /// Whether the thread is known to belong to the traced process. A traced thread can belong to another process,
    /// because the kernel also attaches the tracer to new processes that `clone` creates.
    is_member: bool,
    /// Whether the thread has reached its exit stop, after which it never stops again.
    has_exited: bool,
    /// Whether a signal has ever interrupted a system call of this thread.
    is_exposed: bool,
    sleep: Sleep,
    /// The number of faults since the last round without a fault. The first value is the current count. The second
    /// value is the count at the previous round.
    faults: (u32, u32),
}

impl Session {
    /// Traces all threads of a process that is stopped by SIGSTOP, or just the thread `only` of a running process.
    /// Returns `None` if the kernel refuses to attach.
    pub(super) fn lasting(pid: u32, only: Option<u32>, shared: Arc<TracerState>, observe: Observer) -> Option<Self> {
        let (started, lasting) = (Seen::read(pid).map(|process| process.started), Some((shared, observe)));
        let mut session = Self { started, lasting, is_held: only.is_none(), is_leaving: false, ..Self::brief(pid) };
        match only {
            Some(tid) => drop(session.seize(tid)),
            None => session.seize_all(),
        }
        (!session.threads.is_empty()).then_some(session)
    }

    /// A session for one [`halt`](Self::halt).
    pub(super) fn brief(pid: u32) -> Self {
        let (threads, repeats, started, lasting, rest_ends, is_refused) = Default::default();
        let (is_held, is_leaving, is_quiet) = (false, true, false);
        Self {
            pid,
            started,
            lasting,
            threads,
            repeats,
            is_held,
            is_leaving,
            is_refused,
            is_quiet,
            signals: 0,
            ignored: 0,
            rest_ends,
            turn: 0,
        }
    }

    /// Handles stops and requests until the process has exited or the tracer has detached from it.
    pub(super) fn follow(mut self, alarm: &Alarm, requests: &mpsc::Receiver<Request>) {
        let (mut rounds, mut alarm_at) = (Rounds::new(Instant::now()), None);
        while !self.is_refused {
            let now = Instant::now();
            if rounds.next(self.is_urgent()) <= now {
                // If the session is over, leave the loop. The tracing thread then exits, which detaches the remaining
                // idle threads without waking them.
                if !self.round(rounds.begin(now, cpu_time::of_process(self.pid), self.threads.len())) {
                    break;
                }
            }
            for (tid, repeat) in &mut self.repeats {
                if repeat.deadline().is_some_and(|deadline| deadline <= now) {
                    repeat.expire(*tid);
                }
            }
            let next_round = rounds.next(self.is_urgent());
            let due = self.repeats.values().filter_map(Repeat::deadline).fold(next_round, Instant::min);
            if alarm_at.replace(due) != Some(due) {
                alarm.set(due.saturating_duration_since(Instant::now()));
            }
            // Check for requests only after setting the alarm. A requester sets the alarm after sending its request, so
            // no request is missed.
            match requests.try_recv() {
                Ok(request) => {
                    self.handle_pending();
                    match request {
                        Request::Halt(request) => self.halt(request),
                        // The requester waits for the answer.
                        #[cfg(exec)]
                        Request::Exec(tid, execution, answer) => drop(answer.send(self.exec(tid, &*execution, alarm))),
                    }
                    alarm_at = None;
                    continue;
                }
                Err(mpsc::TryRecvError::Disconnected) if !self.is_leaving => {
                    self.leave(None);
                    continue;
                }
                Err(_) => {}
            }
            match ptrace::wait() {
                Ok(waited) => self.handle(waited),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => alarm_at = None,
                Err(_) if self.rest_ends.is_none() || self.is_leaving => break,
                Err(_) => {
                    alarm.wait();
                    alarm_at = None;
                }
            }
        }
        alarm.turn_off();
        self.record(|facts| facts.is_stopped = false);
    }

    /// Stops the requested threads, and keeps them stopped until the requester releases them.
    pub(super) fn halt(&mut self, request: HaltRequest) {
        // Ask all threads to stop before waiting for any of them.
        let mut running = request.tids.clone();
        running.retain(|tid| {
            self.seize(*tid);
            self.threads.get(tid).is_none_or(|thread| !thread.has_exited) && ptrace::interrupt(*tid)
        });
        let (deadline, mut stops) = (Deadline::after(request.limit), Vec::new());
        loop {
            running.retain(|tid| self.poll(*tid).map(|waited| stops.push(waited)).is_none());
            if running.is_empty() || deadline.left().is_zero() {
                break;
            }
            // Busy-wait, because `waitpid` cannot wait for just this set of threads. Stopping takes only microseconds.
            std::thread::yield_now();
        }
        let stopped =
            || stops.iter().filter_map(|waited| if let Waited::Stopped(stop) = waited { Some(stop) } else { None });
        let was_stopped = stopped().any(|stop| stop.cause == StopCause::JobControl);
        let registers = |tid: &u32| Some((*tid, snapshot(*tid).ok()?.for_unwinding()));
        let threads = request.tids.iter().filter(|tid| !running.contains(tid)).filter_map(registers).collect();
        request.answer(threads, running, was_stopped, || stops.into_iter().for_each(|waited| self.handle(waited)));
    }

    /// Follows a thread through its suspended `execve`. Returns false, and leaves the thread suspended, if it cannot be
    /// traced.
    #[cfg(exec)]
    pub(super) fn exec(&mut self, tid: u32, execution: &dyn Execution, alarm: &Alarm) -> bool {
        self.seize(tid);
        // If `execve` fails, the interruption stops the thread on its way back.
        if !ptrace::interrupt(tid) {
            return false;
        }
        // The interruption wakes the thread for a moment. Some kernels discard an answer that arrives in that moment.
        let deadline = Deadline::after(peer_base::util::timeouts::STOPPED);
        while crate::os::run_state(tid) == Some(crate::os::RunState::Runnable) && !deadline.left().is_zero() {
            std::thread::park_timeout(Duration::from_micros(10));
        }
        execution.release();
        alarm.set(peer_base::util::timeouts::LOOK_AGAIN);
        // `execve` waits until the tracer has handled the exits of the other threads, and gives this thread the id `pid`.
        while let Some(waited) =
            program::next_event(&self.threads.keys().copied().chain([self.pid]).collect::<Vec<_>>())
        {
            let (waited, is_over) = match waited {
                Waited::Stopped(Stop { cause: StopCause::Exec, .. }) => {
                    (NewProgram::prepare(self.pid, execution), true)
                }
                Waited::Stopped(Stop { tid: other, .. }) | Waited::Gone(other) => (waited, other == tid),
            };
            self.handle(waited);
            if is_over || self.is_refused {
                break;
            }
        }
        true
    }

    /// Whether rounds must be frequent even if the process is idle. That is so while the session has work to finish,
    /// and for a thread whose next system call will probably be interrupted again.
    fn is_urgent(&self) -> bool {
        let is_exposed = || self.threads.values().any(|thread| thread.is_exposed);
        !self.is_quiet || self.is_leaving || self.rest_ends.is_some() || is_exposed()
    }

    /// Runs the periodic checks of one round. Returns false if the session is over.
    fn round(&mut self, samples_threads: bool) -> bool {
        self.handle_pending();
        (self.signals, self.ignored) = (0, 0);
        if std::mem::replace(&mut self.is_quiet, true) && self.is_leaving && self.repeats.is_empty() {
            return false;
        }
        let is_alive = |pid, started| Seen::read(pid).map(|process| process.started) == started;
        if self.rest_ends.take_if(|at| *at <= Instant::now()).is_some()
            && !self.is_leaving
            && is_alive(self.pid, self.started)
        {
            self.seize_all();
        }
        let others = self.threads.range(self.turn + 1..).chain(self.threads.range(..=self.turn));
        let in_turn: Vec<u32> = others.map(|(tid, _)| *tid).take(THREADS_IN_TURN).collect();
        self.turn = in_turn.last().copied().unwrap_or_default();
        for (tid, thread) in &mut self.threads {
            thread.faults =
                if thread.faults.0 == thread.faults.1 { (0, 0) } else { (thread.faults.0, thread.faults.0) };
            if samples_threads && Call::CAN_REPEAT && (*tid == self.pid || thread.is_exposed || in_turn.contains(tid)) {
                thread.sleep.observe(*tid);
            }
        }
        true
    }

    fn seize_all(&mut self) {
        // Repeat until no new thread is found, because a thread that is not yet attached can start further threads.
        while Proc::of(self.pid).threads().filter(|tid| self.seize(*tid)).count() > 0 {}
    }

    /// Returns false if the thread is traced already, or cannot be traced.
    fn seize(&mut self, tid: u32) -> bool {
        let is_new = !self.threads.contains_key(&tid) && ptrace::seize(tid, !self.is_leaving);
        if is_new {
            self.threads.insert(tid, Thread { is_member: true, ..Thread::default() });
        }
        is_new
    }

    fn handle_pending(&mut self) {
        for tid in self.threads.keys().copied().collect::<Vec<_>>() {
            if let Some(waited) = self.poll(tid) {
                self.handle(waited);
            }
        }
    }

    /// Checks whether a thread has stopped or exited.
    ///
    /// Another thread of this process may call `waitpid` for any child, and so consume a stop that was meant for the
    /// tracer. This function detects such a lost stop too. It then ends the tracing, because the two threads would keep
    /// disturbing each other.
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

    fn handle(&mut self, waited: Waited) {
        let stop = match waited {
            Waited::Stopped(stop) => stop,
            Waited::Gone(tid) => return self.forget(tid),
        };
        self.is_quiet = false;
        let thread = self.threads.entry(stop.tid).or_default();
        thread.is_member = thread.is_member || ptrace::is_thread_of(self.pid, stop.tid);
        if !thread.is_member {
            return self.detach(stop);
        }
        thread.has_exited = stop.cause == StopCause::Exit;
        thread.faults.0 +=
            u32::from(matches!(stop.cause, StopCause::Signal(signal) if CRASH_SIGNALS.contains(&signal)));
        let has_many_faults = thread.faults.0 > FAULTS;
        self.track(&stop);
        match stop.cause {
            StopCause::Exit => motion::forget(stop.tid),
            StopCause::Signal(signal) => motion::discount(stop.tid, self.ignored & set_of(&[signal]) != 0),
            cause => motion::discount(stop.tid, cause == StopCause::Trap),
        }
        self.repair(&stop);
        if self.lasting.as_mut().is_some_and(|(_, observe)| !observe(&stop)) {
            self.leave(None);
        }
        if self.repeats.contains_key(&stop.tid) {
            // The thread's system call is being repeated, so any signal here other than SIGSTOP is one that the process
            // ignores. Discard that signal now. Otherwise it could reach a handler that the process installs before the
            // signal is delivered.
            let is_discarded = matches!(stop.cause, StopCause::Signal(signal) if signal != libc::SIGSTOP);
            self.resume(if is_discarded { Stop { cause: StopCause::Trap, ..stop } } else { stop }, Resume::ToCall);
        } else if self.is_leaving {
            self.detach(stop);
        } else if has_many_faults {
            self.rest_ends.get_or_insert(Instant::now() + REST);
            self.record(|facts| facts.has_gaps = true);
            self.note(Difference::ManyFaults);
            self.detach(stop);
        } else {
            self.resume(stop, Resume::Freely);
        }
    }

    /// Updates the session's state and the recorded facts from a stop.
    fn track(&mut self, stop: &Stop) {
        match stop.cause {
            // Register the new thread now, because its first stop may never be reported to the tracer.
            StopCause::Clone => drop(stop.message().map(|tid| self.threads.entry(tid).or_default())),
            // After `exec`, all other threads have exited, and this thread's id is now the pid of the process.
            StopCause::Exec => {
                self.threads.retain(|tid, _| *tid == stop.tid);
                self.repeats.clear();
            }
            StopCause::JobControl => self.record(|facts| facts.is_stopped = !self.is_leaving),
            StopCause::Trap => {
                self.is_held &= stop.tid != self.pid;
                self.record(|facts| facts.is_stopped = false);
            }
            // These signals are not recorded. SIGPIPE wakes no thread, because its target is already running. SIGCONT
            // is expected, because it resumes the process after the initial stop and after every pause.
            StopCause::Signal(libc::SIGPIPE | libc::SIGCONT) | StopCause::Exit | StopCause::Call => {}
            StopCause::Signal(signal) => {
                if self.signals & set_of(&[signal]) == 0 && is_ignored(stop.tid, signal) {
                    self.ignored |= set_of(&[signal]);
                    self.note(Difference::IgnoredSignal(signal));
                }
                self.signals |= set_of(&[signal]);
            }
        }
    }

    /// Restarts the thread's system call if this stop has interrupted it. An interruption that would also have happened
    /// without a tracer is kept.
    fn repair(&mut self, stop: &Stop) {
        let (pid, tid, is_held) = (self.pid, stop.tid, self.is_held);
        let repeat = self.repeats.remove(&tid);
        let is_needless = || match stop.cause {
            StopCause::Signal(libc::SIGSTOP) | StopCause::JobControl => is_held,
            StopCause::Signal(signal) => is_ignored(tid, signal),
            _ => true,
        };
        let repeat = match (stop.cause, repeat) {
            (StopCause::Exit | StopCause::Exec | StopCause::Clone, _) | (StopCause::Call, None) => None,
            (StopCause::Call, Some(repeat)) => repeat.at_call(pid, tid),
            (_, Some(repeat)) if is_needless() => Some(repeat.at_needless_stop(tid)),
            (_, Some(repeat)) => return repeat.at_signal(tid),
            (_, None) => match Call::read(tid)
                .inspect(|call| repeat::restart_suspended(tid, call))
                .filter(|call| blocking::is_cut_short(tid, call))
            {
                Some(call) if is_needless() => self.begin_repeat(stop, call),
                // This interruption must be kept, so mark the system call as finished. Otherwise the stop for a later
                // SIGCONT would restart the call.
                Some(call) => return call.finished().write(tid),
                None => None,
            },
        };
        self.repeats.extend(repeat.map(|repeat| (tid, repeat)));
    }

    fn begin_repeat(&mut self, stop: &Stop, call: Call) -> Option<Repeat> {
        let is_signal = matches!(stop.cause, StopCause::Signal(_));
        let thread = self.threads.get_mut(&stop.tid)?;
        thread.is_exposed |= is_signal;
        let repair = match self.is_leaving {
            true => Repeat::before_detach(self.pid, stop.tid, call),
            false => Repeat::begin(self.pid, stop.tid, call, thread.sleep.began(stop.tid)),
        };
        match repair {
            Repair::Followed(repeat) => return Some(*repeat),
            // The interruption could not be hidden, and more such signals may follow, so stop tracing.
            Repair::Failed if matches!(stop.cause, StopCause::Signal(signal) if signal != libc::SIGCONT && !self.is_held) =>
            {
                self.leave(Some(Difference::InterruptedCall));
            }
            // Other interruptions that could not be hidden are not reported. They come from a halt or a pause, and
            // `docs/src/processes.md` says that a halt can interrupt a system call.
            Repair::Failed | Repair::Done => {}
        }
        None
    }

    fn leave(&mut self, why: Option<Difference>) {
        (self.is_leaving, self.is_quiet) = (true, false);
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

    fn forget(&mut self, tid: u32) {
        self.threads.remove(&tid);
        self.repeats.remove(&tid);
    }

    fn note(&self, difference: Difference) {
        self.record(|facts| facts.difference = facts.difference.max(Some(difference)));
    }

    fn record(&self, change: impl FnOnce(&mut Facts)) {
        if let Some((shared, _)) = &self.lasting {
            change(&mut shared.facts.lock());
        }
    }
}

fn is_ignored(tid: u32, signal: i32) -> bool {
    ThreadStatus::read(tid).is_some_and(|status| status.ignores(signal))
}
