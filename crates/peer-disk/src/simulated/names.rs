//! Tracks the *durable* names: the directory entries that survive a power loss.
//!
//! A rename is atomic, even if only one of its two directories is synced. So whenever an inode
//! gains or loses a durable name, all its durable names are replaced with its current names. This
//! step is called *settling* the inode. Settling may take a name away from another inode, which is
//! then settled too.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};

use super::finder::{Finder, Link};
use super::live;
use crate::os::{Inode, InodeId};

/// The maximum number of times that a directory is listed. A listing is repeated if an entry
/// vanishes before it is opened.
const LISTINGS: usize = 4;

struct Record {
    inode: Inode,
    /// The inode's durable names, as pairs of parent directory and file name.
    names: BTreeSet<(InodeId, OsString)>,
    children: BTreeMap<OsString, InodeId>,
}

pub(super) struct Names {
    pub(super) path: PathBuf,
    pub(super) root: Inode,
    records: BTreeMap<InodeId, Record>,
    finder: Finder,
}

/// A durable directory entry, and the inode that it referred to before a change.
pub(super) struct NameEdit {
    directory: Inode,
    name: OsString,
    before: Option<Inode>,
}

/// The result of a sync: the inodes that gained their first durable name, and the inodes that lost
/// their last durable name.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) added: Vec<Inode>,
    pub(super) removed: Vec<Inode>,
    pub(super) edits: Vec<NameEdit>,
}

impl Names {
    pub(super) fn new(root: Inode, is_incremental: bool) -> io::Result<Self> {
        let records = BTreeMap::from([(root.id, Record::new(&root))]);
        Ok(Self {
            path: root.path()?,
            finder: Finder::new(&root, is_incremental)?,
            root,
            records,
        })
    }

    pub(super) fn contains(&self, id: InodeId) -> bool {
        self.records.contains_key(&id)
    }

    /// Returns the handle that is open for an inode with a durable name. Sharing it saves a
    /// descriptor.
    pub(super) fn inode(&self, id: InodeId) -> Option<Inode> {
        Some(self.records.get(&id)?.inode.clone())
    }

    pub(super) fn inodes(&self) -> impl Iterator<Item = &Inode> {
        self.records.values().map(|record| &record.inode)
    }

    pub(super) fn children(&self, directory: InodeId) -> impl Iterator<Item = (&OsString, &Inode)> {
        let children = self
            .records
            .get(&directory)
            .into_iter()
            .flat_map(|record| &record.children);
        children.filter_map(|(name, id)| Some((name, &self.records.get(id)?.inode)))
    }

    /// Returns all durable entries below the root. Each directory sorts before its content.
    pub(super) fn tree(&self) -> BTreeMap<PathBuf, Inode> {
        self.tree_before(std::iter::empty())
    }

