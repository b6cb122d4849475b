//! An index of the names in a large directory tree, which the kernel's notifications keep up to
//! date.
//!
//! The index uses a notification only to learn which entry has changed. It then reads that entry
//! from the real directory, so a creation, a removal and each half of a rename are handled alike.

use std::collections::{BTreeSet, HashMap};
use std::ffi::{OsStr, OsString};
use std::io;

use super::live_tree;
use crate::os::{EntryKey, Inode, InodeId, NameWatcher};

/// How often an update reads further changes before it gives up on a tree that keeps changing.
const MAX_UPDATE_ROUNDS: usize = 8;

/// If a directory has this many more changed names than entries, listing it is cheaper than
/// remembering the names.
const MAX_SURPLUS_CHANGES: usize = 1024;

pub(super) struct NameIndex {
    watcher: NameWatcher,
    /// Includes the directories that have been moved out of the tree.
    directories: HashMap<InodeId, IndexedDirectory>,
    /// The hard links of each inode, by inode number.
    links: HashMap<u64, BTreeSet<EntryKey>>,
}

struct IndexedDirectory {
    inode: Inode,
    entries: HashMap<OsString, InodeId>,
    /// The names that have changed since `take_changed_names`. `None` if any name may have changed.
    changed_names: Option<BTreeSet<OsString>>,
}

impl NameIndex {
    pub(super) fn new(root: &Inode) -> io::Result<Self> {
        let mut index = Self {
            watcher: NameWatcher::new()?,
            directories: HashMap::new(),
            links: HashMap::new(),
        };
        let entries = index.add_directory(root)?;
        index.read_entries(entries)?;
        Ok(index)
    }

    /// Reads the changes. Returns whether the index has caught up with them. If not, it may lack a
    /// file that is being renamed. After an error, the index is of no use.
    pub(super) fn update(&mut self) -> io::Result<bool> {
        for _ in 0..MAX_UPDATE_ROUNDS {
            let changed_entries = self.watcher.take_changes()?;
            if changed_entries.is_empty() {
                return Ok(true);
            }
            self.read_entries(changed_entries)?;
        }
        Ok(false)
    }

    /// Returns the directory and the name of each hard link to an inode with this number.
    pub(super) fn links(&self, inode_number: u64) -> impl Iterator<Item = (&Inode, &OsString)> {
        self.links
            .get(&inode_number)
            .into_iter()
            .flatten()
            .map(|entry| (&self.directories[&entry.directory].inode, &entry.name))
    }

    /// Returns the names in a directory that have changed since the last call, if these are known.
    pub(super) fn take_changed_names(&mut self, directory: InodeId) -> Option<BTreeSet<OsString>> {
        let directory = self.directories.get_mut(&directory)?;
        directory.changed_names.replace(BTreeSet::new())
    }

    pub(super) fn mark_changed(&mut self, directory: InodeId, name: &OsStr) {
        let Some(directory) = self.directories.get_mut(&directory) else {
            return;
        };
        let Some(changed_names) = &mut directory.changed_names else {
            return;
        };

        let is_new = changed_names.insert(name.to_owned());
        if is_new && changed_names.len() > directory.entries.len() + MAX_SURPLUS_CHANGES {
            directory.changed_names = None;
        }
    }

    /// Begins to watch a directory. Returns its entries, which the caller must read.
    fn add_directory(&mut self, inode: &Inode) -> io::Result<Vec<EntryKey>> {
        // The watch begins before the listing, so that no change falls between them.
        self.watcher.watch(inode)?;
        let directory = IndexedDirectory {
            inode: inode.clone(),
            entries: HashMap::new(),
            changed_names: None,
        };
        self.directories.insert(inode.id, directory);

        let names = inode.list()?.into_keys();
        let entries = names.map(|name| EntryKey {
            directory: inode.id,
            name,
        });
        Ok(entries.collect())
    }

    /// Updates these entries from the real tree, and adds the directories that appear in them.
    fn read_entries(&mut self, mut entries: Vec<EntryKey>) -> io::Result<()> {
        while let Some(entry) = entries.pop() {
            let Some(inode) = self.read_entry(entry)? else {
                continue;
            };
            if inode.kind.is_dir() && !self.directories.contains_key(&inode.id) {
                let new_entries = self.add_directory(&inode)?;
                entries.extend(new_entries);
            }
        }
        Ok(())
    }

    /// Updates one entry from the real tree. Returns the inode that the index now has there.
    fn read_entry(&mut self, entry: EntryKey) -> io::Result<Option<Inode>> {
        self.mark_changed(entry.directory, &entry.name);
        let Some(directory) = self.directories.get_mut(&entry.directory) else {
            return Ok(None);
        };

        let old_id = directory.entries.remove(&entry.name);
        let new_inode = directory.inode.child(&entry.name)?;
        if let Some(inode) = &new_inode {
            directory.entries.insert(entry.name.clone(), inode.id);
        }

        if let Some(old_id) = old_id {
            self.remove_link(&entry, old_id)?;
        }
        // `remove_link` removes deleted directories from the index. A link is recorded only if its
        // directory is still there.
        if !self.directories.contains_key(&entry.directory) {
            return Ok(None);
        }

        if let Some(inode) = &new_inode {
            self.links.entry(inode.id.number).or_default().insert(entry);
        }
        Ok(new_inode)
    }

    /// Removes one link to `id`. If `id` is a deleted directory, also removes that directory and
    /// the links in it.
    fn remove_link(&mut self, entry: &EntryKey, id: InodeId) -> io::Result<()> {
        if let Some(links) = self.links.get_mut(&id.number) {
            links.remove(entry);
            if links.is_empty() {
                self.links.remove(&id.number);
            }
        }

        let is_deleted_directory = match self.directories.get(&id) {
            Some(directory) => live_tree::link_count(&directory.inode)? == 0,
            None => false,
        };
        if !is_deleted_directory {
            return Ok(());
        }

        if let Some(deleted) = self.directories.remove(&id) {
            for (name, child) in deleted.entries {
                let directory = id;
                self.remove_link(&EntryKey { directory, name }, child)?;
            }
        }
        Ok(())
    }
}
