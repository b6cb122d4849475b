//! Restarts system calls that tracing has interrupted, so that the traced thread does not notice
//! the interruption.
//!
//! A traced thread wakes up for each stop, and even for a signal that it ignores. The kernel
//! restarts most system calls afterwards, but those listed in the `blocking` module fail with
//! `EINTR` or transfer only part of their data. The tracer makes the thread repeat such a system
//! call. A repeated system call starts its time-out again, so the tracer ends it at the original
//! deadline.
//!
//! For example, an ignored signal interrupts a blocking `write` of 100 bytes:
//!
//! ```text
//! stop of the thread        what the tracer writes to its registers   phase afterwards
//! signal; the result is 60  restart as write(fd, buffer + 60, 40)     Prepared
//! entry of the call         nothing                                   Running
//! return; the result is 40  the original arguments, and 100           (the call is over)
//! ```
//!
//! Leaving the threads that receive such signals untraced would be simpler, but would lose the
//! crash location of every main thread.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

use super::blocking::{self, Continuation, IN_PROGRESS, INTERRUPTED};
use super::editor::{RESTART_BY_ACTION, RESTART_UNLESS_HANDLED};
use crate::os::ptrace;
use crate::os::registers::SyscallRegisters;

/// The kernel may end a timed wait late, by up to this duration plus the time-out divided by
/// [`TIMER_SLACK_DIVISOR`].
const FIXED_TIMER_SLACK: Duration = Duration::from_millis(50);
const TIMER_SLACK_DIVISOR: u32 = 8;

/// The result of a `connect` on a socket that is connecting already.
const ALREADY_CONNECTING: i64 = -(libc::EALREADY as i64);

/// The threads that have a [`RepeatedCall`].
pub(super) static REPEATING_TIDS: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

/// Keeps a thread in [`REPEATING_TIDS`] until it is dropped.
struct Registration {
    tid: u32,
}

impl Registration {
    fn new(tid: u32) -> Self {
        REPEATING_TIDS.lock().insert(tid);
        Self { tid }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        REPEATING_TIDS.lock().remove(&self.tid);
    }
}

/// An interrupted system call that the tracer makes a thread repeat.
pub(super) struct RepeatedCall {
    /// The registers that the thread would have if the system call returned now, including the
    /// call's result.
    registers: SyscallRegisters,
    expiry: Option<Expiry>,
    phase: Phase,
    _registration: Registration,
}

/// When and how the original call would have timed out.
#[derive(Clone, Copy)]
struct Expiry {
    deadline: Instant,
    result: i64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The thread's registers are set up to repeat the call, and the thread has not run since.
    Prepared,
    /// The thread has entered the call again.
    Running,
    /// The call is still running, but the tracer has requested an interruption because the deadline
    /// has passed.
    Expiring,
    /// The call was interrupted. The thread stops once more before the call returns, and the tracer
    /// can prepare a restart at that stop.
    Interrupted,
}

pub(super) enum RepairOutcome {
    /// The call needs no further attention from the tracer.
    Done,
    /// The system call has been restarted. The tracer must pass each further stop of the thread to
    /// this [`RepeatedCall`].
    Repeating(Box<RepeatedCall>),
    /// The interruption could not be hidden, so the thread may notice it.
    Failed,
}

/// Hides the interruption of a system call by repeating it. `blocked_since` is the earliest time at
/// which the thread was seen blocked in this system call.
pub(super) fn repair_and_follow(
    pid: u32,
    tid: u32,
    registers: SyscallRegisters,
    blocked_since: Option<Instant>,
) -> RepairOutcome {
    let has_transferred_nothing = registers.result() == INTERRUPTED;
    let expiry = match blocking::continuation(pid, tid, &registers) {
        Continuation::Complete => return RepairOutcome::Done,
        // The tracer need not follow a call that has neither a deadline nor a partial result.
        Continuation::Unlimited if has_transferred_nothing => {
            restart(tid, registers);
            return RepairOutcome::Done;
        }
        // The thread sees no `EINTR`, but the socket's time-out, if it has one, starts again.
        Continuation::Unreadable if has_transferred_nothing => {
            restart(tid, registers);
            return RepairOutcome::Failed;
        }
        Continuation::Unreadable | Continuation::Unsupported => return RepairOutcome::Failed,
        Continuation::Unlimited => None,
        Continuation::Limited { timeout, result } => {
            original_deadline(timeout, blocked_since).map(|deadline| Expiry { deadline, result })
        }
    };

    let mut call = RepeatedCall {
        registers,
        expiry,
        phase: Phase::Interrupted,
        _registration: Registration::new(tid),
    };
    call.prepare_restart(tid);
    RepairOutcome::Repeating(Box::new(call))
}

