//! The image of a disk: the file names and contents that survive a power loss. If it is uncertain
//! whether data was synced, the data is treated as synced, because a real disk may keep any
//! unsynced write.
//!
//! The image has two parts. `names` maps paths to inodes, and `contents` maps inodes to bytes. A
//! sync of a file updates both, and a sync of a directory only the names. Here a peer replaces the
//! file `vote`, which is inode 1:
//!
//! ```text
//! the peer                    names                 contents
//!                             vote -> 1             1: "a"
//! writes "b" to new           vote -> 1             1: "a"
//! fsync(new)                  vote -> 1, new -> 2   1: "a", 2: "b"
//! rename(new, vote)           vote -> 1, new -> 2   1: "a", 2: "b"
//! fsync(.)                    vote -> 2             2: "b"
//! ```
//!
//! Without the first sync, inode 2 would get a name but no content, so `vote` would be empty after
//! a power loss. There are two kinds of file whose content is durable without a sync:
//!
//! - A *write-through* file has synchronous writes, as with `O_SYNC`. The disk does not see these
//!   writes, so it copies the file when the peer's processes have ended.
//! - An *import* is a file or directory that the peer has moved or linked into its directory, and
//!   that was already durable outside.
//!
//! The child module `syncs` has the effects of the peer's syncs, and `downtime` what happens while
//! the peer is not running. This file has the ways to make such a change. Each change records what
//! it replaces, because the sync that has caused it may still fail (see `journal`).

mod downtime;
mod syncs;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io;
use std::mem;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::contents::{Contents, ContentsUsage, SyncedContent};
use super::journal::{Journal, Ticket, UndoRecord};
use super::live_tree::{ChangeStamp, with_path};
use super::names::DurableNames;
use super::outside::OutsideFiles;
use crate::os::{BirthId, Inode};

/// `names` and `contents` include the effects of the unfinished syncs in `journal`.
pub(super) struct Image {
    pub(super) names: DurableNames,
    pub(super) contents: Contents,
    pub(super) journal: Journal,
    /// What the change in progress has replaced.
    undo: UndoRecord,
    pub(super) outside: OutsideFiles,
    /// The usage of `contents` at the last search for deleted files.
    usage_at_last_search: ContentsUsage,
    /// The relative paths of the files that a report lists as unable to lose data, because they
    /// have, or may have had, synchronous writes.
    pub(super) exempt_paths: BTreeSet<PathBuf>,
    /// The write-through files. The set is cleared when the peer's processes end.
    write_through: HashSet<BirthId>,
    /// The files on which the peer has called `sync_file_range` since their last sync.
    pub(super) range_synced: HashSet<BirthId>,
    /// An inode that was created before this time counts as synced when it is moved into the
    /// directory.
    synced_before: SystemTime,
    /// The state of the directory when the last process ended. Any change between then and the next
    /// start was made by the test.
    stamps_at_exit: HashMap<BirthId, ChangeStamp>,
}

/// What becomes of the pages that a failed sync should have saved.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UnsavedPages {
    /// The next sync saves them.
    StayDirty,
    /// Later syncs skip them, unless the peer writes them again.
    Dropped,
}

/// The content that an undone sync would have saved of a file.
struct UnsavedContent {
    file: Inode,
    content: SyncedContent,
}

impl Image {
    /// Creates an image without files for the directory `path`. `is_incremental` is the option
    /// `incremental_syncs`.
    pub(super) fn empty(path: &Path, is_incremental: bool) -> io::Result<Self> {
        Ok(Self {
            names: DurableNames::new(open_root(path)?, is_incremental)?,
            contents: Contents::new(is_incremental),
            journal: Journal::default(),
            undo: UndoRecord::default(),
            outside: OutsideFiles::default(),
            usage_at_last_search: ContentsUsage::default(),
            exempt_paths: BTreeSet::new(),
            write_through: HashSet::new(),
            range_synced: HashSet::new(),
            synced_before: SystemTime::UNIX_EPOCH,
            stamps_at_exit: HashMap::new(),
        })
    }

    /// Makes the image empty again.
    pub(super) fn reset(&mut self) -> io::Result<()> {
        *self = Self::empty(&self.names.root_path, self.contents.is_incremental)?;
        Ok(())
    }

