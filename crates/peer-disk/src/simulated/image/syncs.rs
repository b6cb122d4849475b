//! What each kind of sync makes durable.
//!
//! The methods record what they replace in `Image::undo`, so they run inside `Image::begin` or
//! `Image::commit`.

use std::collections::HashSet;
use std::io;
use std::mem;
use std::time::SystemTime;

use super::Image;
use crate::crash::FileContent;
use crate::os::{Inode, InodeId, timestamp_barrier};
use crate::simulated::live_tree;

/// These limit the memory used for files that were deleted, but whose deletion was not synced. If
/// such files exceed one of the limits, all directories are synced, as in a file system's journal
/// commit.
const MAX_DELETED_BYTES: u64 = 256 << 20;
const MAX_DELETED_FILES: usize = 1000;

/// A search for deleted files inspects every file, so it is not made at each sync. The next one
/// waits until the contents have grown or shrunk by a limit divided by this number. For an image
/// with more files than the limit, the number of its files takes the place of that limit.
const SEARCH_INTERVAL_DIVISOR: usize = 4;

/// How much a sync covers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SyncDepth {
    /// As `fsync`: the inode's path, and the content of a file or the entries of a directory.
    Inode,
    /// All names below a directory, but no content.
    AllNames,
    /// As `sync`: all names and contents below a directory.
    Everything,
}

impl Image {
    /// Syncs a file or a directory, as `fsync` does.
    pub(crate) fn sync(&mut self, inode: &Inode) -> io::Result<()> {
        // For a write-through file, sync only the name. Its content is copied once, when the
        // process ends.
        if self.write_through.contains(&inode.birth_id) && self.names.contains(inode.id) {
            let imported_directories = self.sync_name(inode)?;
            return self.sync_each(imported_directories, SyncDepth::Inode);
        }

        self.sync_each(vec![inode.clone()], SyncDepth::Inode)?;
        self.limit_deleted_files()
    }

    /// Syncs the memory-mapped file with this inode number, as `msync` does.
    pub(crate) fn sync_mapped(&mut self, inode_number: u64) -> io::Result<()> {
        match self.names.find_file(inode_number)? {
            Some(file) => self.sync(&file),
            None => {
                self.outside
                    .record_mapped_sync(inode_number, timestamp_barrier());
                Ok(())
            }
        }
    }

    /// Syncs all files, as the system call `sync` does. That includes the files outside the
    /// directory, which the peer may move in later.
    pub(crate) fn sync_all(&mut self) -> io::Result<()> {
        let began = SystemTime::now();
        self.sync_each(vec![self.names.root.clone()], SyncDepth::Everything)?;

        // A file that the peer creates after this sync must get a later timestamp than `began`.
        timestamp_barrier();

        // If this sync fails, the time from before the whole change is restored.
        let previous = mem::replace(&mut self.synced_before, began);
        self.undo.synced_before.get_or_insert(previous);
        Ok(())
    }

    pub(crate) fn sync_all_names(&mut self) -> io::Result<()> {
        self.sync_each(vec![self.names.root.clone()], SyncDepth::AllNames)
    }

    /// Records that a file has synchronous writes from now on, and makes its name durable.
    pub(crate) fn mark_write_through(&mut self, file: &Inode) -> io::Result<()> {
        let is_new = self.write_through.insert(file.birth_id);
        if !is_new {
            return Ok(());
        }

        // The file may owe its durable name to an unfinished sync, whose failure must not take that
        // name away again.
        if self.names.contains(file.id) {
            self.journal.complete_names();
        }

        // The next sync that saves this file also saves the pages that a failed sync has dropped.
        self.contents.save_whole_next_time(file.id);
        self.sync(file)
    }

    /// Removes from the sync in progress what was appended to a file after the file had this
    /// length.
    pub(crate) fn omit_appended(&mut self, id: InodeId, length: u64) {
        let edits = &self.undo.content_edits;
        let Some(edit) = edits.iter().find(|edit| edit.file.id == id) else {
            return;
        };

        // The test may have synced the file meanwhile, and those bytes must stay durable.
        let length = match &edit.before {
            Some(before) => length.max(before.content.length()),
            None => length,
        };

        if let Some(synced) = self.contents.last_sync(id)
            && synced.content.length() > length
        {
            let mut shortened = synced.clone();
            shortened.content.set_length(length);
            self.contents.set(&edit.file, Some(shortened));
        }
    }

