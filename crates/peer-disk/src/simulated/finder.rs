//! Finds hard links and changed names in the real directory. It searches the directory until that
//! has become expensive, and then builds an index. Small directories need no index, and the kernel
//! limits the number of inotify instances, of which each index takes one.
//!
//! The index can lag behind, because the kernel reports a name only after other threads can see it.
//! So by default it serves only the search for hard links, which compares its result with the
//! inode's link count. A missed name would blame the server for lost data, so a sync of a directory
//! relies on the index only with `incremental_syncs`.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::index::NameIndex;
use super::live_tree::{self, with_path};
use crate::os::{Inode, InodeId};

/// The maximum number of attempts to find a file that the peer keeps renaming during the search.
const MAX_SEARCH_ATTEMPTS: usize = 10_000;

/// A search of this many names is cheap, so only its further names count towards an index.
const FREE_NAMES_PER_SEARCH: usize = 32;

/// The index is built once the searches have read more than this many names.
const NAMES_READ_BEFORE_INDEX: usize = 4096;

/// A directory entry (hard link) that refers to an inode.
pub(super) struct Link {
    pub(super) directory: Inode,
    pub(super) name: OsString,
    /// The inode, opened through this entry.
    pub(super) inode: Inode,
}

pub(super) struct LinkFinder {
    root: Inode,
    root_path: PathBuf,
    index: Option<NameIndex>,
    /// How many names have been read since the last attempt to build the index.
    names_read: usize,
    /// Whether the index also tells which names a sync of a directory must read.
    is_incremental: bool,
}

/// What one attempt to find the hard links of an inode has seen.
#[derive(PartialEq, Eq)]
struct SearchResult {
    /// The path of the inode's own handle.
    opened_path: PathBuf,
    /// The paths below the root that led to an inode with the same number.
    candidates: BTreeSet<PathBuf>,
}

impl LinkFinder {
    pub(super) fn new(root: &Inode, is_incremental: bool) -> io::Result<Self> {
        Ok(Self {
            root: root.clone(),
            root_path: root.path()?,
            index: None,
            names_read: 0,
            is_incremental,
        })
    }

    /// Records that a search or a listing has read this many names.
    pub(super) fn count_names_read(&mut self, count: usize) {
        self.names_read += count.saturating_sub(FREE_NAMES_PER_SEARCH);
    }

    /// Builds or updates the index. Returns whether there is one that has caught up with all
    /// changes.
    ///
    /// After an error there is no index. That is harmless, because a search gives the same results.
    fn update_index(&mut self) -> bool {
        if self.index.is_none() && self.names_read > NAMES_READ_BEFORE_INDEX {
            self.index = NameIndex::new(&self.root).ok();
            self.names_read = 0;
        }

        let Some(index) = &mut self.index else {
            return false;
        };
        match index.update() {
            Ok(has_caught_up) => has_caught_up,
            Err(_) => {
                self.index = None;
                false
            }
        }
    }

    /// Returns the names in a directory that have changed since the last call. After `None`, the
    /// caller must list the directory.
    pub(super) fn take_changed_names(&mut self, directory: InodeId) -> Option<BTreeSet<OsString>> {
        if !self.is_incremental {
            return None;
        }

        self.update_index();
        self.index.as_mut()?.take_changed_names(directory)
    }

    /// Makes the next call of `take_changed_names` return this name.
    pub(super) fn mark_changed(&mut self, directory: InodeId, name: &OsStr) {
        if let Some(index) = &mut self.index {
            index.mark_changed(directory, name);
        }
    }

    /// Finds the regular file below the root that has this inode number.
    pub(super) fn find_file(&mut self, inode_number: u64) -> io::Result<Option<Inode>> {
        let paths = self.find_paths(inode_number)?;
        let Some(path) = paths.first() else {
            return Ok(None);
        };
        Ok(Inode::at(path)?.filter(|inode| inode.kind.is_file()))
    }

