//! Works as root on a directory tree that another user can change.
//!
//! That user could replace any entry with a link to a file of root. So each entry is opened
//! relative to its directory, and no link is followed.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown, lchown, symlink};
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
/// for it. Skips sockets, pipes and devices. An error in this entry also skips its children.
fn walk(
    parent: BorrowedFd<'_>,
    name: &OsStr,
    path: &Path,
    visit: &mut TreeVisitor<'_>,
) -> io::Result<()> {
    let stat = rustix::fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;

    match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory | FileType::RegularFile => {
            // The user may have replaced the entry since `statat`, with a link or with a fifo,
            // whose open would block.
            let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let file = File::from(rustix::fs::openat(parent, name, flags, Mode::empty())?);
            let metadata = file.metadata()?;

            visit(path, TreeEntry::Open(&file, &metadata))?;
            if metadata.is_dir() {
                walk_children(&file, path, visit)?;
            }
            Ok(())
        }
        FileType::Symlink => {
            let target = rustix::fs::readlinkat(parent, name, Vec::new())?;
            let link = TreeEntry::Link {
                target: OsStr::from_bytes(target.as_bytes()),
                owner: stat.st_uid,
            };
            visit(path, link)
        }
        _ => Ok(()),
    }
}

/// Calls [`walk`] for each entry of `directory`. An error in one entry does not stop the others,
/// and the first error is returned at the end. An entry that has vanished is no error.
fn walk_children(directory: &File, path: &Path, visit: &mut TreeVisitor<'_>) -> io::Result<()> {
    let mut first_error = None;
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name == "." || name == ".." {
            continue;
        }

        let walked = walk(directory.as_fd(), name, &path.join(name), visit);
        if let Err(error) = walked
            && error.kind() != io::ErrorKind::NotFound
            && first_error.is_none()
        {
            first_error = Some(error);
        }
    }

    match first_error {
        Some(error) => Err(error),
        None => Ok(()),
    }
}

/// Gives a directory and its files to `user`. A file with several names keeps its owner, because
/// one of the names may be elsewhere.
pub(crate) fn chown_tree(directory: &Path, user: &UserCredentials) -> io::Result<()> {
    if !directory.exists() {
        return Ok(());
    }

    walk(CWD, directory.as_os_str(), directory, &mut |_, entry| {
        let TreeEntry::Open(file, metadata) = entry else {
            return Ok(());
        };
        let has_one_name = metadata.is_dir() || metadata.nlink() == 1;
        if has_one_name && metadata.uid() != user.uid {
            fchown(file, Some(user.uid), Some(user.gid))?;
        }
        Ok(())
    })
}

/// Moves a directory, also to another file system.
pub(crate) fn move_tree(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            copy_tree(from, to)?;
            fs::remove_dir_all(from)
        }
        renamed => renamed,
    }
}

/// Copies a directory. The copy belongs to this user, and others cannot enter it. Links keep their
/// owner, which shows who has made them.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    walk(CWD, from.as_os_str(), to, &mut |path, entry| match entry {
        TreeEntry::Link { target, owner } => {
            symlink(target, path)?;
            lchown(path, Some(owner), None)
        }
        TreeEntry::Open(..) if path == to => peer_base::os::secure_dir::create(path),
        TreeEntry::Open(_, metadata) if metadata.is_dir() => {
            fs::create_dir(path)?;
            fs::set_permissions(path, plain_permissions(metadata))
        }
        TreeEntry::Open(file, metadata) => copy_file(file, metadata, path),
    })
}

fn copy_file(mut file: &File, metadata: &Metadata, to: &Path) -> io::Result<()> {
    let mut copy = File::create_new(to)?;
    if let Err(error) = io::copy(&mut file, &mut copy) {
        // On a full disk, a partial copy would take the room of all later files.
        let _ = fs::remove_file(to);
        return Err(error);
    }

    copy.set_modified(metadata.modified()?)?;
    copy.set_permissions(plain_permissions(metadata))
}

/// Returns the permissions without the setuid, setgid and sticky bits.
fn plain_permissions(metadata: &Metadata) -> Permissions {
    Permissions::from_mode(metadata.mode() & 0o777)
}
