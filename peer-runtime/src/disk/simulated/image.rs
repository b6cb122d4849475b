//! The image of a disk: the file names and contents that survive a power loss. If it is uncertain whether data was
//! synced, the data is treated as synced.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::content::{CAPACITY, Content};
use super::live::{self, about};
use super::names::{Changes, Names};
use crate::os::disk::{Birth, Inode, InodeId, timestamp_barrier};

/// Limits the memory used for files that were deleted, but whose deletion was not synced. If these files exceed
/// `DELETED_BYTES` in size or `DELETED_FILES` in number, all directories are synced, as in a file system's journal
/// commit.
const DELETED_BYTES: u64 = 256 << 20;
const DELETED_FILES: usize = 1000;

/// The change time and the length of an inode.
type Stamp = (i64, i64, u64);

pub(super) struct Image {
    pub(super) names: Names,
    /// The durable content of each file. A file without an entry is empty after a power loss.
    pub(super) contents: HashMap<InodeId, Content>,
    size: u64,
    /// The values of `size` and `contents.len()` at the last search for deleted files.
    searched_at: (u64, usize),
    /// The relative paths of the files whose writes count as durable without a sync.
    pub(super) exempt: BTreeSet<PathBuf>,
    /// How many times each path outside the peer's directory was created with `O_SYNC`. The inodes of these files are
    /// unknown.
    pub(super) created_elsewhere: HashMap<PathBuf, u32>,
    /// The files whose writes are durable without a sync. The set is cleared when the process ends.
    write_through: HashSet<Birth>,
    /// The inodes that were synced while they were outside the peer's directory. Their content is copied into the image
    /// if they later get a name inside it.
    synced_elsewhere: HashSet<Birth>,
    /// When each memory-mapped file outside the peer's directory was last synced. The key is the inode number, because
    /// nothing else is known about such a file. If a file with that number was created after the sync, it is a
    /// different file that has reused the number.
    mapped_elsewhere: HashMap<u64, SystemTime>,
    /// An inode that was created before this time counts as synced when it is moved into the directory.
    synced_before: SystemTime,
    /// The state of the directory when the last process ended. Any later change was made by the test.
    left: HashMap<Birth, Stamp>,
}

impl Image {
    pub(super) fn empty(path: &Path) -> io::Result<Self> {
        let (contents, write_through, synced_elsewhere, left, searched_at, exempt, created_elsewhere) =
            Default::default();
        let (names, synced_before) = (Names::new(root_at(path)?)?, SystemTime::UNIX_EPOCH);
        Ok(Self {
            names,
            contents,
            size: 0,
            searched_at,
            exempt,
            created_elsewhere,
            write_through,
            synced_elsewhere,
            mapped_elsewhere: HashMap::new(),
            synced_before,
            left,
        })
    }

    /// Returns the inode's path relative to the peer's directory, or `None` if the inode is not on this disk.
    pub(super) fn locate(&self, inode: &Inode) -> io::Result<Option<PathBuf>> {
        let mut path = inode.path()?;
        if !path.starts_with(&self.names.path) && !self.names.contains(inode.id) {
            let Some(link) = live::links(&self.names.path, inode)?.pop() else { return Ok(None) };
            path = link.inode.path()?;
        }
        Ok(Some(self.names.relative(&path)))
    }

    /// Finds the file on this disk that has the given inode number.
    pub(super) fn find(&self, number: u64) -> io::Result<Option<Inode>> {
        if let Some(known) = self.names.inodes().find(|inode| inode.id.number == number && inode.kind.is_file()) {
            return Ok(Some(known.clone()));
        }
        let found = live::walk(&self.names.path)?.into_iter().find(|(_, file)| file.ino() == number && file.is_file());
        found.map_or(Ok(None), |(path, _)| Inode::at(&path))
    }

    pub(super) fn sync(&mut self, inode: &Inode) -> io::Result<()> {
        // For a file with synchronous writes (`O_SYNC`), sync only the name. Its content is copied once, when the
        // process ends.
        if self.write_through.contains(&inode.birth) && self.names.contains(inode.id) {
            let imports = self.sync_name(inode)?;
            return self.sync_each(imports, false);
        }
        self.sync_each(vec![inode.clone()], false)?;
        self.release_deleted()
    }

    pub(super) fn sync_mapped(&mut self, number: u64) -> io::Result<()> {
        let Some(file) = self.find(number)? else {
            self.mapped_elsewhere.insert(number, timestamp_barrier());
            return Ok(());
        };
        self.sync(&file)
    }

    fn release_deleted(&mut self) -> io::Result<()> {
        let (size, files) = self.searched_at;
        if self.size.abs_diff(size) < DELETED_BYTES / 4 && self.contents.len().abs_diff(files) < DELETED_FILES / 4 {
            return Ok(());
        }
        let deleted = self.names.inodes().filter(|inode| matches!(live::link_count(inode), Ok(0)));
        let sizes: Vec<u64> = deleted.filter_map(|inode| self.contents.get(&inode.id)).map(Content::size).collect();
        if sizes.len() > DELETED_FILES || sizes.iter().sum::<u64>() > DELETED_BYTES {
            self.sync_each(self.names.inodes().filter(|inode| inode.kind.is_dir()).cloned().collect(), false)?;
        }
        self.searched_at = (self.size, self.contents.len());
        Ok(())
    }

