//! A point in the code of a thread, by which the origin learns in what order a test did two things.

use std::thread::{self, ThreadId};
use std::time::Instant;

#[derive(Clone, Copy)]
pub(crate) struct Moment {
    thread: ThreadId,
    at: Instant,
}

impl Moment {
    pub(crate) fn now() -> Self {
        Self {
            thread: thread::current().id(),
            at: Instant::now(),
        }
    }

    /// Whether one thread has passed this moment and then `other`. The moments of two threads have
    /// no order, because the scheduler decides it, and not the test.
    pub(crate) fn precedes(self, other: Self) -> bool {
        self.thread == other.thread && self.at < other.at
    }
}
