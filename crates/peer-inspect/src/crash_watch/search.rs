//! Searches a process for a thread that is inside the handler of a crash signal.
//!
//! The search precedes each stop, kill and pause, and covers SIGSEGV, SIGBUS, SIGILL, SIGFPE and
//! SIGABRT. If the handler is still running after 5 s, the peer has crashed with that signal. The
//! search also works for untraced processes, because the stacks of waiting threads are read from
//! outside. A thread is traced for a moment if its stack has the frame of such a signal, or if it
//! runs while the process has a handler for one. The search misses:
//!
//! - a handler that keeps returning without repairing its fault, which looks like a program that
//!   handles many faults;
//! - a handler whose thread gets no processor during those 5 s;
//! - a handler that uses more than 8 MiB of stack, or whose code has no unwinding information;
//! - with `PEER_TRACE=0`, a handler that keeps computing, or that has frame pointers and no
//!   `SA_ONSTACK`;
//! - any handler while the test has paused the process;
//! - in a process that has stopped itself with SIGSTOP, the handler of a fault, unless the tracer
//!   has seen that it is the first one of the process.

use std::collections::HashMap;
use std::time::Duration;

use peer_base::util::sort;
use peer_base::util::timeouts::{Deadline, STOP_POLL_INTERVAL};

use super::evidence::Delivery;
use super::tracing::CheckDepth;
use crate::os::crash_notice::FrameRegisters;
use crate::os::{self, CRASH_SIGNALS, ProcDir, RunState, ThreadStatus, tracer};
use crate::traced::{self, HandlerSearchResult, StackDepth};

/// How long to wait for a suspect thread to stop or to block. The I/O thread is blocked during this
/// wait.
const SUSPECT_TIMEOUT: Duration = Duration::from_millis(200);

pub(super) struct HandlerSearch {
    pub(super) pid: u32,
    /// The latest crash signal that a tracer saw being delivered to a handler, by thread id.
    pub(super) deliveries: HashMap<u32, Delivery>,
    /// Whether the tracer has seen every signal. If so, `deliveries` is complete.
    pub(super) has_seen_all_signals: bool,
    /// The thread in which the previous search found a handler.
    pub(super) previous_tid: Option<u32>,
    pub(super) may_trace: bool,
    pub(super) depth: CheckDepth,
}

impl HandlerSearch {
    /// Runs the search. The stacks of blocked threads are read without stopping the threads. A
    /// thread is stopped only if it is suspect and reading its stack was inconclusive.
    ///
    /// Returns `Unknown` in two cases. Either a thread is known to have entered a handler but could
    /// not be examined, or a suspect thread did not get processor time soon enough to stop.
    pub(super) fn run(&self) -> HandlerSearchResult {
        let tids = self.candidate_tids();
        let Some(status) = ThreadStatus::read(self.pid) else {
            return HandlerSearchResult::NotFound;
        };
        let has_handlers = status.catches_any(&CRASH_SIGNALS);

        let deadline = Deadline::after(SUSPECT_TIMEOUT);
        let mut unclear_tids = Vec::new();
        for tid in tids {
            // Check both the installed handlers and the blocked signals, since either sign of a
            // running handler can be absent. With `SA_NODEFER`, the handler does not block its
            // signal. With `SA_RESETHAND`, the handler is uninstalled when it starts.
            if !has_handlers && !self.is_suspect(tid) {
                continue;
            }

            // The handler of the previous search takes precedence. While its thread is unclear, a
            // handler in another thread is not returned yet.
            let is_previous_unclear = unclear_tids
                .first()
                .is_some_and(|first| self.is_previous(*first));
            let registers = self.blocked_registers(tid, deadline);
            let result_if_blocked = registers.map(|registers| self.examine(tid, registers));
            let is_unclear = match result_if_blocked {
                Some(found @ HandlerSearchResult::Found(_)) if !is_previous_unclear => {
                    return found;
                }
                Some(HandlerSearchResult::Found(_) | HandlerSearchResult::Unknown) => true,
                // Trust a negative result, except for the thread that ran the handler last time.
                // That thread is stopped and checked again, because it may have woken up while its
                // stack was read.
                Some(HandlerSearchResult::NotFound) => self.is_previous(tid) && self.may_trace,
                // A `Gentle` check skips running threads that are not suspect. It therefore misses
                // a handler that uses `SA_NODEFER` and keeps running, as Redis's does. Such a
                // handler cannot be detected without stopping its thread.
                None => self.depth != CheckDepth::Gentle || self.is_suspect(tid),
            };
            if is_unclear {
                unclear_tids.push(tid);
            }
        }

        self.examine_unclear_threads(unclear_tids)
    }

