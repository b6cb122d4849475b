//! Restarts system calls that tracing has interrupted, so that the traced thread does not notice
//! the interruption.
//!
//! A traced thread wakes up for each stop, and even for a signal that it ignores. The kernel
//! restarts most system calls afterwards, but those listed in the `blocking` module fail with
//! `EINTR` or transfer only part of their data. The tracer makes the thread repeat such a system
//! call. A repeated system call starts its time-out again, so the tracer ends it at the original
//! deadline.
//!
//! Leaving the threads that receive such signals untraced would be simpler, but would lose the
//! crash location of every main thread.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

use super::blocking::{self, Continuation, IN_PROGRESS, INTERRUPTED};
use super::editor::{RESTART, RESTART_BY_ACTION};
use crate::os::ptrace;
use crate::os::registers::Call;

/// The kernel may end a timed wait late, by up to this duration plus one eighth of the time-out.
const TIMER_SLACK: Duration = Duration::from_millis(50);

/// The threads that have a [`Repeat`].
pub(super) static REPEATING: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

/// Keeps a thread in [`REPEATING`].
struct Listed(u32);

impl Drop for Listed {
    fn drop(&mut self) {
        REPEATING.lock().remove(&self.0);
    }
}

/// An interrupted system call that the tracer makes a thread repeat.
pub(super) struct Repeat {
    /// The registers that the thread would have if the system call returned now, including the
    /// call's result.
    call: Call,
    /// The call's original deadline, and the result that it returns on time-out.
    limit: Option<(Instant, i64)>,
    phase: Phase,
    _listed: Listed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The thread's registers are set up to repeat the call, and the thread has not run since.
    Prepared,
    Running,
    /// The call is still running, but the tracer has requested an interruption because the deadline
    /// has passed.
    Expiring,
    /// The call was interrupted again. The thread will stop once more before the call returns.
    Interrupted,
}

pub(super) enum Repair {
    /// The call needs no further attention from the tracer.
    Done,
    /// The system call has been restarted. The tracer must pass each further stop of the thread to
    /// this [`Repeat`].
    Followed(Box<Repeat>),
    /// The interruption could not be hidden, so the thread may notice it.
    Failed,
}

impl Repeat {
    /// Hides the interruption of a system call by repeating it. `began` is the earliest time at
    /// which the thread was seen blocked in this system call.
    pub(super) fn begin(pid: u32, tid: u32, call: Call, began: Option<Instant>) -> Repair {
        let limit = match blocking::wait_of(pid, tid, &call) {
            Continuation::Over => return Repair::Done,
            Continuation::Unlimited if call.result() == INTERRUPTED => {
                return restart(tid, call, Repair::Done);
            }
            Continuation::Unreadable if call.result() == INTERRUPTED => {
                return restart(tid, call, Repair::Failed);
            }
            Continuation::Unreadable | Continuation::Unsupported => return Repair::Failed,
            Continuation::Unlimited => None,
            Continuation::Limited(limit, result) => {
                // If more than the time-out has elapsed since `began`, then `began` refers to an
                // earlier system call.
                let is_of_this_call = |began: &Instant| {
                    began.elapsed().saturating_sub(limit / 8 + TIMER_SLACK) <= limit
                };
                let began = began.filter(is_of_this_call).unwrap_or_else(Instant::now);
                began.checked_add(limit).map(|deadline| (deadline, result))
            }
        };
        REPEATING.lock().insert(tid);
        Repair::Followed(Box::new(
            Self {
                call,
                limit,
                phase: Phase::Interrupted,
                _listed: Listed(tid),
            }
            .at_needless_stop(tid),
        ))
    }

    /// Hides the interruption of a system call just before the tracer detaches. This is best
    /// effort, because the tracer cannot watch the repeated system call.
    pub(super) fn before_detach(pid: u32, tid: u32, call: Call) -> Repair {
        match blocking::wait_of(pid, tid, &call) {
            Continuation::Over => Repair::Done,
            _ if call.result() != INTERRUPTED => Repair::Failed,
            Continuation::Unlimited => restart(tid, call, Repair::Done),
            Continuation::Limited(..) | Continuation::Unreadable
                if !blocking::is_of_event_loop(&call) =>
            {
                restart(tid, call, Repair::Failed)
            }
            _ => Repair::Failed,
        }
    }

