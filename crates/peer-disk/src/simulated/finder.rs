//! Finds hard links and changed names in the real directory. It searches the directory until that
//! has become expensive, and then builds an index. Small directories need no index, and the kernel
//! limits their number.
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

use super::index::Index;
use super::live::{self, about, link_count};
use crate::os::{Inode, InodeId};

/// The maximum number of attempts to find a file that the peer keeps renaming during the search.
const ATTEMPTS: usize = 10_000;
/// A search of fewer names than this is cheap.
const FEW_NAMES: usize = 32;
/// The index is built once the other searches have read this many names.
const PATIENCE: usize = 4096;

/// A directory entry (hard link) that refers to an inode.
pub(super) struct Link {
    pub(super) directory: Inode,
    pub(super) name: OsString,
    pub(super) inode: Inode,
}

pub(super) struct Finder {
    root: Inode,
    path: PathBuf,
    index: Option<Index>,
    /// How many names have been read since the last attempt to build the index.
    effort: usize,
    /// Whether the index also tells which names a sync of a directory must read.
    is_incremental: bool,
}

impl Finder {
    pub(super) fn new(root: &Inode, is_incremental: bool) -> io::Result<Self> {
        Ok(Self {
            root: root.clone(),
            path: root.path()?,
            index: None,
            effort: 0,
            is_incremental,
        })
    }

    /// Records that a search or a listing has read this many names.
    pub(super) fn add_effort(&mut self, names: usize) {
        self.effort += names.saturating_sub(FEW_NAMES);
    }

    /// Builds or updates the index. Returns whether there is one that has caught up with all
    /// changes.
    fn update(&mut self) -> bool {
        // Errors are ignored, because a search gives the same results as the index.
        if self.index.is_none() && self.effort > PATIENCE {
            (self.index, self.effort) = (Index::new(&self.root).ok(), 0);
        }
        let updated = self.index.as_mut().map_or(Ok(false), Index::update);
        updated.inspect_err(|_| self.index = None).unwrap_or(false)
    }

    /// Returns the names in a directory that have changed since the last call. After `None`, the
    /// caller must list it.
    pub(super) fn take_changed(&mut self, directory: InodeId) -> Option<BTreeSet<OsString>> {
        if !self.is_incremental {
            return None;
        }
        self.update();
        self.index.as_mut()?.take_changed(directory)
    }

    /// Makes the next call of `take_changed` return this name.
    pub(super) fn mark_changed(&mut self, directory: InodeId, name: &OsStr) {
        self.index
            .iter_mut()
            .for_each(|index| index.mark_changed(directory, name));
    }

    /// Finds the file that has this inode number.
    pub(super) fn file(&mut self, number: u64) -> io::Result<Option<Inode>> {
        let paths = self.paths(number)?;
        let found = paths.first().map_or(Ok(None), |path| Inode::at(path))?;
        Ok(found.filter(|inode| inode.kind.is_file()))
    }

    /// Returns the inode's hard links below the root.
    pub(super) fn links(&mut self, inode: &Inode) -> io::Result<Vec<Link>> {
        let mut previous = None;
        for _ in 0..ATTEMPTS {
            let (count, path) = (link_count(inode)?, inode.path()?);
            if count == 0 {
                return Ok(Vec::new());
            }
            if count == 1
                && let Some(link) = link_at(&path, inode.id)?
            {
                return Ok(if path.starts_with(&self.path) {
                    vec![link]
                } else {
                    Vec::new()
                });
            }
            if count == 1 && is_name_below(&self.path, &path) {
                continue; // The file was just renamed, so try again.
            }
            let paths = self.paths(inode.id.number)?;
            let links = paths
                .iter()
                .filter_map(|path| link_at(path, inode.id).transpose());
            let links = links.collect::<io::Result<Vec<_>>>()?;
            // Links that the search did not find are either outside the root or were hidden by a
            // concurrent rename. If a second search gives the same result, they are outside.
            let are_all_valid = links.len()
                == paths
                    .iter()
                    .filter(|path| !is_namesake(path, inode.id))
                    .count();
            let outcome = Some((path, paths));
            if links.len() >= count || (are_all_valid && outcome == previous) {
                return Ok(links);
            }
            previous = outcome;
        }
        Err(about(&inode.path()?)(io::Error::other(
            "the file keeps being renamed",
        )))
    }

    /// Returns the paths below the root that lead to an inode with this number.
    fn paths(&mut self, number: u64) -> io::Result<BTreeSet<PathBuf>> {
        if self.update()
            && let Some(index) = &self.index
        {
            let paths = index
                .links(number)
                .map(|(directory, name)| Ok(directory.path()?.join(name)));
            let mut paths = paths.collect::<io::Result<BTreeSet<_>>>()?;
            paths.retain(|path| path.starts_with(&self.path));
            return Ok(paths);
        }
        let all = live::walk(&self.path)?;
        self.add_effort(all.len());
        Ok(all
            .into_iter()
            .filter(|(_, metadata)| metadata.ino() == number)
            .map(|(path, _)| path)
            .collect())
    }
}

/// Whether `path` leads to an inode with the number of `id` on another device.
fn is_namesake(path: &Path, id: InodeId) -> bool {
    path.symlink_metadata()
        .is_ok_and(|found| found.ino() == id.number && InodeId::of(&found) != id)
}

fn is_name_below(root: &Path, path: &Path) -> bool {
    path.starts_with(root) && !path.as_os_str().as_encoded_bytes().ends_with(b" (deleted)")
}

fn link_at(path: &Path, id: InodeId) -> io::Result<Option<Link>> {
    let Some((parent, name)) = path.parent().zip(path.file_name()) else {
        return Ok(None);
    };
    let Some(directory) = Inode::at(parent)? else {
        return Ok(None);
    };
    let inode = directory.child(name)?.filter(|inode| inode.id == id);
    Ok(inode.map(|inode| Link {
        directory,
        name: name.to_owned(),
        inode,
    }))
}
