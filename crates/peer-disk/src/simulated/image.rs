//! The image of a disk: the file names and contents that survive a power loss. If it is uncertain
//! whether data was synced, the data is treated as synced, because a real disk may keep any
//! unsynced write.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::contents::{Contents, Synced};
use super::journal::{Journal, Ticket, Undo};
use super::live::{self, about};
use super::names::{Changes, Names};
use super::outside::Outside;
use crate::crash::Content;
use crate::os::{Birth, Inode, InodeId, timestamp_barrier};

/// Limits the memory used for files that were deleted, but whose deletion was not synced. If these
/// files exceed `DELETED_BYTES` in size or `DELETED_FILES` in number, all directories are synced,
/// as in a file system's journal commit.
const DELETED_BYTES: u64 = 256 << 20;
const DELETED_FILES: usize = 1000;

/// The change time and the length of an inode.
type Stamp = (i64, i64, u64);

/// What a sync of a directory covers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    Entries,
    AllNames,
    Everything,
}

/// `names` and `contents` include the effects of the unfinished syncs in `journal`.
pub(super) struct Image {
    pub(super) names: Names,
    pub(super) contents: Contents,
    pub(super) journal: Journal,
    /// What the change in progress has replaced.
    undo: Undo,
    pub(super) outside: Outside,
    /// The size and the number of the contents at the last search for deleted files.
    searched_at: (u64, usize),
    /// The relative paths of the files whose writes count as durable without a sync.
    pub(super) exempt: BTreeSet<PathBuf>,
    /// The files whose writes are durable without a sync. The set is cleared when the process ends.
    write_through: HashSet<Birth>,
    /// The files on which the peer has called `sync_file_range` since their last sync.
    pub(super) range_synced: HashSet<Birth>,
    /// An inode that was created before this time counts as synced when it is moved into the
    /// directory.
    synced_before: SystemTime,
    /// The state of the directory when the last process ended. Any later change was made by the
    /// test.
    left: HashMap<Birth, Stamp>,
}

impl Image {
    pub(super) fn empty(path: &Path, is_incremental: bool) -> io::Result<Self> {
        Ok(Self {
            names: Names::new(root_at(path)?, is_incremental)?,
            contents: Contents::new(is_incremental),
            journal: Journal::default(),
            undo: Undo::default(),
            outside: Outside::default(),
            searched_at: (0, 0),
            exempt: BTreeSet::new(),
            write_through: HashSet::new(),
            range_synced: HashSet::new(),
            synced_before: SystemTime::UNIX_EPOCH,
            left: HashMap::new(),
        })
    }

    /// Makes the image empty again.
    pub(super) fn reset(&mut self) -> io::Result<()> {
        *self = Self::empty(&self.names.path, self.contents.is_incremental)?;
        Ok(())
    }

