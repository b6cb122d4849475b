//! Estimates when a thread began to block in its current system call. The kernel does not report
//! that time.

use std::time::Instant;

use peer_base::os::procfs::RunState;

use crate::os::thread::ThreadStatus;

/// The most recent observation of a blocked thread: its count of voluntary context switches, and
/// the time when that count was first seen.
#[derive(Default)]
pub(super) struct Sleep(Option<(u64, Instant)>);

impl Sleep {
    /// Samples the thread's state. More frequent calls make [`began`](Self::began) more accurate.
    pub(super) fn observe(&mut self, tid: u32) {
        let status =
            ThreadStatus::read(tid).filter(|status| status.state() == Some(RunState::Sleeping));
        let waits = status.and_then(|status| status.waits());
        if waits != self.0.map(|(known, _)| known) {
            self.0 = waits.map(|waits| (waits, Instant::now()));
        }
    }

    /// Returns the earliest time at which the thread was seen blocked in the interrupted system
    /// call. Call this only directly after a ptrace stop of the thread.
    pub(super) fn began(&self, tid: u32) -> Option<Instant> {
        // The ptrace stop itself adds one voluntary context switch.
        self.0
            .filter(|(waits, _)| {
                ThreadStatus::read(tid).and_then(|status| status.waits()) == Some(waits + 1)
            })
            .map(|(_, at)| at)
    }
}
