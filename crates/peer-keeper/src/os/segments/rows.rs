//! The rows of the kernel's tables of System V objects.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// The kernel records whole seconds, and reads them from a clock that lags slightly.
const TIMESTAMP_TOLERANCE: Duration = Duration::from_secs(2);

/// The attributes of a segment that never change. They tell it from a later segment with the same
/// id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SharedMemorySegment {
    pub(super) id: i32,
    pub(super) size: u64,
    /// The process that created the segment. It may be gone, and another process may have its pid.
    pub creator_pid: u32,
    pub(super) creator_uid: u32,
}

/// A row of the kernel's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentRow {
    pub segment: SharedMemorySegment,
    pub(super) is_attached: bool,
    /// When the segment was created, or its permissions were changed.
    pub(super) changed_at: SystemTime,
}

impl SegmentRow {
    /// Whether the segment was created by the process that has had the pid `pid` since `started`. A
    /// segment from before that time belongs to an earlier process with the same pid.
    pub fn was_created_by(&self, pid: u32, started: SystemTime) -> bool {
        self.segment.creator_pid == pid && started < self.changed_at + TIMESTAMP_TOLERANCE
    }
}

pub(super) struct SemaphoreSet {
    pub(super) id: i32,
    /// The number of its semaphores.
    pub(super) count: i32,
    /// The user who has created the set.
    pub(super) creator_uid: u32,
    /// When the set was created, or `semctl` has changed it.
    pub(super) changed_at: SystemTime,
}

/// Converts a time of the kernel's tables.
pub(super) fn from_unix_seconds(seconds: i64) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds.try_into().ok()?))
}
