//! The synced content of each file, and the pages that failed syncs have dropped.
//!
//! After a write error, Linux marks the unsaved pages as clean. The node still reads its new bytes
//! from the page cache, but no later sync saves them. Such a page is *dropped* until the node
//! writes it again:
//!
//! ```text
//!                                      real file    synced    dropped pages
//!                                      A B          A B
//! the node writes both pages           X Y          A B
//! a sync fails, and drops its pages    X Y          A B       0, 1
//! the node writes page 1 again         X Z          A B       0
//! a sync succeeds                      X Z          A Z       0
//! ```

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::mem;
use std::os::unix::fs::FileExt;
use std::slice;
use std::sync::Arc;

use super::mirror::{DISK_CAPACITY, Mirror, UncachedChanges};
use crate::crash::{FileContent, PAGE_SIZE, Reshaping};
use crate::os::{BirthId, Inode, InodeId, PageCache, Tripwire};

/// A change of the synced content of a file.
pub(super) struct ContentEdit {
    pub(super) file: Inode,
    /// The synced content before the change. `None` if the file had never been synced.
    pub(super) before: Option<SyncedContent>,
}

/// What a sync has saved of a file.
#[derive(Clone, Default)]
pub(super) struct SyncedContent {
    pub(super) content: FileContent,
    /// A tripwire in the first page, which was intact after the content was read.
    start_tripwire: Option<Arc<Tripwire>>,
    /// How often the node had shifted the data of the file before the sync.
    shift_count: u64,
}

impl SyncedContent {
    /// Whether the file is known to have been truncated to length 0 since the sync.
    fn was_emptied(&self) -> bool {
        self.start_tripwire
            .as_ref()
            .is_some_and(|tripwire| tripwire.is_tripped())
    }
}

impl From<FileContent> for SyncedContent {
    fn from(content: FileContent) -> Self {
        Self {
            content,
            ..Self::default()
        }
    }
}

/// A set of files that can also hold all files at once.
#[derive(Default)]
pub(super) struct FileSet {
    has_all: bool,
    files: HashSet<BirthId>,
}

impl FileSet {
    /// Adds a file, or all files if it is not known which one is meant.
    pub(super) fn insert(&mut self, file: Option<&Inode>) {
        match file {
            Some(file) => {
                self.files.insert(file.birth_id);
            }
            None => self.has_all = true,
        }
    }

    fn contains(&self, file: &Inode) -> bool {
        self.has_all || self.files.contains(&file.birth_id)
    }
}

/// How much [`Contents`] holds.
#[derive(Clone, Copy, Default)]
pub(super) struct ContentsUsage {
    /// The memory that the synced contents use.
    pub(super) bytes: u64,
    /// The number of tracked files, including those that were never synced.
    pub(super) files: usize,
}

/// The part of an image that has the bytes of the files.
#[derive(Default)]
pub(super) struct Contents {
    /// Whether a sync may rely on the page cache to tell which pages of a large file it must read.
    pub(super) is_incremental: bool,
    files: HashMap<InodeId, TrackedFile>,
    /// The memory that the synced contents use, in bytes.
    memory_size: u64,
    /// The files that the node may change without leaving the change in the page cache.
    pub(super) uncached_files: FileSet,
    /// The files in which the node may turn data into holes.
    pub(super) punched_files: FileSet,
    /// The files in which a shift of data has saved pages that a failed sync should have dropped.
    /// The controller takes them from here, and warns of them.
    pub(super) files_with_spared_pages: Vec<Inode>,
}

struct TrackedFile {
    /// This open handle keeps the inode number from being reused.
    inode: Inode,
    /// `None` if the file was never synced. It is then empty after a power loss.
    synced: Option<SyncedContent>,
    mirror: Mirror,
    /// The pages that a failed sync has marked as clean, each with the content that this sync
    /// should have saved.
    dropped_pages: BTreeMap<u64, SyncedContent>,
    /// How often the node has shifted the data of the file.
    shift_count: u64,
}

impl TrackedFile {
    fn new(inode: &Inode) -> Self {
        Self {
            inode: inode.clone(),
            synced: None,
            mirror: Mirror::default(),
            dropped_pages: BTreeMap::new(),
            shift_count: 0,
        }
    }

    fn save_whole_next_time(&mut self) {
        self.mirror.read_whole_next_time();
        self.dropped_pages.clear();
    }

    /// Returns what the blocks of the file would hold on a real disk. A truncation to length 0 has
    /// given the file new blocks, which do not hold the synced content.
    fn content_on_disk(&self) -> FileContent {
        match &self.synced {
            Some(synced) if !synced.was_emptied() => synced.content.clone(),
            _ => FileContent::default(),
        }
    }

