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

/// Parses `/proc/sysvipc/shm`, whose first line names the columns.
pub(super) fn parse(table: &str) -> Vec<SegmentRow> {
    table.lines().skip(1).filter_map(parse_segment).collect()
}

fn parse_segment(line: &str) -> Option<SegmentRow> {
    let columns: Vec<_> = line.split_ascii_whitespace().collect();
    let [
        _key,
        id,
        _perms,
        size,
        cpid,
        _lpid,
        nattch,
        _uid,
        _gid,
        cuid,
        _cgid,
        _atime,
        _dtime,
        ctime,
        ..,
    ] = columns[..]
    else {
        return None;
    };

    let segment = SharedMemorySegment {
        id: id.parse().ok()?,
        size: size.parse().ok()?,
        creator_pid: cpid.parse().ok()?,
        creator_uid: cuid.parse().ok()?,
    };
    Some(SegmentRow {
        segment,
        is_attached: nattch != "0",
        changed_at: from_unix_seconds(ctime.parse().ok()?)?,
    })
}

/// Reads `/proc/sysvipc/sem`, whose first line names the columns.
pub(super) fn semaphore_sets() -> Vec<SemaphoreSet> {
    let table = procfs::semaphores().unwrap_or_default();
    table
        .lines()
        .skip(1)
        .filter_map(parse_semaphore_set)
        .collect()
}

fn parse_semaphore_set(line: &str) -> Option<SemaphoreSet> {
    let columns: Vec<_> = line.split_ascii_whitespace().collect();
    let [
        _key,
        id,
        _perms,
        count,
        _uid,
        _gid,
        cuid,
        _cgid,
        _otime,
        ctime,
        ..,
    ] = columns[..]
    else {
        return None;
    };

    Some(SemaphoreSet {
        id: id.parse().ok()?,
        count: count.parse().ok()?,
        creator_uid: cuid.parse().ok()?,
        changed_at: from_unix_seconds(ctime.parse().ok()?)?,
    })
}
