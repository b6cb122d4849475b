//! Estimates when a thread began to block in its current system call, which the kernel does not report.

use std::time::Instant;

use crate::os::thread::ThreadStatus;

/// The last wait in which a thread was observed: the thread's count of voluntary context switches, and the time when
/// that count was first seen.
#[derive(Default)]
pub(super) struct Sleep(Option<(u64, Instant)>);

impl Sleep {
    /// Samples the thread's state. More frequent calls make [`began`](Self::began) more accurate.
    pub(super) fn observe(&mut self, tid: u32) {
        let waits = ThreadStatus::read(tid).filter(ThreadStatus::is_asleep).and_then(|status| status.waits());
        if waits != self.0.map(|(known, _)| known) {
            self.0 = waits.map(|waits| (waits, Instant::now()));
        }
    }

    /// Returns a time at which the thread was already in the wait that has just been interrupted. The thread must have
    /// just stopped for its tracer.
    pub(super) fn began(&self, tid: u32) -> Option<Instant> {
        // The ptrace stop itself adds one voluntary context switch.
        self.0
            .filter(|(waits, _)| ThreadStatus::read(tid).and_then(|status| status.waits()) == Some(waits + 1))
            .map(|(_, at)| at)
    }
}
