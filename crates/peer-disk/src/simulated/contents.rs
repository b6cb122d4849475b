//! The synced content of each file, and the pages that failed syncs have dropped.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use super::mirror::{CAPACITY, Habits, Mirror};
use crate::crash::{Content, PAGE, Reshaping};
use crate::os::{Birth, Inode, InodeId, PageCache, Tripwire};

/// A file, and the synced content that it had before a change.
pub(super) type ContentEdit = (Inode, Option<Synced>);

/// What a sync has saved of a file.
#[derive(Clone, Default)]
pub(super) struct Synced {
    pub(super) content: Content,
    /// A tripwire in the first page, which was intact after the content was read.
    start: Option<Arc<Tripwire>>,
    /// How often the node had shifted the data of the file before the sync.
    shifts: u64,
}

impl Synced {
    /// Whether the file is known to have been truncated to length 0 since the sync.
    fn was_emptied(&self) -> bool {
        self.start.as_ref().is_some_and(|start| start.is_tripped())
    }

    /// Returns what the blocks of the file hold on the disk. A truncation has given the file new
    /// blocks.
    fn on_disk(synced: Option<&Self>) -> Content {
        synced
            .filter(|it| !it.was_emptied())
            .map(|it| it.content.clone())
            .unwrap_or_default()
    }
}

impl From<Content> for Synced {
    fn from(content: Content) -> Self {
        Self {
            content,
            ..Self::default()
        }
    }
}

/// `None` stands for all files.
#[derive(Default)]
pub(super) struct FileSet(HashSet<Option<Birth>>);

impl FileSet {
    pub(super) fn insert(&mut self, file: Option<&Inode>) {
        self.0.insert(file.map(|file| file.birth));
    }

    fn contains(&self, file: &Inode) -> bool {
        self.0.contains(&None) || self.0.contains(&Some(file.birth))
    }
}

#[derive(Default)]
pub(super) struct Contents {
    /// Whether a sync may rely on the page cache to tell which pages of a large file it must read.
    pub(super) is_incremental: bool,
    files: HashMap<InodeId, Tracked>,
    /// The total size of the synced contents.
    size: u64,
    /// The files that the node may change without leaving the change in the page cache.
    pub(super) uncached: FileSet,
    /// The files in which the node may turn data into holes.
    pub(super) punched: FileSet,
    /// The files in which a shift of data has saved pages that a failed sync should have dropped.
    pub(super) spared: Vec<Inode>,
}

struct Tracked {
    /// Keeps the inode number from being reused.
    inode: Inode,
    /// `None` if the file was never synced. It is then empty after a power loss.
    synced: Option<Synced>,
    mirror: Mirror,
    /// The pages that a failed sync has marked as clean, each with what that sync should have
    /// saved.
    dropped: BTreeMap<u64, Synced>,
    shifts: u64,
}

impl Tracked {
    fn save_whole(&mut self) {
        self.mirror.distrust();
        self.dropped.clear();
    }
}

impl Contents {
    pub(super) fn new(is_incremental: bool) -> Self {
        Self {
            is_incremental,
            ..Self::default()
        }
    }

    pub(super) fn size(&self) -> u64 {
        self.size
    }

    pub(super) fn count(&self) -> usize {
        self.files.len()
    }

    pub(super) fn synced(&self, id: InodeId) -> Option<&Content> {
        Some(&self.last_sync(id)?.content)
    }

    pub(super) fn last_sync(&self, id: InodeId) -> Option<&Synced> {
        self.files.get(&id)?.synced.as_ref()
    }

    pub(super) fn dropped_pages(&self, id: InodeId) -> Vec<u64> {
        self.files
            .get(&id)
            .map(|file| file.dropped.keys().copied().collect())
            .unwrap_or_default()
    }

    fn tracked(&mut self, inode: &Inode) -> &mut Tracked {
        self.files.entry(inode.id).or_insert_with(|| Tracked {
            inode: inode.clone(),
            synced: None,
            mirror: Mirror::default(),
            dropped: BTreeMap::new(),
            shifts: 0,
        })
    }

    /// Returns what a sync would save now: the current content of the file, without its dropped
    /// pages. Fails if that needs more than `room` bytes.
    pub(super) fn written(&mut self, inode: &Inode, room: u64) -> io::Result<Content> {
        let bypasses_cache = !self.is_incremental || self.uncached.contains(inode);
        let habits = Habits {
            bypasses_cache,
            punches: self.punched.contains(inode),
        };
        let Tracked {
            synced,
            mirror,
            dropped,
            ..
        } = self.tracked(inode);
        if dropped.is_empty() {
            return mirror.read(inode, room, habits);
        }
        // The mirror must not evict pages, because that would clear their dirty flags. Only such a
        // flag shows that the node has written the same bytes again, unless it has emptied the file
        // before.
        let mut content = mirror.read(
            inode,
            room,
            Habits {
                bypasses_cache: true,
                ..habits
            },
        )?;
        let file = inode.open_to_read()?;
        let cache = PageCache::of(&file);
        let is_dirty = |page| cache.is_some_and(|cache| cache.is_dirty(page));
        dropped.retain(|&page, old| {
            old.content.page(page) == content.page(page) && !old.was_emptied() && !is_dirty(page)
        });
        let on_disk = Synced::on_disk(synced.as_ref());
        for &page in dropped.keys() {
            content.write(page, on_disk.page(page));
        }
        Ok(content)
    }