    /// Makes a change that becomes durable when the journal completes its ticket.
    pub(super) fn begin(
        &mut self,
        change: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> io::Result<Ticket> {
        let result = change(self);
        // Take the record even after an error, so that it does not become part of the next change.
        let undo = mem::take(&mut self.undo);
        result?;
        Ok(self.journal.begin(undo))
    }

    /// Makes a change that is durable at once.
    pub(super) fn commit(
        &mut self,
        change: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> io::Result<()> {
        let result = change(self);
        let undo = mem::take(&mut self.undo);
        self.journal.overtake(&undo);
        result
    }

    /// Makes a new write-through file durable. Then calls `hand_over`, even after an error, and
    /// returns its result. If that is false, the peer has not got the file, and the image forgets
    /// the file.
    pub(super) fn commit_creation(
        &mut self,
        file: &Inode,
        hand_over: impl FnOnce() -> bool,
    ) -> io::Result<bool> {
        let result = self.mark_write_through(file);
        let undo = mem::take(&mut self.undo);

        let is_handed_over = hand_over();
        if is_handed_over {
            self.journal.overtake(&undo);
        } else {
            self.write_through.remove(&file.birth_id);
            self.revert(undo);
        }

        result?;
        Ok(is_handed_over)
    }

    /// Undoes all unfinished syncs.
    pub(super) fn abort_syncs(&mut self, unsaved_pages: UnsavedPages) -> io::Result<()> {
        // If several syncs of one file fail, the newest one had the most to save.
        let mut newest_unsaved = HashMap::new();
        while let Some(undo) = self.journal.take_newest() {
            for unsaved in self.revert(undo) {
                newest_unsaved.entry(unsaved.file.id).or_insert(unsaved);
            }
        }

        if unsaved_pages == UnsavedPages::Dropped {
            for UnsavedContent { file, content } in newest_unsaved.values() {
                // The writes to a write-through file do not depend on a sync.
                if !self.write_through.contains(&file.birth_id) {
                    self.contents.drop_pages(file, content)?;
                }
            }
        }
        Ok(())
    }

    /// Undoes the newest change. Returns the contents that it had saved, newest first.
    fn revert(&mut self, undo: UndoRecord) -> Vec<UnsavedContent> {
        self.names.undo(undo.name_edits);
        if let Some(synced_before) = undo.synced_before {
            self.synced_before = synced_before;
        }

        let mut unsaved = Vec::new();
        for edit in undo.content_edits.into_iter().rev() {
            // The change may have removed the file's last name, and recorded it as an outside file.
            if self.names.contains(edit.file.id) {
                self.outside.forget(&edit.file);
            }

            let reversal = self.contents.set(&edit.file, edit.before);
            if let Some(content) = reversal.before {
                let file = reversal.file;
                unsaved.push(UnsavedContent { file, content });
            }
        }
        unsaved
    }

    /// Returns the files that are known to have synchronous writes, inside or outside the
    /// directory.
    pub(super) fn write_through_files(&self) -> HashSet<BirthId> {
        self.write_through
            .iter()
            .copied()
            .chain(self.outside.write_through_files())
            .collect()
    }

    /// Whether an inode without a durable name came from outside the directory, where its content
    /// was durable.
    pub(super) fn is_import(&mut self, inode: &Inode) -> io::Result<bool> {
        let metadata = inode.metadata()?;
        // Not all file systems record the time of creation.
        let created = metadata.created().or_else(|_| metadata.modified())?;

        // A file that an earlier process has left in the directory is also old, but may be
        // unsynced.
        let is_left_by_peer = self.stamps_at_exit.contains_key(&inode.birth_id);
        let is_old = created <= self.synced_before && !is_left_by_peer;
        if is_old || self.outside.is_synced(inode, created) {
            return Ok(true);
        }

        // Another process may have synced the file through a hard link outside.
        self.names.has_link_outside(inode)
    }
}

/// Opens the peer's directory. Fails unless `path` leads to a directory without a symbolic link.
fn open_root(path: &Path) -> io::Result<Inode> {
    match Inode::at(path)? {
        Some(root) if root.kind.is_dir() && root.path().is_ok_and(|real| real == path) => Ok(root),
        _ => {
            let error = io::Error::other("it is no longer a directory");
            Err(with_path(path)(error))
        }
    }
}
