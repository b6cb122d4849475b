//! Lists the System V objects of Linux from `/proc`.

use super::rows::{Listed, Segment, SemaphoreSet, time};
use crate::os::procfs;

/// A snapshot of all segments, which is cheap to compare with an earlier one.
#[derive(Default, PartialEq)]
pub(crate) struct Table(String);

impl Table {
    /// Returns `None` if the table cannot be read, as on a kernel without System V IPC.
    pub(crate) fn read() -> Option<Self> {
        procfs::shared_memory().ok().map(Self)
    }

    pub(crate) fn rows(&self) -> Vec<Listed> {
        parse(&self.0)
    }
}

pub(super) fn parse(table: &str) -> Vec<Listed> {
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
        let segment = Segment {
            id: id.parse().ok()?,
            size: size.parse().ok()?,
            pid: pid.parse().ok()?,
            uid: uid.parse().ok()?,
        };
        let changed = time(changed.parse().ok()?)?;
        Some(Listed {
            segment,
            is_attached: attached != "0",
            changed,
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
            uid: uid.parse().ok()?,
            changed: time(changed.parse().ok()?)?,
        })
    };
    let table = procfs::semaphores().unwrap_or_default();
    table.lines().skip(1).filter_map(row).collect()
}
