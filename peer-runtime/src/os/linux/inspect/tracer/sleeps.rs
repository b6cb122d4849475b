//! Finds out since when a thread has been waiting in its system call. The kernel does not tell that.

use std::time::Instant;

use crate::os::linux::inspect::thread::ThreadStatus;

/// The wait in which a thread was last seen: its number among the waits of that thread, and when it was first seen.
#[derive(Default)]
pub(super) struct Sleep(Option<(u64, Instant)>);

impl Sleep {
    /// Looks at the thread. The more often this is called, the more exact is [`began`](Self::began).
    pub(super) fn observe(&mut self, tid: u32) {
        let waits = ThreadStatus::read(tid).filter(ThreadStatus::is_asleep).and_then(|status| status.waits());
        if waits != self.0.map(|(known, _)| known) {
            self.0 = waits.map(|waits| (waits, Instant::now()));
        }
    }

    /// For a thread that has just stopped for its tracer: a time at which it already was in the wait before that stop.
    pub(super) fn began(&self, tid: u32) -> Option<Instant> {
        // The stop counts as a wait, too.
        self.0
            .filter(|(waits, _)| ThreadStatus::read(tid).and_then(|status| status.waits()) == Some(waits + 1))
            .map(|(_, at)| at)
    }
}