    /// Returns the tree as it was before these edits, which must be the newest ones in their order.
    pub(super) fn tree_before<'a>(
        &'a self,
        edits: impl Iterator<Item = &'a NameEdit>,
    ) -> BTreeMap<PathBuf, Inode> {
        let mut edited = HashMap::<_, HashMap<_, _>>::new();
        for NameEdit {
            directory,
            name,
            before,
        } in edits
        {
            edited
                .entry(directory.id)
                .or_default()
                .entry(name)
                .or_insert(before.as_ref());
        }
        let (mut tree, mut directories) =
            (BTreeMap::new(), vec![(self.path.clone(), self.root.id)]);
        while let Some((path, directory)) = directories.pop() {
            let edited = edited.remove(&directory).unwrap_or_default();
            let unchanged = self
                .children(directory)
                .filter(|(name, _)| !edited.contains_key(name));
            for (name, inode) in unchanged.chain(
                edited
                    .iter()
                    .filter_map(|(name, before)| Some((*name, (*before)?))),
            ) {
                directories.push((path.join(name), inode.id));
                tree.insert(path.join(name), inode.clone());
            }
        }
        tree
    }

    /// Returns the inode's path relative to the peer's directory, or `None` if the inode is not on
    /// this disk.
    pub(super) fn locate(&mut self, inode: &Inode) -> io::Result<Option<PathBuf>> {
        let mut path = inode.path()?;
        if !path.starts_with(&self.path) && !self.contains(inode.id) {
            let Some(link) = self.finder.links(inode)?.pop() else {
                return Ok(None);
            };
            path = link.inode.path()?;
        }
        Ok(Some(self.relative(&path)))
    }

    /// Finds the file on this disk that has the given inode number.
    pub(super) fn find(&mut self, number: u64) -> io::Result<Option<Inode>> {
        match self
            .records
            .range(InodeId::with_number(number))
            .find(|(_, record)| record.inode.kind.is_file())
        {
            Some((_, known)) => Ok(Some(known.inode.clone())),
            None => self.finder.file(number),
        }
    }

    pub(super) fn has_link_inside(&mut self, inode: &Inode) -> io::Result<bool> {
        Ok(!self.finder.links(inode)?.is_empty())
    }

    pub(super) fn has_link_outside(&mut self, inode: &Inode) -> io::Result<bool> {
        let count = live::link_count(inode)?;
        Ok(inode.kind.is_file() && count > 1 && self.finder.links(inode)?.len() < count)
    }

    pub(super) fn relative(&self, path: &Path) -> PathBuf {
        let relative = path.strip_prefix(&self.path).unwrap_or(path);
        if relative.as_os_str().is_empty() {
            ".".into()
        } else {
            relative.to_owned()
        }
    }

    /// Whether the inode has exactly one durable path, and that path still leads to the inode. This
    /// is the fast path of most syncs.
    fn is_in_place(&self, mut id: InodeId) -> bool {
        while id != self.root.id {
            let record = self
                .records
                .get(&id)
                .filter(|record| record.names.len() == 1);
            match record.and_then(|record| record.names.first()) {
                Some((directory, name)) if self.records[directory].inode.has_child(name, id) => {
                    id = *directory
                }
                _ => return false,
            }
        }
        true
    }

    /// Makes the inode's path durable. If the inode is a directory, also makes its entries durable.
    pub(super) fn sync(&mut self, inode: &Inode) -> io::Result<Changes> {
        let mut update = Update::new(self);
        // Syncing a deleted file does not make the deletion durable.
        let links = live::link_count(inode)?;
        if links > 1 || (links == 1 && !update.names.is_in_place(inode.id)) {
            update.unsettled.push(inode.clone());
            update.settle_all()?;
        }
        if inode.kind.is_dir() && update.names.contains(inode.id) {
            update.read_directory(inode)?;
            update.settle_all()?;
        }
        Ok(update.finish())
    }

    /// Reverts the edits of the newest sync.
    pub(super) fn undo(&mut self, edits: Vec<NameEdit>) {
        let mut update = Update::new(self);
        for NameEdit {
            directory,
            name,
            before,
        } in edits.into_iter().rev()
        {
            update.assign(&directory, &name, before.as_ref());
            update.unsettled.push(directory);
        }
        let root = update.names.root.id;
        update.settled = update
            .unsettled
            .iter()
            .map(|inode| inode.id)
            .filter(|id| *id != root)
            .collect();
        update.finish();
    }
}

impl Record {
    fn new(inode: &Inode) -> Self {
        Self {
            inode: inode.clone(),
            names: BTreeSet::new(),
            children: BTreeMap::new(),
        }
    }
}

/// One sync in progress.
struct Update<'a> {
    names: &'a mut Names,
    unsettled: Vec<Inode>,
    settled: HashSet<InodeId>,
    added: Vec<Inode>,
    edits: Vec<NameEdit>,
}

impl<'a> Update<'a> {
    fn new(names: &'a mut Names) -> Self {
        Self {
            names,
            unsettled: Vec::new(),
            settled: HashSet::new(),
            added: Vec::new(),
            edits: Vec::new(),
        }
    }

    fn read_directory(&mut self, directory: &Inode) -> io::Result<()> {
        for _ in 0..LISTINGS {
            if let Some(changed) = self.names.finder.take_changed(directory.id) {
                // A missing entry may have just been renamed. Its new name is then among the next
                // changes.
                let mut is_complete = true;
                for name in changed {
                    is_complete &= self.read_name(directory, &name)?;
                }
                if is_complete {
                    break;
                }
                continue;
            }
            let listing = directory.list()?;
            self.names.finder.add_effort(listing.len());
            let durable = &self.record(directory).children;
            let differs =
                |name: &&OsString| listing.get(*name) != durable.get(*name).map(|id| &id.number);
            let changed: BTreeSet<OsString> = listing
                .keys()
                .chain(durable.keys())
                .filter(differs)
                .cloned()
                .collect();
            let mut is_complete = true;
            for name in changed {
                is_complete &= self.read_name(directory, &name)? || !listing.contains_key(&name);
            }
            if is_complete {
                break;
            }
        }
        Ok(())
    }

