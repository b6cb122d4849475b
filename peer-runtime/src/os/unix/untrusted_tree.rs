//! Works as root on a directory tree that another user can change.
//!
//! That user could replace any entry with a link to a file of root. So each entry is opened
//! relative to its directory, and no link is followed.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, fchown, lchown, symlink};
use std::path::Path;

use peer_keeper::os::UserCredentials;
use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags};

enum TreeEntry<'a> {
    /// A regular file or a directory.
    Open(&'a File, &'a Metadata),
    Link {
        target: &'a OsStr,
        owner: u32,
    },
}

type TreeVisitor<'a> = dyn FnMut(&Path, TreeEntry<'_>) -> io::Result<()> + 'a;

/// Visits the entry `name` of `parent`, and then all below it. `path` is the name that `visit` gets
/// for it. Skips sockets, pipes, devices and entries that vanish. After an error, it goes on, and
/// returns the first one.
fn walk(
    parent: BorrowedFd<'_>,
    name: &OsStr,
    path: &Path,
    visit: &mut TreeVisitor<'_>,
) -> io::Result<()> {
    let found = rustix::fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
    match FileType::from_raw_mode(found.st_mode) {
        FileType::Directory | FileType::RegularFile => {}
        FileType::Symlink => {
            let target = rustix::fs::readlinkat(parent, name, Vec::new())?;
            return visit(
                path,
                TreeEntry::Link {
                    target: OsStr::from_bytes(target.as_bytes()),
                    owner: found.st_uid,
                },
            );
        }
        _ => return Ok(()),
    }
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::openat(parent, name, flags, Mode::empty())?);
    let metadata = file.metadata()?;
    visit(path, TreeEntry::Open(&file, &metadata))?;
    let mut walked = Ok(());
    if metadata.is_dir() {
        for entry in Dir::read_from(&file)? {
            let entry = entry?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name != "." && name != ".." {
                match walk(file.as_fd(), name, &path.join(name), visit) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    below => walked = walked.and(below),
                }
            }
        }
    }
    walked
}

/// Gives a directory and its files to `user`. A file with several names keeps its owner, because
/// one of the names may be elsewhere.
pub(crate) fn chown_tree(directory: &Path, user: &UserCredentials) -> io::Result<()> {
    if !directory.exists() {
        return Ok(());
    }
    walk(
        CWD,
        directory.as_os_str(),
        directory,
        &mut |_, entry| match entry {
            TreeEntry::Open(file, found)
                if found.uid() != user.uid && (found.is_dir() || found.nlink() == 1) =>
            {
                fchown(file, Some(user.uid), Some(user.gid))
            }
            _ => Ok(()),
        },
    )
}

/// Moves a directory, also to another file system.
pub(crate) fn move_tree(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            copy_tree(from, to).and_then(|()| fs::remove_dir_all(from))
        }
        renamed => renamed,
    }
}

/// The copy belongs to this user, and others cannot enter it. Links keep their owner, which shows
/// who has made them.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    let plain =
        |found: &Metadata| std::os::unix::fs::PermissionsExt::from_mode(found.mode() & 0o777);
    walk(CWD, from.as_os_str(), to, &mut |path, entry| match entry {
        TreeEntry::Link { target, owner } => {
            symlink(target, path).and_then(|()| lchown(path, Some(owner), None))
        }
        TreeEntry::Open(..) if path == to => peer_base::os::secure_dir::create(path),
        TreeEntry::Open(_, found) if found.is_dir() => {
            fs::create_dir(path).and_then(|()| fs::set_permissions(path, plain(found)))
        }
        TreeEntry::Open(mut file, found) => {
            let mut copy = File::create_new(path)?;
            // On a full disk, a partial copy would take the room of all later files.
            io::copy(&mut file, &mut copy).inspect_err(|_| drop(fs::remove_file(path)))?;
            copy.set_modified(found.modified()?)?;
            copy.set_permissions(plain(found))
        }
    })
}
