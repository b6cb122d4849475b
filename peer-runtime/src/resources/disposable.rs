//! Marks a directory that nobody needs once its process has ended, and removes those of earlier processes.
//!
//! Shared servers are cleaned up after their runner has exited. A container that ends with the runner leaves no time for
//! that. The process holds a lock, which other containers can see, unlike its pid.

use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FlockOperation, XattrFlags, flock, fremovexattr, fsetxattr};

use super::retention::attribute;
use crate::os::{directory, secure_dir};

/// Its value is the directory's name, so a directory that the user has renamed stays.
const MARK: &str = "user.peer.disposable";

/// The lock on a marked directory. Dropping it removes the mark.
#[derive(Debug)]
pub(super) struct Disposable(File);

impl Disposable {
    /// Returns `None` on a file system without locks or extended attributes.
    pub(super) fn mark(directory: &Path) -> Option<Self> {
        sweep(directory.parent()?);
        let file = lock(directory)?;
        fsetxattr(&file, MARK, directory.file_name()?.as_encoded_bytes(), XattrFlags::empty()).ok()?;
        Some(Self(file))
    }
}

impl Drop for Disposable {
    fn drop(&mut self) {
        // The directory may be gone.
        let _ = fremovexattr(&self.0, MARK);
    }
}

fn lock(directory: &Path) -> Option<File> {
    File::open(directory).ok().filter(|file| flock(file, FlockOperation::NonBlockingLockExclusive).is_ok())
}

fn sweep(parent: &Path) {
    let is_marked = |path: &Path| attribute(path, MARK).is_some_and(|name| path.file_name() == Some(name.as_ref()));
    for path in fs::read_dir(parent).into_iter().flatten().flatten().map(|entry| entry.path()) {
        // The owner may remove the mark and release the lock after the first check.
        if is_marked(&path)
            && secure_dir::is_own(&path)
            && let Some(_lock) = lock(&path)
            && is_marked(&path)
        {
            // The next run tries again.
            let _ = directory::remove(&path);
        }
    }
}
