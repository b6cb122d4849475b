//! Searches a process for a thread that is inside the handler of a crash signal.

use std::collections::BTreeMap;
use std::time::Duration;

use peer_base::util::timeouts::{Deadline, STOP_POLL};

use super::observed::Delivery;
use super::tracing::Look;
use crate::os::crash_notice::FrameRegisters;
use crate::os::{self, CRASH_SIGNALS, Inspected, ThreadStatus, tracer};
use crate::traced::{self, InHandler};

/// How long to wait for a suspect thread to stop or to block. The I/O thread is blocked during this wait.
const HALTED: Duration = Duration::from_millis(200);

pub(super) struct Search {
    pub(super) pid: u32,
    /// The crash signals that a tracer saw being delivered to handlers, keyed by thread id.
    pub(super) handled: BTreeMap<u32, Delivery>,
    /// Whether `handled` is complete, because the tracer has missed no signal.
    pub(super) is_complete: bool,
    /// The thread in which the previous search found a handler.
    pub(super) last: Option<u32>,
    pub(super) may_trace: bool,
    pub(super) look: Look,
}

impl Search {
    /// Runs the search. It reads the stacks of blocked threads from outside, and stops a thread only if the thread is
    /// suspect and reading it was inconclusive. Returns `Unknown` if a thread that is known to have entered a handler
    /// could not be examined, or if a suspect thread was not scheduled in time to stop.
    pub(super) fn run(&self) -> InHandler {
        let mut tids: Vec<u32> = match self.is_complete {
            true => self.handled.keys().copied().collect(),
            false => Inspected(self.pid).threads().collect(),
        };
        tids.sort_by_key(|tid| Some(*tid) != self.last);
        // Check both installed handlers and blocked signals. A running handler blocks no signal with `SA_NODEFER`, and
        // is no longer installed with `SA_RESETHAND`.
        let Some(status) = ThreadStatus::read(self.pid) else { return InHandler::No };
        let has_handlers = status.catches_any(&CRASH_SIGNALS);
        let is_suspect = |tid: u32| {
            self.handled.contains_key(&tid)
                || self.last == Some(tid)
                || ThreadStatus::read(tid).is_some_and(|status| status.blocks_any(&CRASH_SIGNALS))
        };
        let (mut unclear, deadline) = (Vec::new(), Deadline::after(HALTED));
        for tid in tids.into_iter().filter(|tid| has_handlers || is_suspect(*tid)) {
            match self.waiting_at(tid, deadline).map(|registers| self.examine(tid, registers)) {
                Some(InHandler::Yes(handler)) if unclear.first().is_none_or(|first| Some(*first) != self.last) => {
                    return InHandler::Yes(handler);
                }
                // Trust a negative result, except for the thread that ran the handler last time. That thread is stopped
                // and checked again, because it may have woken up while its stack was read.
                Some(InHandler::No) if self.last != Some(tid) || !self.may_trace => {}
                // A gentle check skips running threads that are not suspect. It therefore misses a busy `SA_NODEFER`
                // handler, such as Redis's, which is invisible from outside.
                None if self.look == Look::Gentle && !is_suspect(tid) => {}
                _ => unclear.push(tid),
            }
        }
        let halt = (self.may_trace && !unclear.is_empty()).then(|| tracer::halt(self.pid, &unclear, HALTED)).flatten();
        for (tid, registers) in halt.iter().flat_map(|halt| &halt.threads) {
            if let handler @ InHandler::Yes(_) = self.examine(*tid, registers.frame()) {
                return handler;
            }
            unclear.retain(|other| other != tid);
        }
        let has_entered = |tid: &u32| self.last == Some(*tid) || self.is_complete && self.handled.contains_key(tid);
        // Without tracing, a running thread cannot be examined, so use its signal mask to decide whether it is in a
        // handler.
        let may_be_inside = |status: ThreadStatus| self.may_trace || status.blocks_any(&CRASH_SIGNALS);
        let is_missed =
            unclear.iter().any(|tid| has_entered(tid) && ThreadStatus::read(*tid).is_some_and(may_be_inside));
        // Ignore a thread that did not stop because it is waiting for a disk. Its stack was already read from outside,
        // and it may stay blocked for as long as the test holds its sync.
        let is_starved = |tid: &u32| ThreadStatus::read(*tid).is_some_and(|status| !status.is_uninterruptible());
        let is_missed = is_missed || halt.iter().flat_map(|halt| &halt.late).any(is_starved);
        if is_missed { InHandler::Unknown } else { InHandler::No }
    }

    /// Returns the registers of a thread if it is blocked. Without tracing, only blocked threads can be examined, so
    /// this waits until `deadline` for a thread that seems to be in a handler to block.
    fn waiting_at(&self, tid: u32, deadline: Deadline) -> Option<FrameRegisters> {
        // A healthy thread blocks either all crash signals or none. Blocking only some suggests that a handler is
        // running.
        let is_singled_out = |status: ThreadStatus| {
            status.blocks_any(&CRASH_SIGNALS) && !CRASH_SIGNALS.iter().all(|signal| status.blocks_any(&[*signal]))
        };
        loop {
            let registers = os::waiting_at(tid);
            if registers.is_some() || self.may_trace || deadline.left().is_zero() {
                return registers;
            }
            ThreadStatus::read(tid).map(is_singled_out).filter(|is_so| *is_so)?;
            // Poll, because there is no notification when a thread of another process blocks.
            std::thread::park_timeout(STOP_POLL);
        }
    }

    fn examine(&self, tid: u32, registers: FrameRegisters) -> InHandler {
        traced::in_handler(
            tid,
            registers,
            self.handled.get(&tid).map(Delivery::place),
            self.look == Look::Thorough || self.last == Some(tid),
        )
    }
}