/// Estimates when an interrupted call would have timed out. Returns `None` if that is too far away
/// for an `Instant`.
fn original_deadline(timeout: Duration, blocked_since: Option<Instant>) -> Option<Instant> {
    // If more than the time-out has elapsed since `blocked_since`, then that time refers to an
    // earlier system call.
    let slack = timeout / TIMER_SLACK_DIVISOR + FIXED_TIMER_SLACK;
    let began = blocked_since
        .filter(|since| since.elapsed().saturating_sub(slack) <= timeout)
        .unwrap_or_else(Instant::now);
    began.checked_add(timeout)
}

/// Hides the interruption of a system call just before the tracer detaches. This is best effort,
/// because the tracer cannot watch the repeated system call.
pub(super) fn repair_before_detach(
    pid: u32,
    tid: u32,
    registers: SyscallRegisters,
) -> RepairOutcome {
    match blocking::continuation(pid, tid, &registers) {
        Continuation::Complete => RepairOutcome::Done,
        // Only a tracer that stays attached can add up the parts of a transfer.
        _ if registers.result() != INTERRUPTED => RepairOutcome::Failed,
        Continuation::Unlimited => {
            restart(tid, registers);
            RepairOutcome::Done
        }
        Continuation::Limited { .. } | Continuation::Unreadable => {
            // A restart makes the call time out late. An event loop is better off with `EINTR`,
            // after which it recomputes its time-out.
            if !blocking::is_event_loop_wait(&registers) {
                restart(tid, registers);
            }
            RepairOutcome::Failed
        }
        Continuation::Unsupported => RepairOutcome::Failed,
    }
}

/// Makes the kernel restart the system call with these registers when the thread resumes.
fn restart(tid: u32, registers: SyscallRegisters) {
    registers.with_result(RESTART_UNLESS_HANDLED).write(tid);
}

impl RepeatedCall {
    /// Returns the time at which [`expire`](Self::expire) must be called.
    pub(super) fn deadline(&self) -> Option<Instant> {
        if self.phase != Phase::Running {
            return None;
        }
        self.expiry.map(|expiry| expiry.deadline)
    }

    /// Interrupts the call, so that it can be given the result of a time-out at its next stop.
    pub(super) fn expire(&mut self, tid: u32) {
        self.phase = Phase::Expiring;
        ptrace::interrupt(tid);
    }

    /// Handles a stop that interrupts the system call only because the thread is traced.
    pub(super) fn prepare_restart(&mut self, tid: u32) {
        // Repeat the call even if its deadline has passed, since the awaited event may have
        // happened meanwhile.
        if self.phase == Phase::Interrupted {
            let transferred = self.transferred_bytes().unsigned_abs();
            restart(tid, self.registers.with_buffer_advanced(transferred));
            self.phase = Phase::Prepared;
        }
    }

    /// Lets the call return `EINTR`, or the size of its transfer so far. This handles a signal that
    /// would have interrupted the call even without a tracer.
    pub(super) fn end_as_interrupted(self, tid: u32) {
        self.registers.marked_finished().write(tid);
    }

    /// Handles the stop at which the thread enters or leaves the call. Returns `None` if the call
    /// has ended.
    pub(super) fn handle_syscall_stop(mut self, pid: u32, tid: u32) -> Option<Self> {
        // Check that the thread is still in the same system call. Otherwise, writing the saved
        // registers would corrupt the thread.
        let current = SyscallRegisters::read(tid)?;
        if !current.has_same_call_site(&self.registers) {
            return None;
        }

        let is_entry = self.phase == Phase::Prepared;
        if is_entry {
            self.phase = Phase::Running;
            return Some(self);
        }
        self.handle_return(pid, tid, current.result())
    }