    /// Syncs the inodes, and the directories that become durable with them.
    pub(super) fn sync_each(&mut self, inodes: Vec<Inode>, depth: SyncDepth) -> io::Result<()> {
        let mut remaining = inodes;
        let mut visited = HashSet::new();

        while let Some(inode) = remaining.pop() {
            if !visited.insert(inode.id) {
                continue;
            }

            let imported_directories = self.sync_name(&inode)?;
            remaining.extend(imported_directories);

            let inode = self.names.shared_handle(inode.id).unwrap_or(inode);
            if !self.names.contains(inode.id) {
                self.sync_outside(&inode)?;
            } else if inode.kind.is_file() && depth != SyncDepth::AllNames {
                let edit = self.contents.sync(&inode)?;
                self.undo.content_edits.push(edit);
                self.range_synced.remove(&inode.birth_id);
            } else if depth != SyncDepth::Inode {
                for (_, child) in self.names.children(inode.id) {
                    remaining.push(child.clone());
                }
            }
        }
        Ok(())
    }

    /// Records the sync of an inode that has no name in the directory, but may get one later.
    fn sync_outside(&mut self, inode: &Inode) -> io::Result<()> {
        self.outside.record_sync(inode, &self.names.root_path)?;

        // A copy lets a power loss undo the later writes, which a write-through file cannot lose.
        if inode.kind.is_file() && !self.write_through.contains(&inode.birth_id) {
            let edit = self.outside.copy_synced_file(inode, &mut self.contents);
            if let Some(edit) = edit {
                self.undo.content_edits.push(edit);
            }
        }
        Ok(())
    }

    /// Makes the inode's name durable, and the entries of a directory. Returns the directories that
    /// were moved in from outside. Their entries count as durable, so the caller must sync them.
    fn sync_name(&mut self, inode: &Inode) -> io::Result<Vec<Inode>> {
        let changes = self.names.sync(inode)?;
        self.undo.name_edits.extend(changes.edits);

        for removed in changes.removed {
            self.remove_content(&removed)?;
        }

        let mut imported_directories = Vec::new();
        for added in changes.added {
            let is_import = self.is_import(&added)?;
            if added.kind.is_file() {
                self.outside.forget(&added);
                if is_import {
                    // This content was durable before the sync, so a failure of the sync does not
                    // undo it, and the edit is not recorded.
                    self.contents.sync(&added)?;
                }
            } else if is_import {
                imported_directories.push(added);
            }
        }
        Ok(imported_directories)
    }

    /// Removes the content of an inode that has lost its last durable name.
    fn remove_content(&mut self, inode: &Inode) -> io::Result<()> {
        if live_tree::link_count(inode)? > 0 {
            // The inode was moved out of the directory. If it comes back, it is an import.
            self.outside.mark_synced(inode);
        } else {
            let was_write_through = self.write_through.remove(&inode.birth_id);
            if was_write_through {
                // If this sync fails, the file comes back with all that was written to it.
                self.contents.sync(inode)?;
            }
        }

        let edit = self.contents.remove(inode);
        self.undo.content_edits.push(edit);
        Ok(())
    }

    /// Searches for deleted files now and then. If they exceed `MAX_DELETED_BYTES` or
    /// `MAX_DELETED_FILES`, makes their deletion durable, which frees their contents.
    fn limit_deleted_files(&mut self) -> io::Result<()> {
        if !self.is_search_for_deleted_due() {
            return Ok(());
        }

        self.contents.prune_never_synced(|inode| !is_deleted(inode));

        let deleted_sizes: Vec<u64> = self
            .names
            .inodes()
            .filter(|inode| is_deleted(inode))
            .filter_map(|inode| self.contents.synced(inode.id))
            .map(FileContent::memory_size)
            .collect();
        let deleted_bytes: u64 = deleted_sizes.iter().sum();

        if deleted_sizes.len() > MAX_DELETED_FILES || deleted_bytes > MAX_DELETED_BYTES {
            let directories = self
                .names
                .inodes()
                .filter(|inode| inode.kind.is_dir())
                .cloned()
                .collect();
            self.sync_each(directories, SyncDepth::Inode)?;
        }

        self.usage_at_last_search = self.contents.usage();
        Ok(())
    }

    fn is_search_for_deleted_due(&self) -> bool {
        let before = self.usage_at_last_search;
        let now = self.contents.usage();

        let byte_interval = MAX_DELETED_BYTES / SEARCH_INTERVAL_DIVISOR as u64;
        let file_interval = MAX_DELETED_FILES.max(before.files) / SEARCH_INTERVAL_DIVISOR;
        now.bytes.abs_diff(before.bytes) >= byte_interval
            || now.files.abs_diff(before.files) >= file_interval
    }
}

fn is_deleted(inode: &Inode) -> bool {
    matches!(live_tree::link_count(inode), Ok(0))
}