    /// Forgets the dropped pages that the node has written again. `current` is the content of the
    /// real file, and `cache` its page cache, if the disk can inspect that.
    fn forget_rewritten_pages(&mut self, current: &FileContent, cache: Option<PageCache<'_>>) {
        self.dropped_pages.retain(|&page, unsaved| {
            // A rewrite with the same bytes shows only in an earlier truncation to length 0, or in
            // the dirty flag of the page.
            let is_rewritten = unsaved.content.padded_page(page) != current.padded_page(page)
                || unsaved.was_emptied()
                || cache.is_some_and(|cache| cache.is_dirty(page));
            !is_rewritten
        });
    }
}

impl Contents {
    pub(super) fn new(is_incremental: bool) -> Self {
        Self {
            is_incremental,
            ..Self::default()
        }
    }

    pub(super) fn usage(&self) -> ContentsUsage {
        ContentsUsage {
            bytes: self.memory_size,
            files: self.files.len(),
        }
    }

    /// Returns the synced content of a file, or `None` if the file was never synced.
    pub(super) fn synced(&self, id: InodeId) -> Option<&FileContent> {
        self.last_sync(id).map(|synced| &synced.content)
    }

    pub(super) fn last_sync(&self, id: InodeId) -> Option<&SyncedContent> {
        self.files.get(&id)?.synced.as_ref()
    }

    pub(super) fn dropped_pages(&self, id: InodeId) -> Vec<u64> {
        match self.files.get(&id) {
            Some(file) => file.dropped_pages.keys().copied().collect(),
            None => Vec::new(),
        }
    }

    /// Returns the record of a file, and creates that record if there is none.
    fn track(&mut self, inode: &Inode) -> &mut TrackedFile {
        self.files
            .entry(inode.id)
            .or_insert_with(|| TrackedFile::new(inode))
    }

    /// Returns what a sync would save now: the current content of the file, without its dropped
    /// pages. Fails if that needs more than `max_bytes` of memory.
    pub(super) fn read_written(
        &mut self,
        inode: &Inode,
        max_bytes: u64,
    ) -> io::Result<FileContent> {
        let mut uncached = UncachedChanges {
            may_bypass_cache: !self.is_incremental || self.uncached_files.contains(inode),
            may_punch_holes: self.punched_files.contains(inode),
        };
        let tracked = self.track(inode);
        if tracked.dropped_pages.is_empty() {
            return tracked.mirror.read(inode, max_bytes, uncached);
        }

        // A dirty flag in the page cache shows that the node has rewritten a dropped page. Evicting
        // the file from the cache would clear those flags. Setting `may_bypass_cache` keeps the
        // mirror from evicting it.
        uncached.may_bypass_cache = true;
        let mut content = tracked.mirror.read(inode, max_bytes, uncached)?;

        let file = inode.open_to_read()?;
        tracked.forget_rewritten_pages(&content, PageCache::new(&file));

        let on_disk = tracked.content_on_disk();
        for &page in tracked.dropped_pages.keys() {
            content.write_page(page, on_disk.padded_page(page));
        }
        Ok(content)
    }

    /// Makes the current content of a file its synced content.
    pub(super) fn sync(&mut self, inode: &Inode) -> io::Result<ContentEdit> {
        let own_size = self.synced(inode.id).map_or(0, FileContent::memory_size);
        let size_of_others = self.memory_size - own_size;
        let content = self.read_written(inode, DISK_CAPACITY.saturating_sub(size_of_others))?;

        let synced = SyncedContent {
            content,
            start_tripwire: self.intact_start_tripwire(inode),
            shift_count: self.track(inode).shift_count,
        };
        Ok(self.set(inode, Some(synced)))
    }

    /// Returns the tripwire of the last sync if that is intact, and otherwise a new one.
    fn intact_start_tripwire(&self, inode: &Inode) -> Option<Arc<Tripwire>> {
        if let Some(last_sync) = self.last_sync(inode.id)
            && let Some(tripwire) = &last_sync.start_tripwire
            && !tripwire.is_tripped()
        {
            return Some(Arc::clone(tripwire));
        }

        let file = inode.open_to_read().ok()?;
        Tripwire::new(&file, 0).map(Arc::new)
    }

    /// Records that the node moves data to other offsets of the file, as `FALLOC_FL_COLLAPSE_RANGE`
    /// does.
    pub(super) fn record_shift(&mut self, id: InodeId) {
        let Some(file) = self.files.get_mut(&id) else {
            return;
        };
        file.shift_count += 1;

        // The numbers of the dropped pages now belong to other data, so no page stays dropped.
        if !file.dropped_pages.is_empty() {
            self.files_with_spared_pages.push(file.inode.clone());
        }
        file.save_whole_next_time();
    }