    /// Handles the end of one attempt, which has returned `result`. Returns `None` unless another
    /// attempt follows.
    fn handle_return(mut self, pid: u32, tid: u32, result: i64) -> Option<Self> {
        let total = self.total_result(result);
        self.registers = self.registers.with_result(total);

        let is_unfinished = is_interruption(result)
            || (result > 0 && blocking::can_continue_transfer(pid, tid, &self.registers));
        let passed_expiry = self
            .expiry
            .filter(|expiry| expiry.deadline <= Instant::now());

        if is_unfinished && passed_expiry.is_none() {
            // The kernel restarts a system call only while the thread checks for pending signals.
            // `ptrace::interrupt` makes the thread stop during that check.
            self.registers.write(tid);
            ptrace::interrupt(tid);
            self.phase = Phase::Interrupted;
            return Some(self);
        }

        let final_result = match passed_expiry {
            Some(expiry) if total == INTERRUPTED => expiry.result,
            _ => total,
        };
        let final_registers = self.registers.with_result(final_result);
        final_registers.marked_finished().write(tid);
        None
    }

    /// Combines the result of the latest attempt with those of the earlier ones.
    fn total_result(&self, result: i64) -> i64 {
        let transferred = self.transferred_bytes();
        if transferred > 0 {
            // Like the kernel, report a partial transfer instead of the error that has ended it.
            transferred + result.max(0)
        } else if is_interruption(result) {
            INTERRUPTED
        } else if result == ALREADY_CONNECTING && self.registers.number() == libc::SYS_connect {
            // A repeated `connect` fails with `EALREADY`, because the first attempt has already
            // started connecting.
            IN_PROGRESS
        } else {
            result
        }
    }

    fn transferred_bytes(&self) -> i64 {
        self.registers.result().max(0)
    }
}

fn is_interruption(result: i64) -> bool {
    result == INTERRUPTED || result == RESTART_BY_ACTION
}

/// Restarts a call that a signal could interrupt only because the seccomp filter of a clock had
/// suspended it.
#[cfg(exec)]
pub(super) fn restart_suspended_call(tid: u32, registers: &SyscallRegisters) {
    if registers.result() == RESTART_BY_ACTION && must_restart_when_suspended(registers) {
        let restarted = registers.with_result(super::editor::RESTART_ALWAYS);
        restarted.write(tid);
    }
}

/// Does nothing, because this build has no clocks that could suspend a call.
#[cfg(not(exec))]
pub(super) fn restart_suspended_call(_: u32, _: &SyscallRegisters) {}

/// Whether `EINTR` would be a wrong result for this suspended call. A wait may keep its `EINTR`,
/// unless the kernel would also have stored the remaining time.
#[cfg(exec)]
fn must_restart_when_suspended(registers: &SyscallRegisters) -> bool {
    match (registers.number(), registers.arguments()) {
        (libc::SYS_nanosleep, [requested, remaining, ..])
        | (libc::SYS_clock_nanosleep, [_, _, requested, remaining, ..]) => {
            // Both arguments are pointers. If they are equal, then `remaining` is right already,
            // because the sleep has not begun.
            remaining != 0 && remaining != requested
        }
        (libc::SYS_futex, [_, operation, ..]) => {
            let command = operation as libc::c_int & libc::FUTEX_CMD_MASK;
            !matches!(command, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET)
        }
        (number, _) => UNINTERRUPTIBLE_CALLS.contains(&number),
    }
}

/// The calls that a clock may suspend, and that otherwise never fail with `EINTR`.
#[cfg(exec)]
const UNINTERRUPTIBLE_CALLS: [i64; 16] = [
    libc::SYS_execve,
    libc::SYS_execveat,
    libc::SYS_rt_sigaction,
    libc::SYS_ptrace,
    libc::SYS_io_uring_setup,
    libc::SYS_clock_gettime,
    libc::SYS_gettimeofday,
    libc::SYS_time,
    libc::SYS_adjtimex,
    libc::SYS_clock_adjtime,
    libc::SYS_timerfd_settime,
    libc::SYS_timer_settime,
    libc::SYS_timer_delete,
    libc::SYS_setitimer,
    libc::SYS_getitimer,
    libc::SYS_alarm,
];