    /// Makes the current state of one directory entry durable. Returns whether the entry exists.
    fn read_name(&mut self, directory: &Inode, name: &OsStr) -> io::Result<bool> {
        let inode = directory.child(name)?;
        // An inode that is already in the image may still have an outdated durable name, so it must
        // be settled again.
        let known = inode.as_ref().and_then(|inode| self.names.inode(inode.id));
        if self.assign(directory, name, inode.as_ref()) {
            known.into_iter().for_each(|inode| self.unsettle(inode));
        }
        Ok(inode.is_some())
    }

    /// Points the durable entry `name` at `inode`, or removes the entry for `None`. Returns whether
    /// the entry changed.
    fn assign(&mut self, directory: &Inode, name: &OsStr, inode: Option<&Inode>) -> bool {
        let children = &mut self.record(directory).children;
        let displaced = match inode {
            Some(inode) => children.insert(name.to_owned(), inode.id),
            None => children.remove(name),
        };
        if displaced == inode.map(|inode| inode.id) {
            return false;
        }
        let before = displaced.and_then(|id| self.names.inode(id));
        let directory = self.record(directory).inode.clone();
        self.edits.push(NameEdit {
            directory: directory.clone(),
            name: name.to_owned(),
            before,
        });
        // The entry may now differ from the real one, so the next sync of the directory must read
        // it.
        self.names.finder.mark_changed(directory.id, name);
        let name = (directory.id, name.to_owned());
        if let Some(record) = displaced.and_then(|id| self.names.records.get_mut(&id)) {
            record.names.remove(&name);
            let displaced = record.inode.clone();
            self.unsettle(displaced);
        }
        if let Some(inode) = inode {
            self.record(inode).names.insert(name);
        }
        true
    }

    fn record(&mut self, inode: &Inode) -> &mut Record {
        self.names.records.entry(inode.id).or_insert_with(|| {
            self.added.push(inode.clone());
            Record::new(inode)
        })
    }

    fn unsettle(&mut self, inode: Inode) {
        self.settled.remove(&inode.id);
        self.unsettled.push(inode);
    }

    fn settle_all(&mut self) -> io::Result<()> {
        while let Some(inode) = self.unsettled.pop() {
            if inode.id != self.names.root.id && !self.settled.contains(&inode.id) {
                self.settle(&inode)?;
                self.settled.insert(inode.id);
            }
        }
        Ok(())
    }

    fn settle(&mut self, inode: &Inode) -> io::Result<()> {
        let mut former = self
            .names
            .records
            .get(&inode.id)
            .map(|record| record.names.clone())
            .unwrap_or_default();
        let links = self.names.finder.links(inode)?;
        for Link {
            directory,
            name,
            inode,
        } in &links
        {
            former.remove(&(directory.id, name.clone()));
            self.assign(directory, name, Some(inode));
            self.unsettled.push(directory.clone());
        }
        for (directory, name) in former {
            let directory = self.names.records[&directory].inode.clone();
            self.assign(&directory, &name, None);
            // If a rename has put another inode at this name, make the durable name point to that
            // inode. A rename is atomic, so the name must never be missing.
            if let Some(successor) = directory
                .child(&name)?
                .filter(|successor| successor.id != inode.id)
            {
                if self.names.contains(successor.id) {
                    self.unsettle(successor.clone());
                }
                self.assign(&directory, &name, Some(&successor));
            }
        }
        if links.is_empty() {
            // The inode has left the peer's directory. If it is a directory, remove its durable
            // entries, which settles its former children. A file that was moved from it to another
            // place in the peer's directory then survives a power loss.
            let children: Vec<OsString> = self
                .names
                .children(inode.id)
                .map(|(name, _)| name.clone())
                .collect();
            for name in children {
                self.assign(inode, &name, None);
            }
        }
        Ok(())
    }

    fn finish(self) -> Changes {
        let Self {
            names: Names { records, .. },
            mut settled,
            mut added,
            edits,
            ..
        } = self;
        settled.retain(|id| {
            records
                .get(id)
                .is_some_and(|record| record.names.is_empty() && record.children.is_empty())
        });
        added.retain(|inode| !settled.contains(&inode.id));
        let removed = settled
            .iter()
            .filter_map(|id| Some(records.remove(id)?.inode))
            .collect();
        Changes {
            added,
            removed,
            edits,
        }
    }
}
