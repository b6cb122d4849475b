//! Marks a directory that a later process may have to remove, and removes such directories.
//!
//! The mark of the directory `NAME` is its empty file `peer.NAME.lock`. So a directory that the
//! user has renamed or copied has no mark. Each process that uses the directory holds a shared lock
//! on the mark. `hosts/command/start.sh` marks the builds in a host's cache in the same way.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{FlockOperation, flock};
use rustix::io::retry_on_intr;

use crate::os::secure_dir;
use crate::resources;

/// The locked mark of a directory. No process removes the directory while this value exists.
#[derive(Debug)]
pub(super) struct OwnershipMark {
    path: PathBuf,
    _lock: File,
}

impl OwnershipMark {
    /// Marks a directory that `peer` has created, locks the mark, and records the time of this use.
    pub(super) fn acquire(directory: &Path) -> io::Result<Self> {
        let path = mark_path(directory);
        // NFS grants a shared lock only on a file that is open for reading.
        let lock = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(&path)?;
        lock.set_modified(SystemTime::now())?;

        // On a file system without locks, `remove_unused` gets no lock either.
        let _ = retry_on_intr(|| flock(&lock, FlockOperation::LockShared));
        Ok(Self { path, _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

/// Removes the directories in `parent` whose names begin with `prefix`, and whose mark was last
/// acquired more than `min_age` ago.
///
/// Proof of ownership: the directory belongs to this user, is no link, and has the mark for its own
/// name. No process holds the lock on that mark.
pub(super) fn remove_unused(parent: &Path, prefix: &str, min_age: Duration) {
    let Ok(entries) = fs::read_dir(parent) else {
        return;
    };

    for entry in entries.flatten() {
        let name = entry.file_name();
        let directory = entry.path();
        if name.as_encoded_bytes().starts_with(prefix.as_bytes())
            && secure_dir::is_own(&directory)
            && let Some(_lock) = lock_if_unused(&mark_path(&directory), min_age)
        {
            // A failure only wastes disk space.
            let _ = resources::remove(&directory);
        }
    }
}

/// Takes the exclusive lock on a mark, if that exists and is older than `min_age`.
fn lock_if_unused(mark: &Path, min_age: Duration) -> Option<File> {
    // Check the age first, because the creator of a new mark may not have locked it yet.
    let acquired_at = mark.symlink_metadata().ok()?.modified().ok()?;
    if acquired_at.elapsed().ok()? <= min_age {
        return None;
    }

    // NFS grants an exclusive lock only on a file that is open for writing.
    let lock = File::options().append(true).open(mark).ok()?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive).ok()?;
    Some(lock)
}

fn mark_path(directory: &Path) -> PathBuf {
    let mut name = OsString::from("peer.");
    name.push(directory.file_name().unwrap_or_default());
    name.push(".lock");
    directory.join(name)
}
