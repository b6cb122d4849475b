//! System V shared memory segments. They outlive their processes, so a killed server leaves its
//! segments behind.

use std::time::{Duration, SystemTime};

use peer_base::util::timeouts::{Deadline, LOOK_AGAIN};
use serde::{Deserialize, Serialize};

use crate::os;
use crate::os::processes::Seen;

/// The kernel records whole seconds, and reads them from a clock that lags slightly.
const RESOLUTION: Duration = Duration::from_secs(2);

/// How long a removal waits for attached segments. A program that is reading the command line of a
/// process, such as `ps`, keeps the segments of that process attached, even after the process has
/// been reaped.
const DETACHED: Duration = Duration::from_millis(500);

/// The attributes of a segment that never change. They tell it from a later segment with the same
/// id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Segment {
    id: i32,
    size: u64,
    /// The process that created the segment. It may be gone, and another process may have its pid.
    pub pid: u32,
    uid: u32,
}

/// A row of the kernel's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    pub segment: Segment,
    is_attached: bool,
    /// When the segment was created, or its permissions were changed.
    changed: SystemTime,
}

impl Listed {
    /// Whether the segment was created by the process that has had the pid `pid` since `started`.
    pub fn is_of(&self, pid: u32, started: SystemTime) -> bool {
        self.segment.pid == pid && started < self.changed + RESOLUTION
    }
}

pub fn list() -> Vec<Listed> {
    parse(&os::segment_table())
}

pub(crate) fn parse(table: &str) -> Vec<Listed> {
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
        let changed =
            SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(changed.parse().ok()?))?;
        Some(Listed {
            segment,
            is_attached: attached != "0",
            changed,
        })
    };
    table.lines().skip(1).filter_map(row).collect()
}

/// Removes those of `segments` that still exist, and that no process keeps attached. It may wait
/// briefly for a segment whose creator is gone.
pub fn remove_unattached(segments: &[Segment]) {
    if !segments.is_empty() {
        let abandoned = Vec::from_iter(
            segments
                .iter()
                .copied()
                .filter(|segment| Seen::read(segment.pid).is_none()),
        );
        let table = when_detached(&abandoned, Deadline::after(DETACHED), list);
        // Ignore errors: the segment may just have been removed, or a set-user-ID program may have
        // created it.
        removable(&table, segments)
            .for_each(|segment| drop(os::remove_segment(segment.id, segment.uid)));
    }
}

/// Returns the first table in which none of `own` is attached, or else the table at the deadline.
fn when_detached(
    own: &[Segment],
    deadline: Deadline,
    mut list: impl FnMut() -> Vec<Listed>,
) -> Vec<Listed> {
    loop {
        let (is_last, table) = (deadline.left().is_zero(), list());
        if is_last
            || !table
                .iter()
                .any(|row| row.is_attached && own.contains(&row.segment))
        {
            return table;
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "the kernel has no event for the detaching of a segment"
        )]
        std::thread::sleep(LOOK_AGAIN);
    }
}

fn removable(table: &[Listed], own: &[Segment]) -> impl Iterator<Item = Segment> {
    table
        .iter()
        .filter(|row| !row.is_attached && own.contains(&row.segment))
        .map(|row| row.segment)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str =
        "key shmid perms size cpid lpid nattch uid gid cuid cgid atime dtime ctime rss swap
        -5 7 600 56 41 42 0 1 2 3 4 1001 1002 1000 4096 0
         0 8 600 56 41 42 1 1 2 3 4 1001 1002 1000 4096 0
         0 9 600 56 51 41 0 1 2 3 4 1001 1002 1000 4096 0";

    #[test]
    fn an_attached_segment_and_a_reused_id_stay() {
        let own = [7, 8, 9].map(|id| Segment {
            id,
            size: 56,
            pid: 41,
            uid: 3,
        });
        assert_eq!(removable(&parse(TABLE), &own).collect::<Vec<_>>(), own[..1]);
    }

    #[test]
    fn a_removal_waits_only_for_its_own_segments_and_until_its_deadline() {
        let removed = |id, limit, tables: &[&str]| {
            let (own, mut tables) = (
                [Segment {
                    id,
                    size: 56,
                    pid: 41,
                    uid: 3,
                }],
                tables.iter(),
            );
            removable(
                &when_detached(&own, Deadline::after(limit), || {
                    parse(tables.next().unwrap())
                }),
                &own,
            )
            .count()
        };
        assert_eq!(
            removed(
                8,
                Duration::MAX,
                &[TABLE, TABLE, &TABLE.replace("42 1", "99 0")]
            ),
            1
        );
        assert_eq!(removed(8, Duration::ZERO, &[TABLE]), 0);
        assert_eq!(removed(7, Duration::MAX, &[TABLE]), 1);
    }

    #[test]
    fn a_later_process_with_the_same_pid_is_not_the_creator() {
        let (row, at) = (parse(TABLE)[0], |seconds| {
            SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
        });
        assert!(row.is_of(41, at(1000)) && !row.is_of(41, at(1002)) && !row.is_of(42, at(1000)));
    }
}