    /// Handles files that were created with `O_SYNC` outside the peer's directory and may have been moved into it.
    /// Their inodes are unknown, so any never-synced file in the directory could be one of them. A move is ruled out
    /// only if each of these paths was created once and still holds a file. Otherwise, all never-synced files are
    /// treated as durable.
    fn keep_possible_imports(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.created_elsewhere).iter().all(|(path, times)| *times == 1 && path.is_file()) {
            return Ok(());
        }
        for (path, inode) in self.names.tree() {
            if inode.kind.is_file() && !self.contents.contains_key(&inode.id) {
                self.copy(&inode)?;
                self.exempt.insert(self.names.relative(&path));
            }
        }
        Ok(())
    }

    /// Records a sync of an inode outside the peer's directory. The inode's ancestors count as synced too, because any
    /// of them may later be moved into the directory.
    fn sync_elsewhere(&mut self, inode: &Inode) -> io::Result<()> {
        let path = inode.path()?;
        let ancestors = path.ancestors().skip(1).take_while(|directory| !directory.starts_with(&self.names.path));
        let births = ancestors.filter_map(|directory| Some(Birth::of(&directory.metadata().ok()?)));
        self.synced_elsewhere.extend(births.chain([inode.birth]));
        Ok(())
    }

    pub(super) fn sync_all(&mut self) -> io::Result<()> {
        self.synced_before = timestamp_barrier();
        self.sync_each(vec![self.names.root.clone()], true)
    }

    pub(super) fn write_through(&mut self, inode: &Inode) -> io::Result<()> {
        if self.write_through.insert(inode.birth) { self.sync(inode) } else { Ok(()) }
    }

    /// Records that the peer's processes have ended. Their unsynced changes can still be lost, as they could in the
    /// page cache.
    pub(super) fn process_ended(&mut self) -> io::Result<()> {
        let mut written = std::mem::take(&mut self.write_through);
        written.extend(self.created_elsewhere.keys().filter_map(|path| Some(Birth::of(&path.metadata().ok()?))));
        self.sync_each(self.names.inodes().filter(|inode| written.contains(&inode.birth)).cloned().collect(), false)?;
        self.keep_possible_imports()?;
        self.left = self.walk()?.map(|(_, metadata)| (Birth::of(&metadata), stamp(&metadata))).collect();
        timestamp_barrier();
        Ok(())
    }

    /// Marks as synced the changes that the test made while the peer was not running.
    pub(super) fn adopt_changes(&mut self) -> io::Result<()> {
        if root_at(&self.names.path)?.id != self.names.root.id {
            *self = Self::empty(&self.names.path)?;
        }
        if self.left.is_empty() {
            return self.sync_all();
        }
        self.synced_before = timestamp_barrier();
        let changed =
            self.walk()?.filter(|(_, metadata)| self.left.get(&Birth::of(metadata)) != Some(&stamp(metadata)));
        let changed = changed.filter_map(|(path, _)| Inode::at(&path).transpose()).collect::<io::Result<_>>()?;
        self.sync_each(changed, false)
    }

    fn walk(&self) -> io::Result<impl Iterator<Item = (PathBuf, Metadata)> + use<>> {
        Ok(live::walk(&self.names.path)?.into_iter().chain([(self.names.path.clone(), self.names.root.metadata()?)]))
    }

    fn sync_each(&mut self, mut inodes: Vec<Inode>, is_recursive: bool) -> io::Result<()> {
        let mut done = HashSet::new();
        while let Some(inode) = inodes.pop() {
            if !done.insert(inode.id) {
                continue;
            }
            inodes.extend(self.sync_name(&inode)?);
            if !self.names.contains(inode.id) {
                self.sync_elsewhere(&inode)?;
            } else if inode.kind.is_file() {
                self.copy(&inode)?;
            } else if is_recursive {
                inodes.extend(self.names.children(inode.id).map(|(_, child)| child.clone()));
            }
        }
        Ok(())
    }

    /// Makes the inode's name durable. Returns the inodes that were moved in from outside and whose content is already
    /// durable.
    fn sync_name(&mut self, inode: &Inode) -> io::Result<Vec<Inode>> {
        let Changes { added, removed } = self.names.sync(inode)?;
        for inode in removed {
            self.size -= self.contents.remove(&inode.id).map_or(0, |content| content.size());
            if live::link_count(&inode)? > 0 {
                self.synced_elsewhere.insert(inode.birth);
            } else {
                self.write_through.remove(&inode.birth);
            }
        }
        let mut imports = Vec::new();
        for inode in added {
            let metadata = inode.metadata()?;
            let created = metadata.created().or_else(|_| metadata.modified())?;
            let is_old = created <= self.synced_before;
            let was_mapped = self.mapped_elsewhere.remove(&inode.id.number).is_some_and(|synced| created <= synced);
            let is_synced = self.synced_elsewhere.remove(&inode.birth) || was_mapped;
            if is_synced || (is_old && !self.left.contains_key(&inode.birth)) || self.has_link_outside(&inode)? {
                imports.push(inode);
            }
        }
        Ok(imports)
    }

    /// Whether the file has a hard link outside the directory, through which another process may have synced it.
    fn has_link_outside(&self, inode: &Inode) -> io::Result<bool> {
        let count = live::link_count(inode)?;
        Ok(inode.kind.is_file() && count > 1 && live::links(&self.names.path, inode)?.len() < count)
    }

    fn copy(&mut self, inode: &Inode) -> io::Result<()> {
        let content = self.contents.entry(inode.id).or_default();
        let others = self.size - content.size();
        *content = content.updated(inode, CAPACITY - others)?;
        self.size = others + content.size();
        Ok(())
    }
}

fn root_at(path: &Path) -> io::Result<Inode> {
    let root = Inode::at(path)?.filter(|root| root.kind.is_dir() && root.path().is_ok_and(|real| real == path));
    root.ok_or_else(|| io::Error::other("it is no longer a directory")).map_err(about(path))
}

fn stamp(metadata: &Metadata) -> Stamp {
    (metadata.ctime(), metadata.ctime_nsec(), metadata.len())
}
