//! Stops all threads of a dying process from within one of its stops.

use std::mem;
use std::time::Duration;

use peer_base::util::timeouts::{Deadline, STOP_POLL_INTERVAL};

use crate::os::procfs::ProcDir;
use crate::os::ptrace::{self, FollowMode};
use crate::os::thread::is_alive;
use crate::os::thread_state::ThreadState;

/// Stops the threads of `pid`, and returns the registers of those that stop within `timeout`.
///
/// Only an observer may call this, because it runs on the tracing thread. It does not collect the
/// stops. So the threads stay stopped until the observer returns, and the session then handles their
/// stops as usual.
pub(crate) fn freeze(pid: u32, timeout: Duration) -> Vec<ThreadState> {
    let mut running = Vec::new();
    for tid in ProcDir::for_pid(pid).threads() {
        // This fails for a thread that is traced already.
        ptrace::seize(tid, FollowMode::Nothing);
        let will_stop = ptrace::interrupt(tid);
        if will_stop {
            running.push(tid);
        }
    }

    let deadline = Deadline::after(timeout);
    let mut stopped = Vec::new();
    loop {
        for tid in mem::take(&mut running) {
            match ThreadState::of_stopped(tid) {
                Some(thread) => stopped.push(thread),
                None if is_alive(tid) => running.push(tid),
                None => {}
            }
        }
        if running.is_empty() || deadline.remaining().is_zero() {
            return stopped;
        }

        // Poll, because `waitpid` would take the stops away from the session.
        std::thread::park_timeout(STOP_POLL_INTERVAL);
    }
}
