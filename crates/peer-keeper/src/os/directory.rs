//! Removes the directories of peers, and marks those that the keeper must spare.
//!
//! `std::fs::remove_dir_all` would also empty a file system that is mounted inside, such as a bind
//! mount of the user's data. So this module enters a directory only after `rmdir` has called it not
//! empty. For a mount point, `rmdir` fails with `EBUSY` instead.

use std::ffi::{OsStr, OsString};
use std::fs::{self, Permissions};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rustix::fs::{
    AtFlags, CWD, Dir, FileType, Mode, OFlags, chmodat, fchmod, fstat, openat, unlinkat,
};
use rustix::io::Errno;

/// The mode of a protected directory. A temp directory has no such mode before that.
const PROTECTED_MODE: u32 = 0o711;
/// The permission bits and the sticky bit.
pub const MODE_MASK: u32 = 0o1777;

/// Marks the temp directory of a scope, so that neither the keeper nor a later run removes it. The
/// mark is a mode, because a full disk may have no room for a file or a new name.
pub fn protect(path: &Path) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(PROTECTED_MODE))
}

/// Whether a directory has the mark of [`protect`].
pub fn is_protected(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|metadata| metadata.permissions().mode() & MODE_MASK == PROTECTED_MODE)
}

/// Removes a directory recursively, including subdirectories that lack permissions. The caller must
/// have a proof that the directory is its own.
///
/// It follows no link, and enters no mount point. After an error, it still removes the other
/// entries, and then returns the first error.
pub fn remove(path: &Path) -> io::Result<()> {
    let entry = DirectoryEntry {
        parent: CWD,
        name: path.as_os_str(),
        path,
    };
    // The test may already have removed the directory.
    ignore_not_found(match entry.remove_directory() {
        Err(_) if path.is_symlink() => entry.unlink(),
        result => result,
    })
}

/// A name in an open directory. A link that replaces one of its ancestors cannot redirect it.
struct DirectoryEntry<'a> {
    parent: BorrowedFd<'a>,
    name: &'a OsStr,
    /// The whole path, for error messages.
    path: &'a Path,
}

impl DirectoryEntry<'_> {
    fn remove(&self, kind: FileType) -> io::Result<()> {
        // Some file systems do not list the types of their entries.
        if !matches!(kind, FileType::Directory | FileType::Unknown) {
            return self.unlink();
        }
        match self.remove_directory() {
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => self.unlink(),
            result => result,
        }
    }

    fn unlink(&self) -> io::Result<()> {
        unlinkat(self.parent, self.name, AtFlags::empty()).map_err(|error| self.explain(error))
    }

    fn remove_directory(&self) -> io::Result<()> {
        let rmdir = || unlinkat(self.parent, self.name, AtFlags::REMOVEDIR);
        let result = match rmdir() {
            // POSIX allows both errors for a directory that is not empty.
            Err(Errno::NOTEMPTY | Errno::EXIST) => {
                self.remove_children()?;
                rmdir()
            }
            result => result,
        };
        result.map_err(|error| self.explain(error))
    }

    fn remove_children(&self) -> io::Result<()> {
        let directory = self.open_with_all_permissions()?;

        let mut result = Ok(());
        for (name, kind) in list(&directory)? {
            let child = DirectoryEntry {
                parent: directory.as_fd(),
                name: &name,
                path: &self.path.join(&name),
            };
            result = result.and(ignore_not_found(child.remove(kind)));
        }
        result
    }

    /// Opens this directory, and gives its owner the permissions to list and remove its entries.
    fn open_with_all_permissions(&self) -> io::Result<OwnedFd> {
        let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let open = || openat(self.parent, self.name, flags, Mode::empty());
        let directory = match open() {
            Err(Errno::ACCESS) => {
                chmodat(self.parent, self.name, Mode::RWXU, AtFlags::empty())?;
                open()?
            }
            result => result?,
        };

        if !Mode::from_raw_mode(fstat(&directory)?.st_mode).contains(Mode::RWXU) {
            fchmod(&directory, Mode::RWXU)?;
        }
        Ok(directory)
    }

    fn explain(&self, error: Errno) -> io::Error {
        if error != Errno::BUSY {
            return error.into();
        }
        let problem = format!("`{}` is a mount point, or in use", self.path.display());
        io::Error::new(io::ErrorKind::ResourceBusy, problem)
    }
}

/// Returns the name and the type of each entry.
fn list(directory: &OwnedFd) -> io::Result<Vec<(OsString, FileType)>> {
    let mut entries = Vec::new();
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name != "." && name != ".." {
            entries.push((name.to_owned(), entry.file_type()));
        }
    }
    Ok(entries)
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