    /// Returns the time at which [`expire`](Self::expire) must be called.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.limit
            .filter(|_| self.phase == Phase::Running)
            .map(|(deadline, _)| deadline)
    }

    pub(super) fn expire(&mut self, tid: u32) {
        self.phase = Phase::Expiring;
        ptrace::interrupt(tid);
    }

    /// Handles a stop that interrupts the system call only because the thread is traced.
    pub(super) fn at_needless_stop(mut self, tid: u32) -> Self {
        // Repeat the call even if its deadline has passed, since the awaited event may have
        // happened meanwhile.
        if self.phase == Phase::Interrupted {
            self.call
                .after(self.done().unsigned_abs())
                .with_result(RESTART)
                .write(tid);
            self.phase = Phase::Prepared;
        }
        self
    }

    /// Handles a signal that would have interrupted the call even without a tracer.
    pub(super) fn at_signal(self, tid: u32) {
        self.call.finished().write(tid);
    }

    /// Handles the stop at which the thread enters or leaves the call. Returns `None` if the call
    /// has ended.
    pub(super) fn at_call(mut self, pid: u32, tid: u32) -> Option<Self> {
        // Check that the thread is still in the same system call. Otherwise, writing the saved
        // registers would corrupt the thread.
        let result = Call::read(tid)
            .filter(|now| now.place() == self.call.place())?
            .result();
        if self.phase == Phase::Prepared {
            return Some(Self {
                phase: Phase::Running,
                ..self
            });
        }
        let is_interrupted = result == INTERRUPTED || result == RESTART_BY_ACTION;
        let total = match self.done() {
            0 if is_interrupted => INTERRUPTED,
            // A repeated `connect` fails with `EALREADY`, because the first attempt has already
            // started connecting.
            0 if result == -i64::from(libc::EALREADY)
                && self.call.number() == libc::SYS_connect =>
            {
                IN_PROGRESS
            }
            0 => result,
            done => done + result.max(0),
        };
        self.call = self.call.with_result(total);
        let may_go_on = is_interrupted || result > 0 && blocking::has_rest(pid, tid, &self.call);
        match self
            .limit
            .filter(|(deadline, _)| *deadline <= Instant::now())
        {
            Some((_, timed_out)) if total == INTERRUPTED => {
                self.call.with_result(timed_out).finished().write(tid)
            }
            None if may_go_on => {
                // The kernel restarts a system call only while the thread checks for pending
                // signals. `ptrace::interrupt` makes the thread stop during that check.
                self.call.write(tid);
                ptrace::interrupt(tid);
                return Some(Self {
                    phase: Phase::Interrupted,
                    ..self
                });
            }
            _ => self.call.finished().write(tid),
        }
        None
    }

    /// How many bytes the call has transferred.
    fn done(&self) -> i64 {
        self.call.result().max(0)
    }
}

/// Restarts a call that a signal could interrupt only because the seccomp filter of a clock had
/// suspended it. A wait keeps its `EINTR`, unless the kernel would also have stored the remaining
/// time.
#[cfg(exec)]
#[allow(non_upper_case_globals, reason = "the names of libc")]
pub(super) fn restart_suspended(tid: u32, call: &Call) {
    use libc::*;
    let must_restart = match (call.number(), call.arguments()) {
        (SYS_nanosleep, [time, rest, ..]) | (SYS_clock_nanosleep, [_, _, time, rest, ..]) => {
            rest != 0 && rest != time
        }
        (SYS_futex, [_, flags, ..]) => !matches!(
            flags as c_int & FUTEX_CMD_MASK,
            FUTEX_WAIT | FUTEX_WAIT_BITSET
        ),
        (SYS_execve | SYS_execveat | SYS_rt_sigaction | SYS_ptrace | SYS_io_uring_setup, _) => true,
        (SYS_clock_gettime | SYS_gettimeofday | SYS_time | SYS_adjtimex | SYS_clock_adjtime, _) => {
            true
        }
        (
            SYS_timerfd_settime | SYS_timer_settime | SYS_timer_delete | SYS_setitimer
            | SYS_getitimer | SYS_alarm,
            _,
        ) => true,
        _ => false,
    };
    if must_restart && call.result() == RESTART_BY_ACTION {
        call.with_result(super::editor::RESTART_ALWAYS).write(tid);
    }
}

#[cfg(not(exec))]
pub(super) fn restart_suspended(_: u32, _: &Call) {}

fn restart(tid: u32, call: Call, outcome: Repair) -> Repair {
    call.with_result(RESTART).write(tid);
    outcome
}
