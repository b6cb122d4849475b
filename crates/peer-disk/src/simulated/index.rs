//! An index of the names in a large directory tree, which the kernel's notifications keep up to
//! date.

use std::collections::{BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::io;

use super::live;
use crate::os::{Inode, InodeId, NameWatcher};

/// How often an update reads further changes before it gives up on a tree that keeps changing.
const ROUNDS: usize = 8;
/// If a directory has this many more changed names than entries, listing it is cheaper than
/// remembering the names.
const SURPLUS: usize = 1024;

pub(super) struct Index {
    watcher: NameWatcher,
    /// Includes the directories that have been moved out of the tree.
    directories: HashMap<InodeId, Directory>,
    /// The directory and the name of each hard link, by inode number.
    links: HashMap<u64, BTreeSet<(InodeId, OsString)>>,
}

struct Directory {
    inode: Inode,
    entries: HashMap<OsString, InodeId>,
    /// The names that have changed since `take_changed`. `None` if any name may have changed.
    changed: Option<BTreeSet<OsString>>,
}

impl Index {
    pub(super) fn new(root: &Inode) -> io::Result<Self> {
        let mut index = Self {
            watcher: NameWatcher::new()?,
            directories: HashMap::new(),
            links: HashMap::new(),
        };
        let names = index.add_directory(root)?;
        index.read(names)?;
        Ok(index)
    }

    /// Reads the changes. Returns whether the index has caught up with them. If not, it may lack a
    /// file that is being renamed. After an error, the index is of no use.
    pub(super) fn update(&mut self) -> io::Result<bool> {
        for _ in 0..ROUNDS {
            let changes = self.watcher.changes()?;
            if changes.is_empty() {
                return Ok(true);
            }
            self.read(changes)?;
        }
        Ok(false)
    }

    pub(super) fn links(&self, number: u64) -> impl Iterator<Item = (&Inode, &OsString)> {
        self.links
            .get(&number)
            .into_iter()
            .flatten()
            .map(|(directory, name)| (&self.directories[directory].inode, name))
    }

    /// Returns the names in a directory that have changed since the last call, if these are known.
    pub(super) fn take_changed(&mut self, directory: InodeId) -> Option<BTreeSet<OsString>> {
        self.directories
            .get_mut(&directory)?
            .changed
            .replace(BTreeSet::new())
    }

    pub(super) fn mark_changed(&mut self, directory: InodeId, name: &OsStr) {
        let Some(Directory {
            entries, changed, ..
        }) = self.directories.get_mut(&directory)
        else {
            return;
        };
        changed.take_if(|changed| {
            changed.insert(name.to_owned()) && changed.len() > entries.len() + SURPLUS
        });
    }

    /// Returns the names in the directory, which the caller must read.
    fn add_directory(&mut self, inode: &Inode) -> io::Result<Vec<(InodeId, OsString)>> {
        self.watcher.watch(inode)?;
        self.directories.insert(
            inode.id,
            Directory {
                inode: inode.clone(),
                entries: HashMap::new(),
                changed: None,
            },
        );
        Ok(inode
            .list()?
            .into_keys()
            .map(|name| (inode.id, name))
            .collect())
    }

    fn read(&mut self, mut names: Vec<(InodeId, OsString)>) -> io::Result<()> {
        while let Some((parent, name)) = names.pop() {
            self.mark_changed(parent, &name);
            let Some(directory) = self.directories.get_mut(&parent) else {
                continue;
            };
            let (old, new) = (
                directory.entries.remove(&name),
                directory.inode.child(&name)?,
            );
            directory
                .entries
                .extend(new.as_ref().map(|new| (name.clone(), new.id)));
            if let Some(old) = old {
                self.unlink(parent, name.clone(), old)?;
            }
            let Some(new) = new.filter(|_| self.directories.contains_key(&parent)) else {
                continue;
            };
            self.links
                .entry(new.id.number)
                .or_default()
                .insert((parent, name));
            if new.kind.is_dir() && !self.directories.contains_key(&new.id) {
                names.extend(self.add_directory(&new)?);
            }
        }
        Ok(())
    }

    /// Removes one link to `id`. If `id` is a deleted directory, also removes that directory.
    fn unlink(&mut self, parent: InodeId, name: OsString, id: InodeId) -> io::Result<()> {
        if self
            .links
            .get_mut(&id.number)
            .is_some_and(|links| links.remove(&(parent, name)) && links.is_empty())
        {
            self.links.remove(&id.number);
        }
        if let Some(directory) = self.directories.get(&id)
            && live::link_count(&directory.inode)? == 0
            && let Some(deleted) = self.directories.remove(&id)
        {
            deleted
                .entries
                .into_iter()
                .try_for_each(|(name, child)| self.unlink(id, name, child))?;
        }
        Ok(())
    }
}
