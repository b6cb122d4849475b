//! The rows of the kernel's tables of System V objects.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// The kernel records whole seconds, and reads them from a clock that lags slightly.
const RESOLUTION: Duration = Duration::from_secs(2);

/// The attributes of a segment that never change. They tell it from a later segment with the same
/// id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Segment {
    pub(super) id: i32,
    pub(super) size: u64,
    /// The process that created the segment. It may be gone, and another process may have its pid.
    pub pid: u32,
    pub(super) uid: u32,
}

/// A row of the kernel's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    pub segment: Segment,
    pub(super) is_attached: bool,
    /// When the segment was created, or its permissions were changed.
    pub(super) changed: SystemTime,
}

impl Listed {
    /// Whether the segment was created by the process that has had the pid `pid` since `started`.
    pub fn is_of(&self, pid: u32, started: SystemTime) -> bool {
        self.segment.pid == pid && started < self.changed + RESOLUTION
    }
}

pub(super) struct SemaphoreSet {
    pub(super) id: i32,
    /// The number of its semaphores.
    pub(super) count: i32,
    /// The user who has created the set.
    pub(super) uid: u32,
    /// When the set was created, or `semctl` has changed it.
    pub(super) changed: SystemTime,
}

/// Converts a time of the kernel's tables.
pub(super) fn time(seconds: i64) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds.try_into().ok()?))
}
