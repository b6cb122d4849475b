//! Reads the real directory, as the peer sees it. The peer may modify the directory while any of
//! these functions runs.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::os::Inode;

/// The entries below a directory, by absolute path. Each directory sorts before its content.
pub(super) type Listing = BTreeMap<PathBuf, Metadata>;

/// Lists everything below `root`, and skips what vanishes meanwhile. Follows no symbolic link.
pub(super) fn walk(root: &Path) -> io::Result<Listing> {
    let mut listing = Listing::new();
    let mut directories = vec![root.to_owned()];

    while let Some(directory) = directories.pop() {
        let entries = none_if_gone(fs::read_dir(&directory)).map_err(with_path(&directory))?;
        let Some(entries) = entries else {
            continue;
        };

        for entry in entries {
            let entry = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)));
            let Some((path, metadata)) = none_if_gone(entry).map_err(with_path(&directory))? else {
                continue;
            };
            if metadata.is_dir() {
                directories.push(path.clone());
            }
            listing.insert(path, metadata);
        }
    }
    Ok(listing)
}

/// Turns the error for a path that no longer exists into `None`.
fn none_if_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Returns a function that puts `path` in front of the message of an error.
pub(super) fn with_path(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Returns the number of names that an inode has, inside or outside the peer's directory. It is 0
/// for a deleted inode.
pub(super) fn link_count(inode: &Inode) -> io::Result<usize> {
    let count = inode.metadata()?.nlink() as usize;
    if inode.kind.is_dir() {
        // The kernel also counts the entries `.` and `..` that lead to a directory.
        Ok(count.min(1))
    } else {
        Ok(count)
    }
}

/// Two readings of an inode give different stamps if the inode has changed in between, provided
/// that the clock of the timestamps has ticked (see `timestamp_barrier`).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ChangeStamp {
    ctime_seconds: i64,
    ctime_nanos: i64,
    length: u64,
}

impl ChangeStamp {
    pub(super) fn new(metadata: &Metadata) -> Self {
        Self {
            ctime_seconds: metadata.ctime(),
            ctime_nanos: metadata.ctime_nsec(),
            length: metadata.len(),
        }
    }
}
