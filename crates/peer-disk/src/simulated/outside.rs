//! What is known about files outside the peer's directory, which the peer may later move or link
//! into it.
//!
//! ```text
//! the peer writes "a" to /tmp/new, and syncs it      the disk copies "a"
//! it appends "b"
//! it renames /tmp/new to data, and syncs .           data has a durable name, and the content "a"
//! ```
//!
//! Where the disk cannot keep such a copy, all bytes of the file count as synced when it arrives.

use std::collections::{HashMap, HashSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::contents::{ContentEdit, Contents};
use crate::crash::FileContent;
use crate::os::{BirthId, Inode};

/// The limits for the copies of files that were synced while they had no name in the directory.
const MAX_COPIED_FILES: usize = 64;
const MAX_COPIED_BYTES: u64 = 64 << 20;

#[derive(Default)]
pub(super) struct OutsideFiles {
    /// How many times each path was created with `O_SYNC`. The inodes of these files are unknown.
    write_through_creations: HashMap<PathBuf, u32>,
    /// The inodes that were synced and of which there is no copy. All of their content counts as
    /// synced when they get a name in the directory.
    synced: HashSet<BirthId>,
    /// The files that were synced and copied, oldest first. The copies are in `Contents`.
    copied: VecDeque<Inode>,
    /// When each memory-mapped file was last synced. The key is the inode number, because nothing
    /// else is known about such a file. If a file with that number was created after the sync, it
    /// is a different file that has reused the number.
    mapped_sync_times: HashMap<u64, SystemTime>,
}

impl OutsideFiles {
    /// Records a sync of an inode that has no name below `root`. The inode's ancestors count as
    /// synced too, because any of them may later be moved into the directory.
    pub(super) fn record_sync(&mut self, inode: &Inode, root: &Path) -> io::Result<()> {
        let path = inode.path()?;
        let outside_ancestors = path
            .ancestors()
            .skip(1)
            .take_while(|directory| !directory.starts_with(root));
        for directory in outside_ancestors {
            if let Ok(metadata) = directory.metadata() {
                self.synced.insert(BirthId::new(&metadata));
            }
        }

        self.mark_synced(inode);
        Ok(())
    }

    /// Records an `msync` of a file that has no name in the directory.
    pub(super) fn record_mapped_sync(&mut self, inode_number: u64, time: SystemTime) {
        self.mapped_sync_times.insert(inode_number, time);
    }

    /// Makes all of an inode count as synced when it gets a name in the directory.
    pub(super) fn mark_synced(&mut self, inode: &Inode) {
        self.synced.insert(inode.birth_id);
    }

    /// Copies a file that was just synced, so that its later writes can be lost. Returns `None` if
    /// that is impossible.
    pub(super) fn copy_synced_file(
        &mut self,
        file: &Inode,
        contents: &mut Contents,
    ) -> Option<ContentEdit> {
        // After a creation with `O_SYNC`, this may be that file, whose writes cannot be lost.
        if self.has_write_through_creations() || file.metadata().ok()?.len() > MAX_COPIED_BYTES {
            return None;
        }

        let edit = contents.sync(file).ok()?;
        self.forget(file);
        self.copied.push_back(file.clone());

        while self.has_too_many_copies(contents) {
            let oldest = self.copied.pop_front()?;
            contents.remove(&oldest);
            self.mark_synced(&oldest);
        }
        Some(edit)
    }

    fn has_too_many_copies(&self, contents: &Contents) -> bool {
        let bytes: u64 = self
            .copied
            .iter()
            .filter_map(|file| contents.synced(file.id))
            .map(FileContent::memory_size)
            .sum();
        self.copied.len() > MAX_COPIED_FILES || bytes > MAX_COPIED_BYTES
    }

    /// Whether all of an inode counts as synced. `created` is the time of its creation.
    pub(super) fn is_synced(&self, inode: &Inode, created: SystemTime) -> bool {
        let mapped_sync_time = self.mapped_sync_times.get(&inode.id.number);
        self.synced.contains(&inode.birth_id)
            || mapped_sync_time.is_some_and(|synced| created <= *synced)
    }

    /// Forgets the syncs of a file. A copy of the file stays in `Contents`.
    pub(super) fn forget(&mut self, file: &Inode) {
        self.synced.remove(&file.birth_id);
        self.mapped_sync_times.remove(&file.id.number);
        self.copied.retain(|copied| copied.id != file.id);
    }

    /// Records that the peer creates a file at `path` with `O_SYNC`.
    pub(super) fn record_write_through_creation(&mut self, path: PathBuf) {
        *self.write_through_creations.entry(path).or_default() += 1;
    }

    pub(super) fn has_write_through_creations(&self) -> bool {
        !self.write_through_creations.is_empty()
    }

    pub(super) fn forget_write_through_creations(&mut self) {
        self.write_through_creations.clear();
    }

    /// Returns the files at the paths that were created with `O_SYNC`.
    pub(super) fn write_through_files(&self) -> impl Iterator<Item = BirthId> {
        self.write_through_creations
            .keys()
            .filter_map(|path| path.metadata().ok())
            .map(|metadata| BirthId::new(&metadata))
    }

    /// Whether a file that was created with `O_SYNC` may have been moved into the directory. Any
    /// never-synced file there could then be that file. A move is ruled out only if each path was
    /// created once and still holds a file.
    pub(super) fn may_have_moved_write_through(&self) -> bool {
        self.write_through_creations
            .iter()
            .any(|(path, &times)| times != 1 || !path.is_file())
    }
}