    pub(super) fn sync(&mut self, inode: &Inode) -> io::Result<ContentEdit> {
        let others = self.size - self.synced(inode.id).map_or(0, Content::size);
        let content = self.written(inode, CAPACITY.saturating_sub(others))?;
        let intact = self
            .last_sync(inode.id)
            .filter(|last| !last.was_emptied())
            .and_then(|last| last.start.clone());
        let start = intact.or_else(|| Tripwire::new(&inode.open_to_read().ok()?, 0).map(Arc::new));
        let shifts = self.tracked(inode).shifts;
        Ok(self.set(
            inode,
            Some(Synced {
                content,
                start,
                shifts,
            }),
        ))
    }

    /// Records that the node moves data to other offsets of the file, as `FALLOC_FL_COLLAPSE_RANGE`
    /// does.
    pub(super) fn shift(&mut self, id: InodeId) {
        if let Some(file) = self.files.get_mut(&id) {
            file.shifts += 1;
            if !file.dropped.is_empty() {
                self.spared.push(file.inode.clone());
            }
            // The numbers of the dropped pages now belong to other data.
            file.save_whole();
        }
    }

    /// Returns how the node has reshaped the file since this sync.
    pub(super) fn reshaping(&self, id: InodeId, since: &Synced) -> Option<Reshaping> {
        let was_shifted = self
            .files
            .get(&id)
            .is_some_and(|file| file.shifts != since.shifts);
        was_shifted
            .then_some(Reshaping::Shift)
            .or_else(|| since.was_emptied().then_some(Reshaping::Emptying))
    }

    pub(super) fn set(&mut self, inode: &Inode, content: Option<Synced>) -> ContentEdit {
        self.size += content.as_ref().map_or(0, |it| it.content.size());
        let file = self.tracked(inode);
        // Keep the newest handle, which shares its descriptor with the file's durable name.
        file.inode = inode.clone();
        let before = std::mem::replace(&mut file.synced, content);
        self.size -= before.as_ref().map_or(0, |it| it.content.size());
        (inode.clone(), before)
    }

    pub(super) fn remove(&mut self, inode: &Inode) -> ContentEdit {
        let edit = self.set(inode, None);
        self.files.remove(&inode.id);
        edit
    }

    /// Frees the copies of never-synced files that no longer exist.
    pub(super) fn prune(&mut self, exists: impl Fn(&Inode) -> bool) {
        self.files
            .retain(|_, file| file.synced.is_some() || exists(&file.inode));
    }

    /// Makes the next sync of a file read and save all of it, including its dropped pages.
    pub(super) fn save_whole(&mut self, id: InodeId) {
        self.files.entry(id).and_modify(Tracked::save_whole);
    }

    pub(super) fn save_all_whole(&mut self) {
        self.files.values_mut().for_each(Tracked::save_whole);
    }

    /// Looks for dropped pages that the node has written again, before a writeback clears their
    /// dirty flags.
    pub(super) fn before_writeback(&mut self, inode: &Inode) -> io::Result<()> {
        if self.dropped_pages(inode.id).is_empty() {
            Ok(())
        } else {
            self.written(inode, CAPACITY).map(drop)
        }
    }

    /// Whether a file has dropped pages of which a rewrite with the same bytes would go unnoticed.
    pub(super) fn misses_rewrites(&self) -> bool {
        let dropped = self.files.values().find(|file| !file.dropped.is_empty());
        dropped.is_some_and(|file| {
            file.inode
                .open_to_read()
                .is_ok_and(|file| PageCache::of(&file).is_none())
        })
    }

    /// Marks as clean the pages that a failed sync should have saved. After a shift of the file's
    /// data, these pages cannot be told from synced ones that have moved, so none is dropped.
    pub(super) fn drop_pages(&mut self, inode: &Inode, failed: &Synced) -> io::Result<()> {
        let Tracked {
            synced,
            mirror,
            dropped,
            shifts,
            ..
        } = self.tracked(inode);
        if synced.as_ref().unwrap_or(failed).shifts != *shifts {
            self.spared.push(inode.clone());
            return Ok(());
        }
        let pages = failed
            .content
            .changed_since(&Synced::on_disk(synced.as_ref()));
        dropped.extend(pages.into_iter().map(|page| (page, failed.clone())));
        mirror.distrust();
        let file = inode.open_to_read()?;
        let Some(cache) = PageCache::of(&file) else {
            return Ok(());
        };
        // Make the real pages clean, too. The kernel keeps one dirty flag for a group of pages that
        // it has cached together, so each page is read back alone.
        cache.evict(std::slice::from_ref(&(0..u64::from(u32::MAX))))?;
        dropped
            .keys()
            .try_for_each(|page| file.read_at(&mut [0], page * PAGE).map(drop))
    }
}