    /// Returns the threads that may be in a handler, beginning with that of the previous search.
    fn candidate_tids(&self) -> Vec<u32> {
        let mut tids: Vec<u32> = if self.has_seen_all_signals {
            self.deliveries.keys().copied().collect()
        } else {
            ProcDir::for_pid(self.pid).threads().collect()
        };
        sort::by_key(&mut tids, |tid| (!self.is_previous(*tid), *tid));
        tids
    }

    /// Stops the threads if that is allowed, and examines those that have stopped.
    fn examine_unclear_threads(&self, mut unclear_tids: Vec<u32>) -> HandlerSearchResult {
        let halt = if self.may_trace && !unclear_tids.is_empty() {
            tracer::halt(self.pid, &unclear_tids, SUSPECT_TIMEOUT)
        } else {
            None
        };

        if let Some(halt) = &halt {
            for thread in &halt.threads {
                let result = self.examine(thread.tid, thread.registers.to_frame());
                if matches!(result, HandlerSearchResult::Found(_)) {
                    return result;
                }
                unclear_tids.retain(|tid| *tid != thread.tid);
            }
        }

        let late_tids = halt.as_ref().map_or(&[][..], |halt| &halt.late_tids);
        let may_have_missed_handler = unclear_tids.iter().any(|tid| self.may_be_in_handler(*tid))
            || late_tids.iter().any(|tid| is_starved(*tid));
        if may_have_missed_handler {
            HandlerSearchResult::Unknown
        } else {
            HandlerSearchResult::NotFound
        }
    }

    fn is_previous(&self, tid: u32) -> bool {
        self.previous_tid == Some(tid)
    }

    /// Whether a thread shows any sign of running a crash handler.
    fn is_suspect(&self, tid: u32) -> bool {
        self.deliveries.contains_key(&tid)
            || self.is_previous(tid)
            || ThreadStatus::read(tid).is_some_and(|status| status.blocks_any(&CRASH_SIGNALS))
    }

    /// Whether a thread that could not be examined is known to have entered a handler, and may
    /// still be in it.
    fn may_be_in_handler(&self, tid: u32) -> bool {
        let has_entered = self.is_previous(tid)
            || (self.has_seen_all_signals && self.deliveries.contains_key(&tid));
        if !has_entered {
            return false;
        }

        let Some(status) = ThreadStatus::read(tid) else {
            // The thread has ended.
            return false;
        };
        if self.may_trace {
            // The thread could not be stopped this time, so nothing shows that it has left.
            return true;
        }

        // Without tracing, a running thread can never be examined, so its signal mask decides
        // whether it is in a handler.
        status.blocks_any(&CRASH_SIGNALS)
    }

    /// Returns the registers of a thread if it is blocked in a system call. If tracing is not
    /// allowed, a running thread cannot be stopped for examination. So if such a thread seems to be
    /// in a handler, this function waits until the thread blocks or `deadline` passes.
    fn blocked_registers(&self, tid: u32, deadline: Deadline) -> Option<FrameRegisters> {
        loop {
            let registers = os::blocked_registers(tid);
            if registers.is_some() || self.may_trace || deadline.remaining().is_zero() {
                return registers;
            }
            if !blocks_only_some_crash_signals(&ThreadStatus::read(tid)?) {
                return None;
            }

            // Poll, because there is no notification when a thread of another process blocks.
            std::thread::park_timeout(STOP_POLL_INTERVAL);
        }
    }

    fn examine(&self, tid: u32, registers: FrameRegisters) -> HandlerSearchResult {
        let delivered = self.deliveries.get(&tid).map(|delivery| delivery.signal);
        let stack_depth = if self.depth == CheckDepth::Thorough || self.is_previous(tid) {
            StackDepth::Deep
        } else {
            StackDepth::Usual
        };
        traced::find_running_handler(tid, registers, delivered, stack_depth)
    }
}

/// A healthy thread masks either all crash signals or none. If it masks only some, a handler is
/// probably running.
fn blocks_only_some_crash_signals(status: &ThreadStatus) -> bool {
    let blocks_all = CRASH_SIGNALS
        .iter()
        .all(|signal| status.blocks_any(&[*signal]));
    status.blocks_any(&CRASH_SIGNALS) && !blocks_all
}

/// Whether a thread that has not stopped in time lacks a processor.
///
/// A thread that is waiting for disk I/O does not count. Its stack was already read while it was
/// blocked, and it may stay blocked for as long as the test delays its disk sync.
fn is_starved(tid: u32) -> bool {
    os::run_state(tid).is_some_and(|state| state != RunState::Uninterruptible)
}
