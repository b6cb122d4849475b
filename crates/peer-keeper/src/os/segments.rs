//! System V shared memory segments. They outlive their processes, so a killed server leaves its
//! segments behind.
//!
//! POSIX cannot list them, so each kernel has its own submodule with the same functions.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
mod removal;
mod rows;

use std::time::Duration;

use peer_base::util::timeouts::{CONDITION_POLL_INTERVAL, Deadline};

use crate::os::processes::ProcessTableEntry;
#[cfg(target_os = "linux")]
pub(crate) use linux::SegmentTable;
#[cfg(target_os = "linux")]
use linux::semaphore_sets;
#[cfg(target_os = "macos")]
pub(crate) use macos::SegmentTable;
#[cfg(target_os = "macos")]
use macos::semaphore_sets;
pub use rows::{SegmentRow, SharedMemorySegment};

/// How long a removal waits for attached segments. A program that is reading the command line of a
/// process, such as `ps`, keeps the segments of that process attached, even after the process has
/// been reaped.
const DETACH_TIMEOUT: Duration = Duration::from_millis(500);

pub fn list() -> Vec<SegmentRow> {
    SegmentTable::read().unwrap_or_default().rows()
}

/// Removes those of `segments` that still exist, and that no process keeps attached. It may wait
/// briefly for a segment whose creator is gone.
///
/// Proof of ownership: the caller has seen the creator of each segment as a descendant of a peer,
/// and the segment still has the same id, size, creator and user.
pub fn remove_unattached(segments: &[SharedMemorySegment]) {
    if segments.is_empty() {
        return;
    }

    let is_creator_gone = |segment: &SharedMemorySegment| {
        ProcessTableEntry::read(segment.creator_pid).is_none_or(|creator| creator.has_ended())
    };
    let abandoned = Vec::from_iter(segments.iter().copied().filter(is_creator_gone));
    let table = wait_until_detached(&abandoned, Deadline::after(DETACH_TIMEOUT), list);
    let all_semaphore_sets = semaphore_sets();

    // Ignore errors: the object may just have been removed, or a set-user-ID program may have
    // created it.
    for row in removable_rows(&table, segments) {
        if is_creator_gone(&row.segment) && !has_stranger_had_pid(&row, &table, segments) {
            // PostgreSQL also leaves semaphores behind, which it has signed with the pid of the
            // segment's creator.
            for set in &all_semaphore_sets {
                let _ = removal::remove_if_signed(set, &row);
            }
        }
        let _ = removal::remove_segment(row.segment);
    }
}

/// Whether the pid of this segment's creator has also created a segment that is not among `own`. An
/// earlier or a later PostgreSQL with that pid signs its semaphores in the same way.
fn has_stranger_had_pid(
    row: &SegmentRow,
    table: &[SegmentRow],
    own: &[SharedMemorySegment],
) -> bool {
    table.iter().any(|other| {
        other.segment.creator_pid == row.segment.creator_pid && !own.contains(&other.segment)
    })
}

/// Returns the first table in which none of `segments` is attached, or else the table at the
/// deadline.
fn wait_until_detached(
    segments: &[SharedMemorySegment],
    deadline: Deadline,
    mut list: impl FnMut() -> Vec<SegmentRow>,
) -> Vec<SegmentRow> {
    loop {
        let is_last_try = deadline.remaining().is_zero();
        let table = list();
        let is_any_attached = table
            .iter()
            .any(|row| row.is_attached && segments.contains(&row.segment));
        if is_last_try || !is_any_attached {
            return table;
        }

        #[expect(
            clippy::disallowed_methods,
            reason = "the kernel has no event for the detaching of a segment"
        )]
        std::thread::sleep(CONDITION_POLL_INTERVAL);
    }
}

fn removable_rows(
    table: &[SegmentRow],
    segments: &[SharedMemorySegment],
) -> impl Iterator<Item = SegmentRow> {
    table
        .iter()
        .filter(|row| !row.is_attached && segments.contains(&row.segment))
        .copied()
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::time::SystemTime;

    use super::linux::parse;
    use super::*;

    const TABLE: &str =
        "key shmid perms size cpid lpid nattch uid gid cuid cgid atime dtime ctime rss swap
        -5 7 600 56 41 42 0 1 2 3 4 1001 1002 1000 4096 0
         0 8 600 56 41 42 1 1 2 3 4 1001 1002 1000 4096 0
         0 9 600 56 51 41 0 1 2 3 4 1001 1002 1000 4096 0";

    #[test]
    fn an_attached_segment_and_a_reused_id_stay() {
        let segments = [7, 8, 9].map(|id| SharedMemorySegment {
            id,
            size: 56,
            creator_pid: 41,
            creator_uid: 3,
        });
        assert_eq!(
            removable_rows(&parse(TABLE), &segments)
                .map(|row| row.segment)
                .collect::<Vec<_>>(),
            segments[..1]
        );
    }

    #[test]
    fn a_removal_waits_only_for_its_own_segments_and_until_its_deadline() {
        let removed = |id, limit, tables: &[&str]| {
            let segments = [SharedMemorySegment {
                id,
                size: 56,
                creator_pid: 41,
                creator_uid: 3,
            }];
            let mut tables = tables.iter();
            let next_table = || parse(tables.next().unwrap());
            let table = wait_until_detached(&segments, Deadline::after(limit), next_table);
            removable_rows(&table, &segments).count()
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
        let row = parse(TABLE)[0];
        let unix_time = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        assert!(
            row.was_created_by(41, unix_time(1000))
                && !row.was_created_by(41, unix_time(1002))
                && !row.was_created_by(42, unix_time(1000))
        );
    }
}
