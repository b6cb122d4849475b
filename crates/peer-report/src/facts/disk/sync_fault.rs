//! The faults that a disk can inject into a sync.

use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFault {
    Hold,
    Delay(Duration),
    Fail,
    /// Fails, and marks the unsynced pages as clean.
    DropPages,
}
