//! What peers leave behind besides processes: System V segments and temporary directories.
//!
//! The origin removes both when their scope ends. The keeper removes the rest when the origin is
//! gone.
//!
//! The kernel records only the pid of a segment's creator, which proves nothing once that process
//! has been reaped. So the keeper looks for new segments before it signals or reaps a process, and
//! now and then in between.
//!
//! A segment is not removed in three cases: the back end is the portable one, the keeper and the
//! origin are killed together, or the child that created it exits within a second.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::time::Duration;

use crate::os::processes::{self, Seen};
use crate::os::segments::{self, Listed, Segment};
use crate::os::{self, directory, secure_dir};

/// How often an idle keeper looks for segments, because it does not see the end of a process that
/// its parent reaps.
pub(super) const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Leftovers {
    pub(super) directories: HashSet<PathBuf>,
    /// The kernel's table at the last look.
    table: String,
    /// Whether a descendant has created each segment. That is decided once, so a reused pid cannot
    /// change it.
    is_own: HashMap<Segment, bool>,
}

impl Leftovers {
    /// Returns the segments that descendants have created since the last call, each with the child
    /// of the keeper from which its creator descends.
    pub(super) fn new_segments(&mut self) -> Vec<(u32, Segment)> {
        let (table, mut new) = (os::segment_table(), Vec::new());
        // Without its heading, the table could not be read.
        if table != self.table && !table.is_empty() {
            let known = std::mem::take(&mut self.is_own);
            for row in segments::parse(&table) {
                // The search fails if an ancestor exits meanwhile, so it gets a second try.
                let claim = || child_above(&row).or_else(|| child_above(&row));
                let child = if known.contains_key(&row.segment) {
                    None
                } else {
                    claim()
                };
                new.extend(child.map(|child| (child, row.segment)));
                self.is_own.insert(
                    row.segment,
                    child.is_some() || known.get(&row.segment) == Some(&true),
                );
            }
            self.table = table;
        }
        new
    }

    /// Call it when no descendant is left.
    pub(super) fn remove(&self) {
        let own: Vec<_> = self
            .is_own
            .iter()
            .filter_map(|(segment, is_own)| is_own.then_some(*segment))
            .collect();
        segments::remove_unattached(&own);
        // The origin is gone, so an error cannot be reported.
        self.directories
            .iter()
            .filter(|path| secure_dir::is_own(path))
            .for_each(|path| drop(directory::remove(path)));
    }
}

/// Returns the child of this process that is the creator of a segment, or its ancestor.
fn child_above(row: &Listed) -> Option<u32> {
    let creator = row.segment.pid;
    let parent =
        |child: &Seen| Seen::read(child.parent).filter(|parent| parent.started <= child.started);
    let child = std::iter::successors(Seen::read(creator), parent)
        .find(|seen| seen.parent == std::process::id())?;
    row.is_of(creator, processes::start_time(creator))
        .then_some(child.pid)
}
