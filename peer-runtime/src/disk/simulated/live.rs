//! Reads the real directory, as the peer sees it. The peer may modify the directory while any of these functions runs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::os::disk::{Inode, InodeId};

/// The maximum number of attempts to find a file that the peer keeps renaming during the search.
const ATTEMPTS: usize = 10_000;

/// A directory entry (hard link) that refers to an inode.
pub(super) struct Link {
    pub(super) directory: Inode,
    pub(super) name: OsString,
    pub(super) inode: Inode,
}

/// Lists everything below `root`, each directory before its content. Follows no symbolic link.
pub(super) fn walk(root: &Path) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let (mut found, mut directories) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(directory) = directories.pop() {
        let entries = unless_gone(fs::read_dir(&directory)).map_err(about(&directory))?;
        for entry in entries.into_iter().flatten() {
            let entry = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)));
            let Some((path, metadata)) = unless_gone(entry).map_err(about(&directory))? else { continue };
            if metadata.is_dir() {
                directories.push(path.clone());
            }
            found.insert(path, metadata);
        }
    }
    Ok(found)
}

fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        result => result.map(Some),
    }
}

/// Adds the path to an error.
pub(super) fn about(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Returns the number of hard links to an inode, inside or outside the peer's directory.
pub(super) fn link_count(inode: &Inode) -> io::Result<usize> {
    let count = inode.metadata()?.nlink() as usize;
    Ok(if inode.kind.is_dir() { count.min(1) } else { count })
}

/// Returns the inode's hard links below `root`.
pub(super) fn links(root: &Path, inode: &Inode) -> io::Result<Vec<Link>> {
    let mut previous = None;
    for _ in 0..ATTEMPTS {
        let (count, path) = (link_count(inode)?, inode.path()?);
        if count == 0 {
            return Ok(Vec::new());
        }
        if count == 1
            && let Some(link) = link_at(&path, inode.id)?
        {
            return Ok(if path.starts_with(root) { vec![link] } else { Vec::new() });
        }
        if count == 1 && is_name_below(root, &path) {
            continue; // The file was just renamed, so try again.
        }
        let mut paths = walk(root)?;
        paths.retain(|_, metadata| InodeId::of(metadata) == inode.id);
        let links =
            paths.keys().filter_map(|path| link_at(path, inode.id).transpose()).collect::<io::Result<Vec<_>>>()?;
        // Links that the walk did not find are either outside `root` or were hidden by a concurrent rename. If a second
        // walk gives the same result, they are outside.
        let outcome = Some((path, paths.keys().cloned().collect::<Vec<_>>()));
        if links.len() >= count || (links.len() == paths.len() && outcome == previous) {
            return Ok(links);
        }
        previous = outcome;
    }
    Err(about(&inode.path()?)(io::Error::other("the file keeps being renamed")))
}

fn is_name_below(root: &Path, path: &Path) -> bool {
    path.starts_with(root) && !path.as_os_str().as_encoded_bytes().ends_with(b" (deleted)")
}

fn link_at(path: &Path, id: InodeId) -> io::Result<Option<Link>> {
    let Some((parent, name)) = path.parent().zip(path.file_name()) else { return Ok(None) };
    let Some(directory) = Inode::at(parent)? else { return Ok(None) };
    let inode = directory.child(name)?.filter(|inode| inode.id == id);
    Ok(inode.map(|inode| Link { directory, name: name.to_owned(), inode }))
}