    /// Returns how the node has reshaped the file since the sync that has saved `synced`.
    pub(super) fn reshaping_since(&self, id: InodeId, synced: &SyncedContent) -> Option<Reshaping> {
        let was_shifted = self
            .files
            .get(&id)
            .is_some_and(|file| file.shift_count != synced.shift_count);

        if was_shifted {
            Some(Reshaping::Shift)
        } else if synced.was_emptied() {
            Some(Reshaping::Emptying)
        } else {
            None
        }
    }

    /// Replaces the synced content of a file. Passing `None` marks the file as never synced.
    pub(super) fn set(&mut self, inode: &Inode, synced: Option<SyncedContent>) -> ContentEdit {
        if let Some(synced) = &synced {
            self.memory_size += synced.content.memory_size();
        }

        let tracked = self.track(inode);
        // Keep the newest handle, which shares its descriptor with the file's durable name.
        tracked.inode = inode.clone();
        let before = mem::replace(&mut tracked.synced, synced);

        if let Some(before) = &before {
            self.memory_size -= before.content.memory_size();
        }
        ContentEdit {
            file: inode.clone(),
            before,
        }
    }

    /// Stops tracking a file.
    pub(super) fn remove(&mut self, inode: &Inode) -> ContentEdit {
        let edit = self.set(inode, None);
        self.files.remove(&inode.id);
        edit
    }

    /// Frees the copies of never-synced files that no longer exist.
    pub(super) fn prune_never_synced(&mut self, exists: impl Fn(&Inode) -> bool) {
        self.files
            .retain(|_, file| file.synced.is_some() || exists(&file.inode));
    }

    /// Makes the next sync of a file read and save all of it, including its dropped pages.
    pub(super) fn save_whole_next_time(&mut self, id: InodeId) {
        if let Some(file) = self.files.get_mut(&id) {
            file.save_whole_next_time();
        }
    }

    /// Does [`Self::save_whole_next_time`] for every file.
    pub(super) fn save_all_whole_next_time(&mut self) {
        for file in self.files.values_mut() {
            file.save_whole_next_time();
        }
    }

    /// Looks for dropped pages that the node has written again, before a writeback clears their
    /// dirty flags.
    pub(super) fn check_rewrites_before_writeback(&mut self, inode: &Inode) -> io::Result<()> {
        if !self.dropped_pages(inode.id).is_empty() {
            self.read_written(inode, DISK_CAPACITY)?;
        }
        Ok(())
    }

    /// Whether a file has dropped pages of which a rewrite with the same bytes would go unnoticed,
    /// because the disk cannot inspect the page cache.
    pub(super) fn may_miss_rewrites(&self) -> bool {
        let mut files = self.files.values();
        let Some(tracked) = files.find(|file| !file.dropped_pages.is_empty()) else {
            return false;
        };

        let file = tracked.inode.open_to_read();
        file.is_ok_and(|file| PageCache::new(&file).is_none())
    }

    /// Marks as clean the pages that a failed sync should have saved. `unsaved` is the content that
    /// this sync had read.
    pub(super) fn drop_pages(&mut self, inode: &Inode, unsaved: &SyncedContent) -> io::Result<()> {
        let tracked = self.track(inode);

        // After a shift of the file's data, the unsaved pages cannot be told from synced pages that
        // have moved, so none is dropped.
        let oldest_sync = tracked.synced.as_ref().unwrap_or(unsaved);
        if oldest_sync.shift_count != tracked.shift_count {
            self.files_with_spared_pages.push(inode.clone());
            return Ok(());
        }

        let on_disk = tracked.content_on_disk();
        for page in unsaved.content.pages_changed_since(&on_disk) {
            tracked.dropped_pages.insert(page, unsaved.clone());
        }
        tracked.mirror.read_whole_next_time();

        clean_real_pages(inode, tracked.dropped_pages.keys().copied())
    }
}

/// Clears the dirty flags of the real file, so that a dirty flag on one of the `dropped_pages`
/// shows a later write. Does nothing if the disk cannot inspect the page cache.
fn clean_real_pages(inode: &Inode, dropped_pages: impl Iterator<Item = u64>) -> io::Result<()> {
    let file = inode.open_to_read()?;
    let Some(cache) = PageCache::new(&file) else {
        return Ok(());
    };

    let all_pages = 0..u64::from(u32::MAX);
    cache.evict(slice::from_ref(&all_pages))?;

    // The kernel keeps one dirty flag for a group of pages that it has cached together, so each
    // page is read back alone.
    for page in dropped_pages {
        file.read_at(&mut [0], page * PAGE_SIZE)?;
    }
    Ok(())
}
