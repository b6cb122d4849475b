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

use super::observed::Delivery;
use super::tracing::CheckDepth;
use crate::os::crash_notice::FrameRegisters;
use crate::os::{self, CRASH_SIGNALS, ProcDir, RunState, ThreadStatus, tracer};
use crate::traced::{self, InHandler};

/// How long to wait for a suspect thread to stop or to block. The I/O thread is blocked during this
/// wait.
const HALTED: Duration = Duration::from_millis(200);

pub(super) struct Search {
    pub(super) pid: u32,
    /// The crash signals that a tracer saw being delivered to handlers, keyed by thread id.
    pub(super) handled: HashMap<u32, Delivery>,
    /// Whether the tracer has seen every signal. If so, `handled` is complete.
    pub(super) is_complete: bool,
    /// The thread in which the previous search found a handler.
    pub(super) last: Option<u32>,
    pub(super) may_trace: bool,
    pub(super) depth: CheckDepth,
}

impl Search {
    /// Runs the search. The stacks of blocked threads are read without stopping the threads. A
    /// thread is stopped only if it is suspect and reading its stack was inconclusive.
    ///
    /// Returns `Unknown` in two cases. Either a thread is known to have entered a handler but could
    /// not be examined, or a suspect thread did not get processor time soon enough to stop.
    pub(super) fn run(&self) -> InHandler {
        let mut tids: Vec<u32> = match self.is_complete {
            true => self.handled.keys().copied().collect(),
            false => ProcDir::for_pid(self.pid).threads().collect(),
        };
        sort::by_key(&mut tids, |tid| (Some(*tid) != self.last, *tid));
        // Check both the installed handlers and the blocked signals, since either sign of a running
        // handler can be absent. With `SA_NODEFER`, the handler does not block its signal. With
        // `SA_RESETHAND`, the handler is uninstalled when it starts.
        let Some(status) = ThreadStatus::read(self.pid) else {
            return InHandler::No;
        };
        let has_handlers = status.catches_any(&CRASH_SIGNALS);
        let is_suspect = |tid: u32| {
            self.handled.contains_key(&tid)
                || self.last == Some(tid)
                || ThreadStatus::read(tid).is_some_and(|status| status.blocks_any(&CRASH_SIGNALS))
        };
        let (mut unclear, deadline) = (Vec::new(), Deadline::after(HALTED));
        for tid in tids
            .into_iter()
            .filter(|tid| has_handlers || is_suspect(*tid))
        {
            match self
                .waiting_at(tid, deadline)
                .map(|registers| self.examine(tid, registers))
            {
                Some(InHandler::Yes(handler))
                    if unclear
                        .first()
                        .is_none_or(|first| Some(*first) != self.last) =>
                {
                    return InHandler::Yes(handler);
                }
                // Trust a negative result, except for the thread that ran the handler last time.
                // That thread is stopped and checked again, because it may have woken up while its
                // stack was read.
                Some(InHandler::No) if self.last != Some(tid) || !self.may_trace => {}
                // A `Gentle` check skips running threads that are not suspect. It therefore misses
                // a handler that uses `SA_NODEFER` and keeps running, as Redis's does. Such a
                // handler cannot be detected without stopping its thread.
                None if self.depth == CheckDepth::Gentle && !is_suspect(tid) => {}
                _ => unclear.push(tid),
            }
        }
        let halt = (self.may_trace && !unclear.is_empty())
            .then(|| tracer::halt(self.pid, &unclear, HALTED))
            .flatten();
        for (tid, registers) in halt.iter().flat_map(|halt| &halt.threads) {
            if let handler @ InHandler::Yes(_) = self.examine(*tid, registers.to_frame()) {
                return handler;
            }
            unclear.retain(|other| other != tid);
        }
        let has_entered = |tid: &u32| {
            self.last == Some(*tid) || self.is_complete && self.handled.contains_key(tid)
        };
        // Without tracing, a running thread cannot be examined, so use its signal mask to decide
        // whether it is in a handler.
        let may_be_inside =
            |status: ThreadStatus| self.may_trace || status.blocks_any(&CRASH_SIGNALS);
        let is_missed = unclear
            .iter()
            .any(|tid| has_entered(tid) && ThreadStatus::read(*tid).is_some_and(may_be_inside));
        // Ignore a thread that could not stop because it is waiting for disk I/O. Its stack was
        // already read while it was blocked. It may stay blocked for as long as the test delays its
        // disk sync.
        let is_starved =
            |tid: &u32| os::run_state(*tid).is_some_and(|state| state != RunState::Uninterruptible);
        let is_missed = is_missed || halt.iter().flat_map(|halt| &halt.late).any(is_starved);
        if is_missed {
            InHandler::Unknown
        } else {
            InHandler::No
        }
    }

    /// Returns the registers of a thread if it is blocked in a system call. If tracing is not
    /// allowed, a running thread cannot be stopped for examination. So if such a thread seems to be
    /// in a handler, this function waits until the thread blocks or `deadline` passes.
    fn waiting_at(&self, tid: u32, deadline: Deadline) -> Option<FrameRegisters> {
        // A healthy thread masks either all crash signals or none. If it masks only some, a handler
        // is probably running.
        let is_singled_out = |status: ThreadStatus| {
            status.blocks_any(&CRASH_SIGNALS)
                && !CRASH_SIGNALS
                    .iter()
                    .all(|signal| status.blocks_any(&[*signal]))
        };
        loop {
            let registers = os::waiting_at(tid);
            if registers.is_some() || self.may_trace || deadline.remaining().is_zero() {
                return registers;
            }
            ThreadStatus::read(tid)
                .map(is_singled_out)
                .filter(|is_so| *is_so)?;
            // Poll, because there is no notification when a thread of another process blocks.
            std::thread::park_timeout(STOP_POLL_INTERVAL);
        }
    }

    fn examine(&self, tid: u32, registers: FrameRegisters) -> InHandler {
        traced::in_handler(
            tid,
            registers,
            self.handled.get(&tid).map(Delivery::place),
            self.depth == CheckDepth::Thorough || self.last == Some(tid),
        )
    }
}
