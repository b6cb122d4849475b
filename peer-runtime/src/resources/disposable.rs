//! Marks a directory that nobody needs once its process and its run have ended, and removes those
//! of earlier runs.
//!
//! Shared servers are cleaned up after their runner has exited. A container that ends with the
//! runner leaves no time for that. The process holds a lock, which other containers can see, unlike
//! its pid.

use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FlockOperation, XattrFlags, flock, fremovexattr, fsetxattr};

use super::retention::{belongs_to_active_run, read_xattr};
use crate::os::{directory, secure_dir};

/// Its value is the directory's name, so a directory that the user has renamed stays.
const DISPOSABLE_XATTR: &str = "user.peer.disposable";

/// The lock on a marked directory. Dropping it removes the mark.
#[derive(Debug)]
pub(super) struct DisposableMark(File);

impl DisposableMark {
    /// Returns `None` on a file system without locks or extended attributes.
    pub(super) fn create(directory: &Path) -> Option<Self> {
        remove_abandoned(directory.parent()?);
        let file = try_lock(directory)?;
        fsetxattr(
            &file,
            DISPOSABLE_XATTR,
            directory.file_name()?.as_encoded_bytes(),
            XattrFlags::empty(),
        )
        .ok()?;
        Some(Self(file))
    }
}

impl Drop for DisposableMark {
    fn drop(&mut self) {
        // The directory may be gone.
        let _ = fremovexattr(&self.0, DISPOSABLE_XATTR);
    }
}

fn try_lock(directory: &Path) -> Option<File> {
    File::open(directory)
        .ok()
        .filter(|file| flock(file, FlockOperation::NonBlockingLockExclusive).is_ok())
}

fn remove_abandoned(parent: &Path) {
    let is_marked = |path: &Path| {
        read_xattr(path, DISPOSABLE_XATTR)
            .is_some_and(|name| path.file_name() == Some(name.as_ref()))
    };
    for path in fs::read_dir(parent)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
    {
        // The owner may remove the mark and release the lock after the first check.
        if is_marked(&path)
            && secure_dir::is_own(&path)
            && !belongs_to_active_run(&path)
            && let Some(_lock) = try_lock(&path)
            && is_marked(&path)
        {
            // The next run tries again.
            let _ = directory::remove(&path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::retention;
    use super::*;

    #[test]
    fn a_directory_stays_while_it_is_locked_or_its_run_goes_on() {
        let parent =
            std::env::temp_dir().join(peer_base::util::name::random_name("peer-disposable"));
        secure_dir::create(&parent).unwrap();
        let all = ["locked", "in_run", "abandoned"].map(|name| parent.join(name));
        all.iter()
            .for_each(|path| secure_dir::create(path).unwrap());
        retention::mark_owner(&all[1], u32::MAX, std::process::id());
        let marks = all.each_ref().map(|path| DisposableMark::create(path));
        // A kill releases the lock, and leaves the mark.
        marks[1..]
            .iter()
            .flatten()
            .for_each(|mark| flock(&mark.0, FlockOperation::Unlock).unwrap());
        remove_abandoned(&parent);
        assert_eq!(
            all.map(|path| path.exists()),
            [true, true, marks[2].is_none()]
        );
        fs::remove_dir_all(parent).unwrap();
    }
}
