//! What peers leave behind besides processes: System V segments and temporary directories.
//!
//! The origin removes both when their scope ends. The keeper removes the rest when the origin is
//! gone.
//!
//! The kernel records only the pid of a segment's creator, which proves nothing once that process
//! has been reaped. So the keeper looks for new segments before it signals or reaps a process, and
//! now and then in between.
//!
//! A segment is not removed in two cases: the keeper and the origin are killed together, or the
//! child that created it exits within a second.
//!
//! A *tag* is the inherited number that tells from which peer a process descends.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::time::Duration;

use crate::os::processes::{self, ProcessTableEntry};
use crate::os::segments::{self, SegmentRow, SegmentTable, SharedMemorySegment};
use crate::os::{OrphanTracker, directory, secure_dir};

/// How often an idle keeper looks for segments and descendants, because it does not see the end of
/// a process that its parent reaps.
pub(super) const IDLE_SCAN_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct LeftoverResources {
    pub(super) directories: HashSet<PathBuf>,
    /// The kernel's table at the last look.
    table: SegmentTable,
    /// Whether a descendant has created each segment. That is decided once, so a reused pid cannot
    /// change it.
    is_from_descendant: HashMap<SharedMemorySegment, bool>,
}

impl LeftoverResources {
    /// Returns the segments that descendants have created since the last call, each with a process
    /// whose tag the keeper knows: the creator, or one of its ancestors.
    pub(super) fn new_segments(
        &mut self,
        tracker: &mut OrphanTracker,
    ) -> Vec<(u32, SharedMemorySegment)> {
        let Some(table) = SegmentTable::read() else {
            return Vec::new();
        };
        if table == self.table {
            return Vec::new();
        }

        // Build the map anew, so that it forgets the segments that no longer exist.
        let earlier_decisions = std::mem::take(&mut self.is_from_descendant);
        let mut new_segments = Vec::new();
        for row in table.rows() {
            if let Some(&is_from_descendant) = earlier_decisions.get(&row.segment) {
                self.is_from_descendant
                    .insert(row.segment, is_from_descendant);
                continue;
            }

            let owner_pid = find_tagged_owner(&row, tracker);
            self.is_from_descendant
                .insert(row.segment, owner_pid.is_some());
            if let Some(owner_pid) = owner_pid {
                new_segments.push((owner_pid, row.segment));
            }
        }

        self.table = table;
        new_segments
    }

    /// Removes the segments and the directories. Call it when no descendant is left.
    ///
    /// Proof of ownership: the keeper has seen the creator of each segment among its descendants.
    /// The origin has chosen the name of each directory at random, and the directory belongs to
    /// this user and is no link. One that the origin has protected may have the only copy of a file.
    pub(super) fn remove(&self) {
        let own_segments: Vec<_> = self
            .is_from_descendant
            .iter()
            .filter_map(|(segment, is_from_descendant)| is_from_descendant.then_some(*segment))
            .collect();
        segments::remove_unattached(&own_segments);

        for path in &self.directories {
            // The origin names a directory before it creates it, so the path may be missing or
            // belong to another user.
            if secure_dir::is_own(path) && !directory::is_protected(path) {
                // The origin is gone, so an error cannot be reported.
                let _ = directory::remove(path);
            }
        }
    }
}

/// If a descendant has created the segment, returns a process that has the creator's tag.
fn find_tagged_owner(row: &SegmentRow, tracker: &mut OrphanTracker) -> Option<u32> {
    let creator = row.segment.creator_pid;
    // The search fails if an ancestor exits meanwhile, so it gets a second try.
    let ancestor = ancestor_among_children(creator).or_else(|| ancestor_among_children(creator));
    let owner = match ancestor {
        Some(ancestor) => ancestor,
        // With the portable back end, an orphan is no longer below the keeper.
        None if tracker.is_escaped_descendant(creator) => creator,
        None => return None,
    };

    // The process that has the creator's pid may be a later one.
    let is_creator = row.was_created_by(creator, processes::start_time(creator));
    is_creator.then_some(owner)
}

/// Walks from the process `pid` up through its parents, until it reaches a child of the keeper.
/// Returns `None` if the process is not below the keeper.
fn ancestor_among_children(pid: u32) -> Option<u32> {
    let read_parent = |child: &ProcessTableEntry| {
        // A process that is younger than the child has only reused the parent's pid.
        ProcessTableEntry::read(child.parent).filter(|parent| parent.start_time <= child.start_time)
    };
    std::iter::successors(ProcessTableEntry::read(pid), read_parent)
        .find(|process| process.parent == std::process::id())
        .map(|child| child.pid)
}

#[cfg(test)]
mod tests {
    use peer_base::text::unique_name::random_name;

    use super::*;

    #[test]
    fn a_protected_directory_stays() {
        let mut leftovers = LeftoverResources::default();
        let mut register = || {
            let path = std::env::temp_dir().join(random_name("peer-leftover"));
            secure_dir::create(&path).unwrap();
            leftovers.directories.insert(path.clone());
            path
        };
        let ordinary = register();
        let protected = register();
        directory::protect(&protected).unwrap();

        leftovers.remove();
        assert!(!ordinary.exists());
        assert!(protected.exists());
        std::fs::remove_dir(protected).unwrap();
    }
}
