//! Stops threads on request, either to read their registers or to detach from them at once.

use std::mem;
use std::time::Duration;

use peer_base::util::timeouts::Deadline;
#[cfg(exec)]
use peer_base::util::timeouts::THREAD_STOP_TIMEOUT;

use super::Session;
use crate::os::ptrace::{self, StopCause, ThreadEvent};
use crate::os::registers;
use crate::os::thread_state::ThreadState;
use crate::os::tracer::halt::{HaltRequest, HaltedThread};

/// How many stops it can take to detach from a thread. The thread may stop at the beginning of a
/// system call, at its end, and for the interruption.
#[cfg(exec)]
const MAX_STOPS_BEFORE_DETACH: usize = 3;

/// The result of asking threads to stop.
struct StopOutcome {
    /// The events of the threads that have stopped or ended. The caller must handle them.
    events: Vec<ThreadEvent>,
    /// The threads that have not stopped in time.
    late_tids: Vec<u32>,
}

impl Session {
    /// Stops the requested threads, and keeps them stopped until the requester releases them.
    pub(crate) fn halt(&mut self, request: HaltRequest) {
        self.handle_pending_events();
        let StopOutcome { events, late_tids } = self.stop_threads(&request.tids, request.timeout);

        let was_stopped = events
            .iter()
            .any(|event| event.stop_cause() == Some(StopCause::JobControl));
        let threads = request
            .tids
            .iter()
            .filter(|tid| !late_tids.contains(tid))
            .filter_map(|tid| read_halted_thread(*tid))
            .collect();

        request.answer(threads, late_tids, was_stopped, || {
            for event in events {
                self.handle_event(event);
            }
        });
    }

    /// Ends the guard, and detaches from all threads but `caller` now. Returns false, and stays
    /// attached, if an observer needs the threads.
    #[cfg(exec)]
    pub(crate) fn detach_all_except(&mut self, caller: u32) -> bool {
        self.reasons.is_guarded = false;
        if !self.is_leaving() {
            return false;
        }

        self.editors.remove(&caller);
        for _ in 0..MAX_STOPS_BEFORE_DETACH {
            let mut other_tids = self.tids();
            other_tids.retain(|tid| *tid != caller);

            for event in self.stop_threads(&other_tids, THREAD_STOP_TIMEOUT).events {
                if let ThreadEvent::Stopped(stop) = &event
                    && stop.cause != StopCause::Syscall
                {
                    self.abandon_syscall(stop.tid);
                }
                // The session is leaving, so this detaches a thread that needs no more stops.
                self.handle_event(event);
            }
        }
        true
    }

    /// Ends the editing and the repetition of a stopped thread's system call, which would keep the
    /// thread traced.
    #[cfg(exec)]
    fn abandon_syscall(&mut self, tid: u32) {
        self.editors.remove(&tid);
        if let Some(call) = self.repeated_calls.remove(&tid) {
            call.end_as_interrupted(tid);
        }
    }

    /// Interrupts threads, and waits at most `timeout` until they have stopped.
    fn stop_threads(&mut self, tids: &[u32], timeout: Duration) -> StopOutcome {
        // Ask all threads to stop before waiting for any of them.
        let mut running_tids = Vec::new();
        for &tid in tids {
            let will_stop = self.attach_and_interrupt(tid);
            if will_stop {
                running_tids.push(tid);
            }
        }

        let deadline = Deadline::after(timeout);
        let mut events = Vec::new();
        loop {
            for tid in mem::take(&mut running_tids) {
                match self.poll_thread(tid) {
                    Some(event) => events.push(event),
                    None => running_tids.push(tid),
                }
            }
            if running_tids.is_empty() || deadline.remaining().is_zero() {
                return StopOutcome {
                    events,
                    late_tids: running_tids,
                };
            }

            // Busy-wait, because `waitpid` cannot wait for just this set of threads. Stopping takes
            // only microseconds.
            std::thread::yield_now();
        }
    }

    /// Returns false if the thread will not stop, because it is exiting or cannot be traced.
    fn attach_and_interrupt(&mut self, tid: u32) -> bool {
        self.attach(tid);

        let thread = self.threads.get(&tid);
        if thread.is_some_and(|thread| thread.has_exited) {
            return false;
        }
        ptrace::interrupt(tid)
    }
}

/// Returns `None` if the thread is not stopped by this tracer.
fn read_halted_thread(tid: u32) -> Option<HaltedThread> {
    Some(HaltedThread {
        tid,
        registers: registers::snapshot(tid).ok()?.for_unwinding(),
        state: ThreadState::of_stopped(tid)?,
    })
}
