//! Lists the System V objects of Linux from `/proc`.

use super::rows::{SegmentRow, SemaphoreSet, SharedMemorySegment, from_unix_seconds};
use crate::os::procfs;

/// A snapshot of all segments, which is cheap to compare with an earlier one.
#[derive(Default, PartialEq)]
pub(crate) struct SegmentTable(String);

impl SegmentTable {
    /// Returns `None` if the table cannot be read, as on a kernel without System V IPC.
    pub(crate) fn read() -> Option<Self> {
        procfs::shared_memory().ok().map(Self)
    }

    pub(crate) fn rows(&self) -> Vec<SegmentRow> {
        parse(&self.0)
    }
}

pub(super) fn parse(table: &str) -> Vec<SegmentRow> {
    let row = |line: &str| {
        let words: Vec<_> = line.split_ascii_whitespace().collect();
        let [
            _,
            id,
            _,
            size,
            pid,
            _,
            attached,
            _,
            _,
            uid,
            _,
            _,
            _,
            changed,
            ..,
        ] = words[..]
        else {
            return None;
        };
        let segment = SharedMemorySegment {
            id: id.parse().ok()?,
            size: size.parse().ok()?,
            creator_pid: pid.parse().ok()?,
            creator_uid: uid.parse().ok()?,
        };
        let changed = from_unix_seconds(changed.parse().ok()?)?;
        Some(SegmentRow {
            segment,
            is_attached: attached != "0",
            changed_at: changed,
        })
    };
    table.lines().skip(1).filter_map(row).collect()
}

pub(super) fn semaphore_sets() -> Vec<SemaphoreSet> {
    let row = |line: &str| {
        let words: Vec<_> = line.split_ascii_whitespace().collect();
        let [_, id, _, count, _, _, uid, _, _, changed, ..] = words[..] else {
            return None;
        };
        Some(SemaphoreSet {
            id: id.parse().ok()?,
            count: count.parse().ok()?,
            creator_uid: uid.parse().ok()?,
            changed_at: from_unix_seconds(changed.parse().ok()?)?,
        })
    };
    let table = procfs::semaphores().unwrap_or_default();
    table.lines().skip(1).filter_map(row).collect()
}
