//! The synced content of each file, and the pages that failed syncs have dropped.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::os::unix::fs::FileExt;

use super::mirror::{CAPACITY, Mirror};
use crate::disk::crash::{Content, PAGE};
use crate::os::disk::{Inode, InodeId, PageCache};

/// A file, and the synced content that it had before a change.
pub(super) type ContentEdit = (Inode, Option<Content>);

#[derive(Default)]
pub(super) struct Contents {
    files: HashMap<InodeId, Tracked>,
    /// The total size of the synced contents.
    size: u64,
    /// Whether the node has made a call that can change a file without leaving the change in the page cache.
    pub(super) bypasses_cache: bool,
}

struct Tracked {
    /// Keeps the inode number from being reused.
    inode: Inode,
    /// `None` if the file was never synced. It is then empty after a power loss.
    synced: Option<Content>,
    mirror: Mirror,
    /// The pages that a failed sync has marked as clean, each with the content of the file at that sync.
    dropped: BTreeMap<u64, Content>,
}

impl Tracked {
    fn save_whole(&mut self) {
        self.mirror.distrust();
        self.dropped.clear();
    }
}

impl Contents {
    pub(super) fn size(&self) -> u64 {
        self.size
    }

    pub(super) fn count(&self) -> usize {
        self.files.len()
    }

    pub(super) fn synced(&self, id: InodeId) -> Option<&Content> {
        self.files.get(&id)?.synced.as_ref()
    }

    pub(super) fn dropped_pages(&self, id: InodeId) -> Vec<u64> {
        self.files.get(&id).map(|file| file.dropped.keys().copied().collect()).unwrap_or_default()
    }

    fn tracked(&mut self, inode: &Inode) -> &mut Tracked {
        self.files.entry(inode.id).or_insert_with(|| Tracked {
            inode: inode.clone(),
            synced: None,
            mirror: Mirror::default(),
            dropped: BTreeMap::new(),
        })
    }

    /// Returns what a sync would save now: the current content of the file, without its dropped pages. Fails if that
    /// needs more than `room` bytes.
    pub(super) fn written(&mut self, inode: &Inode, room: u64) -> io::Result<Content> {
        let trusts_cache = !self.bypasses_cache;
        let Tracked { synced, mirror, dropped, .. } = self.tracked(inode);
        if dropped.is_empty() {
            return mirror.read(inode, room, trusts_cache);
        }
        // The mirror must not evict pages, because that would clear their dirty flags. Only such a flag shows that the
        // node has written the same bytes again.
        let (mut content, file) = (mirror.read(inode, room, false)?, inode.open_to_read()?);
        let cache = PageCache::of(&file);
        dropped.retain(|&page, old| old.page(page) == content.page(page) && !cache.is_some_and(|it| it.is_dirty(page)));
        let synced = synced.clone().unwrap_or_default();
        for &page in dropped.keys() {
            content.write(page, synced.page(page));
        }
        Ok(content)
    }

    pub(super) fn sync(&mut self, inode: &Inode) -> io::Result<ContentEdit> {
        let others = self.size - self.synced(inode.id).map_or(0, Content::size);
        let content = self.written(inode, CAPACITY.saturating_sub(others))?;
        Ok(self.set(inode, Some(content)))
    }

    pub(super) fn set(&mut self, inode: &Inode, content: Option<Content>) -> ContentEdit {
        self.size += content.as_ref().map_or(0, Content::size);
        let file = self.tracked(inode);
        // Keep the newest handle, which shares its descriptor with the file's durable name.
        file.inode = inode.clone();
        let before = std::mem::replace(&mut file.synced, content);
        self.size -= before.as_ref().map_or(0, Content::size);
        (inode.clone(), before)
    }

    pub(super) fn remove(&mut self, inode: &Inode) -> ContentEdit {
        let edit = self.set(inode, None);
        self.files.remove(&inode.id);
        edit
    }

    /// Frees the copies of never-synced files that no longer exist.
    pub(super) fn prune(&mut self, exists: impl Fn(&Inode) -> bool) {
        self.files.retain(|_, file| file.synced.is_some() || exists(&file.inode));
    }

    /// Makes the next sync of a file read and save all of it, including its dropped pages.
    pub(super) fn save_whole(&mut self, id: InodeId) {
        self.files.entry(id).and_modify(Tracked::save_whole);
    }

    pub(super) fn save_all_whole(&mut self) {
        self.files.values_mut().for_each(Tracked::save_whole);
    }

    /// Marks as clean the pages that a failed sync should have saved. `failed` is the content at that sync.
    pub(super) fn drop_pages(&mut self, inode: &Inode, failed: &Content) -> io::Result<()> {
        let Tracked { synced, mirror, dropped, .. } = self.tracked(inode);
        let pages = failed.changed_since(&synced.clone().unwrap_or_default());
        dropped.extend(pages.into_iter().map(|page| (page, failed.clone())));
        mirror.distrust();
        let file = inode.open_to_read()?;
        let Some(cache) = PageCache::of(&file) else { return Ok(()) };
        // Make the real pages clean, too. The kernel keeps one dirty flag for a group of pages that it has cached
        // together, so each page is read back alone.
        cache.evict(std::slice::from_ref(&(0..u64::from(u32::MAX))))?;
        dropped.keys().try_for_each(|page| file.read_at(&mut [0], page * PAGE).map(drop))
    }
}
