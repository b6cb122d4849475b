//! What is known about files outside the peer's directory, which the peer may later move or link
//! into it.

use std::collections::{HashMap, HashSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::contents::{ContentEdit, Contents};
use crate::crash::Content;
use crate::os::{Birth, Inode};

/// The limits for the copies of files that were synced while they had no name in the directory.
const COPIED_FILES: usize = 64;
const COPIED_BYTES: u64 = 64 << 20;

#[derive(Default)]
pub(super) struct Outside {
    /// How many times each path was created with `O_SYNC`. The inodes of these files are unknown.
    pub(super) created: HashMap<PathBuf, u32>,
    /// The inodes that were synced and of which there is no copy. All of their content counts as
    /// synced when they get a name in the directory.
    pub(super) synced: HashSet<Birth>,
    /// The files that were synced and copied, oldest first.
    copied: VecDeque<Inode>,
    /// When each memory-mapped file was last synced. The key is the inode number, because nothing
    /// else is known about such a file. If a file with that number was created after the sync, it
    /// is a different file that has reused the number.
    pub(super) mapped: HashMap<u64, SystemTime>,
}

impl Outside {
    /// Records a sync of an inode that has no name below `root`. The inode's ancestors count as
    /// synced too, because any of them may later be moved into the directory.
    pub(super) fn sync(&mut self, inode: &Inode, root: &Path) -> io::Result<()> {
        let path = inode.path()?;
        let ancestors = path
            .ancestors()
            .skip(1)
            .take_while(|directory| !directory.starts_with(root));
        let births = ancestors.filter_map(|directory| Some(Birth::of(&directory.metadata().ok()?)));
        self.synced.extend(births.chain([inode.birth]));
        Ok(())
    }

    /// Copies a file that was just synced, so that its later writes can be lost. Returns `None` if
    /// that is impossible.
    pub(super) fn copy(&mut self, file: &Inode, contents: &mut Contents) -> Option<ContentEdit> {
        if !self.created.is_empty() || file.metadata().ok()?.len() > COPIED_BYTES {
            return None;
        }
        let edit = contents.sync(file).ok()?;
        self.forget(file);
        self.copied.push_back(file.clone());
        loop {
            let bytes: u64 = self
                .copied
                .iter()
                .filter_map(|it| contents.synced(it.id))
                .map(Content::size)
                .sum();
            if self.copied.len() <= COPIED_FILES && bytes <= COPIED_BYTES {
                return Some(edit);
            }
            let oldest = self.copied.pop_front()?;
            contents.remove(&oldest);
            self.synced.insert(oldest.birth);
        }
    }

    /// Whether all of an inode counts as synced. `created` is the time of its creation.
    pub(super) fn is_synced(&self, inode: &Inode, created: SystemTime) -> bool {
        self.synced.contains(&inode.birth)
            || self
                .mapped
                .get(&inode.id.number)
                .is_some_and(|synced| created <= *synced)
    }

    pub(super) fn forget(&mut self, file: &Inode) {
        self.synced.remove(&file.birth);
        self.mapped.remove(&file.id.number);
        self.copied.retain(|copied| copied.id != file.id);
    }

    /// Returns the files at the paths that were created with `O_SYNC`.
    pub(super) fn write_through(&self) -> impl Iterator<Item = Birth> {
        self.created
            .keys()
            .filter_map(|path| Some(Birth::of(&path.metadata().ok()?)))
    }

    /// Whether a file that was created with `O_SYNC` may have been moved into the directory. Any
    /// never-synced file there could then be that file. A move is ruled out only if each path was
    /// created once and still holds a file.
    pub(super) fn may_have_moved_write_through(&self) -> bool {
        !self
            .created
            .iter()
            .all(|(path, times)| *times == 1 && path.is_file())
    }
}
