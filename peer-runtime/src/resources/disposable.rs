//! Marks a directory that nobody needs once its process and its run have ended, and removes the
//! marked directories of earlier runs.
//!
//! Shared servers are cleaned up after their runner has exited. A container that ends with the
//! runner leaves no time for that, so a later run must remove their directories. The owning process
//! shows that it still runs by a lock on the directory, because other containers can see the lock
//! but not the pid. Another machine can see neither, so it leaves the directory.

use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{FlockOperation, XattrFlags, flock, fremovexattr, fsetxattr};

use super::liveness::{is_this_machine, machine_identity};
use super::retention::{belongs_to_active_run, read_xattr};
use crate::os::{directory, secure_dir};

/// The extended attribute that is the mark. Its value is the directory's name, so a directory that
/// the user has renamed stays.
const DISPOSABLE_XATTR: &str = "user.peer.disposable";
/// The extended attribute that names the machine on which the lock is held.
const MACHINE_XATTR: &str = "user.peer.machine";

/// The lock on a marked directory. Dropping it removes the mark.
#[derive(Debug)]
pub(super) struct DisposableMark(File);

impl DisposableMark {
    /// Locks and marks `directory`, after removing the abandoned directories beside it. Returns
    /// `None` on a file system without locks or extended attributes.
    pub(super) fn create(directory: &Path) -> Option<Self> {
        remove_abandoned(directory.parent()?);

        let lock = try_lock(directory)?;
        let machine = machine_identity();
        fsetxattr(
            &lock,
            MACHINE_XATTR,
            machine.as_bytes(),
            XattrFlags::empty(),
        )
        .ok()?;
        let name = directory.file_name()?.as_encoded_bytes();
        fsetxattr(&lock, DISPOSABLE_XATTR, name, XattrFlags::empty()).ok()?;
        Some(Self(lock))
    }
}

impl Drop for DisposableMark {
    fn drop(&mut self) {
        // The directory may be gone.
        let _ = fremovexattr(&self.0, DISPOSABLE_XATTR);
    }
}

fn try_lock(directory: &Path) -> Option<File> {
    let file = File::open(directory).ok()?;
    flock(&file, FlockOperation::NonBlockingLockExclusive).ok()?;
    Some(file)
}

fn is_marked(path: &Path) -> bool {
    read_xattr(path, DISPOSABLE_XATTR).is_some_and(|name| path.file_name() == Some(name.as_ref()))
}

/// Whether the lock of the directory may be held where this process cannot see it. Earlier releases
/// have recorded no machine.
fn is_from_other_machine(path: &Path) -> bool {
    read_xattr(path, MACHINE_XATTR).is_some_and(|machine| !is_this_machine(&machine))
}

/// Removes the marked directories in `parent` whose process and run have both ended.
///
/// Proof of ownership: the directory belongs to this user, is no link, and has a mark with its own
/// name from this machine. Its lock is free.
fn remove_abandoned(parent: &Path) {
    let Ok(entries) = fs::read_dir(parent) else {
        return;
    };

    for entry in entries.flatten() {
        let path = entry.path();
        if !is_marked(&path) || !secure_dir::is_own(&path) {
            continue;
        }
        if is_from_other_machine(&path) || belongs_to_active_run(&path) {
            continue;
        }
        // The owning process holds the lock for as long as it runs.
        let Some(_lock) = try_lock(&path) else {
            continue;
        };

        // The owner may have removed the mark and released the lock since the first check.
        if is_marked(&path) {
            // If the removal fails, the next run tries again.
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
            std::env::temp_dir().join(peer_base::text::unique_name::random_name("peer-disposable"));
        secure_dir::create(&parent).unwrap();
        let directories =
            ["locked", "in_run", "abandoned", "on_other_machine"].map(|name| parent.join(name));
        for path in &directories {
            secure_dir::create(path).unwrap();
        }
        retention::mark_owner(&directories[1], u32::MAX, std::process::id());
        let marks = directories
            .each_ref()
            .map(|path| DisposableMark::create(path));

        // A kill releases the lock, and leaves the mark.
        for mark in marks[1..].iter().flatten() {
            flock(&mark.0, FlockOperation::Unlock).unwrap();
        }

        if let Some(mark) = &marks[3] {
            fsetxattr(&mark.0, MACHINE_XATTR, b"other host/1", XattrFlags::empty()).unwrap();
        }
        let unmarked = parent.join("abandoned-2");
        secure_dir::create(&unmarked).unwrap();

        remove_abandoned(&parent);
        assert!(unmarked.exists());
        assert_eq!(
            directories.map(|path| path.exists()),
            [true, true, marks[2].is_none(), true]
        );
        fs::remove_dir_all(parent).unwrap();
    }
}