    /// Returns the inode's hard links below the root.
    pub(super) fn find_links(&mut self, inode: &Inode) -> io::Result<Vec<Link>> {
        let mut previous_result = None;

        for _ in 0..MAX_SEARCH_ATTEMPTS {
            let link_count = live_tree::link_count(inode)?;
            let opened_path = inode.path()?;
            if link_count == 0 {
                return Ok(Vec::new());
            }

            // An inode with one name needs no search, unless its handle was opened by another name.
            if link_count == 1 {
                match open_link(&opened_path, inode.id)? {
                    Some(link) if opened_path.starts_with(&self.root_path) => {
                        return Ok(vec![link]);
                    }
                    Some(_) => return Ok(Vec::new()),
                    // The file was just renamed, so try again.
                    None if is_undeleted_path_below(&self.root_path, &opened_path) => continue,
                    None => {}
                }
            }

            let candidates = self.find_paths(inode.id.number)?;
            let links = open_links(&candidates, inode.id)?;
            let expected_count = candidates
                .iter()
                .filter(|path| !is_on_other_device(path, inode.id))
                .count();
            let result = Some(SearchResult {
                opened_path,
                candidates,
            });

            // Links that the search did not find are either outside the root or were hidden by a
            // concurrent rename. If each candidate was still there, and a second search gives the
            // same result, they are outside.
            let has_found_all = links.len() >= link_count;
            let is_stable = links.len() == expected_count && result == previous_result;
            if has_found_all || is_stable {
                return Ok(links);
            }
            previous_result = result;
        }

        let error = io::Error::other("the file keeps being renamed");
        Err(with_path(&inode.path()?)(error))
    }

    /// Returns the paths below the root that lead to an inode with this number.
    fn find_paths(&mut self, inode_number: u64) -> io::Result<BTreeSet<PathBuf>> {
        let is_index_current = self.update_index();
        if is_index_current && let Some(index) = &self.index {
            let mut paths = BTreeSet::new();
            for (directory, name) in index.links(inode_number) {
                let path = directory.path()?.join(name);
                // The index also has the directories that were moved out of the tree.
                if path.starts_with(&self.root_path) {
                    paths.insert(path);
                }
            }
            return Ok(paths);
        }

        let listing = live_tree::walk(&self.root_path)?;
        self.count_names_read(listing.len());
        Ok(listing
            .into_iter()
            .filter(|(_, metadata)| metadata.ino() == inode_number)
            .map(|(path, _)| path)
            .collect())
    }
}

/// Whether `path` leads to an inode with the number of `id` on another device.
fn is_on_other_device(path: &Path, id: InodeId) -> bool {
    path.symlink_metadata()
        .is_ok_and(|found| found.ino() == id.number && InodeId::new(&found) != id)
}

/// Whether `path` is below `root` and has not been deleted. `path` is a result of [`Inode::path`],
/// in which the kernel marks a deleted name by a suffix.
fn is_undeleted_path_below(root: &Path, path: &Path) -> bool {
    path.starts_with(root) && !path.as_os_str().as_encoded_bytes().ends_with(b" (deleted)")
}

/// Opens those of the paths that lead to the inode `id`.
fn open_links(paths: &BTreeSet<PathBuf>, id: InodeId) -> io::Result<Vec<Link>> {
    let mut links = Vec::new();
    for path in paths {
        if let Some(link) = open_link(path, id)? {
            links.push(link);
        }
    }
    Ok(links)
}

/// Opens the directory entry at `path`. Returns `None` unless it leads to the inode `id`.
fn open_link(path: &Path, id: InodeId) -> io::Result<Option<Link>> {
    let Some((parent, name)) = path.parent().zip(path.file_name()) else {
        return Ok(None);
    };
    let Some(directory) = Inode::at(parent)? else {
        return Ok(None);
    };

    match directory.child(name)? {
        Some(inode) if inode.id == id => Ok(Some(Link {
            directory,
            name: name.to_owned(),
            inode,
        })),
        _ => Ok(None),
    }
}
