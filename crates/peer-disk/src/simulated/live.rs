//! Reads the real directory, as the peer sees it. The peer may modify the directory while any of
//! these functions runs.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::os::Inode;

/// Lists everything below `root`, each directory before its content. Follows no symbolic link.
pub(super) fn walk(root: &Path) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let (mut found, mut directories) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(directory) = directories.pop() {
        let entries = unless_gone(fs::read_dir(&directory)).map_err(about(&directory))?;
        for entry in entries.into_iter().flatten() {
            let entry = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)));
            let Some((path, metadata)) = unless_gone(entry).map_err(about(&directory))? else {
                continue;
            };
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
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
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
    Ok(if inode.kind.is_dir() {
        count.min(1)
    } else {
        count
    })
}