    /// Makes a change that becomes durable when the journal completes its ticket.
    pub(super) fn begin(
        &mut self,
        change: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> io::Result<Ticket> {
        let (changed, undo) = (change(self), std::mem::take(&mut self.undo));
        changed.map(|()| self.journal.begin(undo))
    }

    /// Makes a change that is durable at once.
    pub(super) fn commit(
        &mut self,
        change: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> io::Result<()> {
        let (changed, undo) = (change(self), std::mem::take(&mut self.undo));
        self.journal.overtake(&undo);
        changed
    }

    /// Makes a new file with synchronous writes durable. Then calls `hand_over`, even after an
    /// error, and returns its result. If that is false, the peer has not got the file, and the
    /// image forgets it.
    pub(super) fn create(
        &mut self,
        file: &Inode,
        hand_over: impl FnOnce() -> bool,
    ) -> io::Result<bool> {
        let (changed, undo) = (self.write_through(file), std::mem::take(&mut self.undo));
        let is_taken = hand_over();
        if is_taken {
            self.journal.overtake(&undo);
        } else {
            self.write_through.remove(&file.birth);
            self.revert(undo);
        }
        changed.map(|()| is_taken)
    }

    /// Undoes the newest change. Returns the contents that it had saved, newest first.
    fn revert(
        &mut self,
        Undo {
            names,
            contents,
            synced_before,
        }: Undo,
    ) -> Vec<(Inode, Synced)> {
        self.names.undo(names);
        self.synced_before = synced_before.unwrap_or(self.synced_before);
        let mut unsaved = Vec::new();
        for (file, before) in contents.into_iter().rev() {
            if self.names.contains(file.id) {
                self.outside.forget(&file);
            }
            if let (file, Some(synced)) = self.contents.set(&file, before) {
                unsaved.push((file, synced));
            }
        }
        unsaved
    }

    /// Undoes all unfinished syncs. With `drops_pages`, later syncs skip the pages that these
    /// should have saved.
    pub(super) fn abort(&mut self, drops_pages: bool) -> io::Result<()> {
        let mut failed = HashMap::new();
        while let Some(undo) = self.journal.take_newest() {
            for (file, synced) in self.revert(undo) {
                failed.entry(file.id).or_insert((file, synced));
            }
        }
        failed.retain(|_, (file, _)| drops_pages && !self.write_through.contains(&file.birth));
        failed
            .values()
            .try_for_each(|(file, synced)| self.contents.drop_pages(file, synced))
    }

    pub(super) fn sync(&mut self, inode: &Inode) -> io::Result<()> {
        // For a file with synchronous writes (`O_SYNC`), sync only the name. Its content is copied
        // once, when the process ends.
        if self.write_through.contains(&inode.birth) && self.names.contains(inode.id) {
            let imports = self.sync_name(inode)?;
            return self.sync_each(imports, Reach::Entries);
        }
        self.sync_each(vec![inode.clone()], Reach::Entries)?;
        self.release_deleted()
    }

    /// Removes from the sync in progress what was appended to a file after the file had this
    /// length.
    pub(super) fn omit_appended(&mut self, id: InodeId, length: u64) {
        let Some((file, before)) = self.undo.contents.iter().find(|(file, _)| file.id == id) else {
            return;
        };
        // The test may have synced the file meanwhile.
        let length = length.max(before.as_ref().map_or(0, |before| before.content.length()));
        if let Some(mut synced) = self
            .contents
            .last_sync(id)
            .filter(|it| it.content.length() > length)
            .cloned()
        {
            synced.content.set_length(length);
            self.contents.set(file, Some(synced));
        }
    }

    pub(super) fn sync_mapped(&mut self, number: u64) -> io::Result<()> {
        let Some(file) = self.names.find(number)? else {
            self.outside.mapped.insert(number, timestamp_barrier());
            return Ok(());
        };
        self.sync(&file)
    }

    pub(super) fn sync_all(&mut self) -> io::Result<()> {
        let began = SystemTime::now();
        self.sync_each(vec![self.names.root.clone()], Reach::Everything)?;
        timestamp_barrier();
        let before = std::mem::replace(&mut self.synced_before, began);
        self.undo.synced_before.get_or_insert(before);
        Ok(())
    }

    pub(super) fn sync_all_names(&mut self) -> io::Result<()> {
        self.sync_each(vec![self.names.root.clone()], Reach::AllNames)
    }

    pub(super) fn write_through(&mut self, inode: &Inode) -> io::Result<()> {
        if !self.write_through.insert(inode.birth) {
            return Ok(());
        }
        if self.names.contains(inode.id) {
            self.journal.complete_names();
        }
        self.contents.save_whole(inode.id);
        self.sync(inode)
    }

    /// Returns the files that are known to have synchronous writes.
    pub(super) fn written_through(&self) -> HashSet<Birth> {
        self.write_through
            .iter()
            .copied()
            .chain(self.outside.write_through())
            .collect()
    }

    /// Records that the peer's processes have ended. Their unsynced changes can still be lost, as
    /// they could in the page cache.
    pub(super) fn process_ended(&mut self) -> io::Result<()> {
        let written = self.written_through();
        self.write_through.clear();
        let written = self
            .names
            .inodes()
            .filter(|inode| written.contains(&inode.birth))
            .cloned()
            .collect();
        self.commit(|image| image.sync_each(written, Reach::Entries))?;
        let may_have_moved = self.outside.may_have_moved_write_through();
        if may_have_moved {
            for (path, inode) in self.names.tree() {
                if inode.kind.is_file() && self.contents.synced(inode.id).is_none() {
                    self.contents.sync(&inode)?;
                    self.exempt.insert(self.names.relative(&path));
                }
            }
        }
        self.outside.created.clear();
        let mut left = HashMap::new();
        for (path, metadata) in self.walk()? {
            left.insert(Birth::of(&metadata), stamp(&metadata));
            // A tear or a later process may still make the name of an imported file durable. By
            // then, the age of a file no longer shows that it came from outside.
            if !self.names.contains(InodeId::of(&metadata))
                && let Some(inode) = Inode::at(&path)?
                && (self.is_import(&inode)? || (may_have_moved && inode.kind.is_file()))
            {
                self.outside.synced.insert(inode.birth);
            }
        }
        self.left = left;
        timestamp_barrier();
        Ok(())
    }

    /// Marks the whole directory as synced, however it was written.
    pub(super) fn adopt_all(&mut self) -> io::Result<()> {
        self.journal.complete_all();
        self.contents.save_all_whole();
        self.commit(Self::sync_all)
    }

    /// Marks as synced the changes that the test made while the peer was not running.
    pub(super) fn adopt_changes(&mut self) -> io::Result<()> {
        if root_at(&self.names.path)?.id != self.names.root.id {
            self.reset()?;
        }
        if self.left.is_empty() {
            return self.adopt_all();
        }
        self.synced_before = timestamp_barrier();
        let changed = self
            .walk()?
            .filter(|(_, metadata)| self.left.get(&Birth::of(metadata)) != Some(&stamp(metadata)));
        let changed: Vec<_> = changed
            .filter_map(|(path, _)| Inode::at(&path).transpose())
            .collect::<io::Result<_>>()?;
        changed
            .iter()
            .for_each(|inode| self.contents.save_whole(inode.id));
        self.commit(|image| image.sync_each(changed, Reach::Entries))
    }

    /// Keeps a rename of the directory itself from counting as a change that the test has made in
    /// it.
    pub(super) fn excuse_move(&mut self) -> io::Result<()> {
        let root = self.names.root.metadata()?;
        self.left
            .entry(Birth::of(&root))
            .and_modify(|left| *left = stamp(&root));
        timestamp_barrier();
        Ok(())
    }

    /// Whether an inode without a durable name came from outside the directory, where its content
    /// was durable.
    pub(super) fn is_import(&mut self, inode: &Inode) -> io::Result<bool> {
        let metadata = inode.metadata()?;
        let created = metadata.created().or_else(|_| metadata.modified())?;
        let is_old = created <= self.synced_before && !self.left.contains_key(&inode.birth);
        // Another process may have synced the file through a hard link outside.
        Ok(is_old
            || self.outside.is_synced(inode, created)
            || self.names.has_link_outside(inode)?)
    }

    fn release_deleted(&mut self) -> io::Result<()> {
        let ((size, files), contents) = (self.searched_at, &mut self.contents);
        if contents.size().abs_diff(size) < DELETED_BYTES / 4
            && contents.count().abs_diff(files) < DELETED_FILES.max(files) / 4
        {
            return Ok(());
        }
        let is_deleted = |inode: &Inode| matches!(live::link_count(inode), Ok(0));
        contents.prune(|inode| !is_deleted(inode));
        let deleted = self.names.inodes().filter(|inode| is_deleted(inode));
        let sizes: Vec<u64> = deleted
            .filter_map(|inode| contents.synced(inode.id))
            .map(Content::size)
            .collect();
        if sizes.len() > DELETED_FILES || sizes.iter().sum::<u64>() > DELETED_BYTES {
            self.sync_each(
                self.names
                    .inodes()
                    .filter(|inode| inode.kind.is_dir())
                    .cloned()
                    .collect(),
                Reach::Entries,
            )?;
        }
        self.searched_at = (self.contents.size(), self.contents.count());
        Ok(())
    }

    fn walk(&self) -> io::Result<impl Iterator<Item = (PathBuf, Metadata)> + use<>> {
        Ok(live::walk(&self.names.path)?
            .into_iter()
            .chain([(self.names.path.clone(), self.names.root.metadata()?)]))
    }

    fn sync_each(&mut self, mut inodes: Vec<Inode>, reach: Reach) -> io::Result<()> {
        let mut done = HashSet::new();
        while let Some(inode) = inodes.pop() {
            if !done.insert(inode.id) {
                continue;
            }
            inodes.extend(self.sync_name(&inode)?);
            let inode = self.names.inode(inode.id).unwrap_or(inode);
            if !self.names.contains(inode.id) {
                self.outside.sync(&inode, &self.names.path)?;
                if inode.kind.is_file() && !self.write_through.contains(&inode.birth) {
                    self.undo
                        .contents
                        .extend(self.outside.copy(&inode, &mut self.contents));
                }
            } else if inode.kind.is_file() && reach != Reach::AllNames {
                self.undo.contents.push(self.contents.sync(&inode)?);
                self.range_synced.remove(&inode.birth);
            } else if reach != Reach::Entries {
                inodes.extend(
                    self.names
                        .children(inode.id)
                        .map(|(_, child)| child.clone()),
                );
            }
        }
        Ok(())
    }

    /// Makes the inode's name durable. Returns the directories that were moved in from outside and
    /// whose entries are already durable.
    fn sync_name(&mut self, inode: &Inode) -> io::Result<Vec<Inode>> {
        let Changes {
            added,
            removed,
            edits,
        } = self.names.sync(inode)?;
        self.undo.names.extend(edits);
        for inode in removed {
            if live::link_count(&inode)? > 0 {
                self.outside.synced.insert(inode.birth);
            } else if self.write_through.remove(&inode.birth) {
                // If this sync fails, the file comes back with all that was written to it.
                self.contents.sync(&inode)?;
            }
            self.undo.contents.push(self.contents.remove(&inode));
        }
        let mut directories = Vec::new();
        for inode in added {
            let is_import = self.is_import(&inode)?;
            if inode.kind.is_file() {
                self.outside.forget(&inode);
            }
            if is_import && inode.kind.is_file() {
                // This content was durable before the sync, so a failure of the sync does not undo
                // it.
                self.contents.sync(&inode)?;
            } else if is_import {
                directories.push(inode);
            }
        }
        Ok(directories)
    }
}

fn root_at(path: &Path) -> io::Result<Inode> {
    let root = Inode::at(path)?
        .filter(|root| root.kind.is_dir() && root.path().is_ok_and(|real| real == path));
    root.ok_or_else(|| io::Error::other("it is no longer a directory"))
        .map_err(about(path))
}

fn stamp(metadata: &Metadata) -> Stamp {
    (metadata.ctime(), metadata.ctime_nsec(), metadata.len())
}
