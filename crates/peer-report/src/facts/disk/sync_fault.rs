//! The faults that a disk can inject into a sync.

use std::time::Duration;

/// What happens to a sync that meets the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFault {
    /// The sync waits until the test releases it.
    Hold,
    /// The sync waits for this long.
    Delay(Duration),
    /// The sync returns an error.
    Fail,
    /// The sync returns an error, and marks the unsynced pages as clean.
    DropPages,
}
