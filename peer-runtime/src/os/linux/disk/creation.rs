//! Creates a file on behalf of a peer that opens a new file with `O_SYNC`. The simulated disk must learn the file's
//! inode. If the kernel created the file, the peer could rename it before the disk has looked it up.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::PathBuf;

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::caller::Creator;
use super::inode::{Inode, link_of};
use crate::os::linux::seccomp::{Answer, Listener, Notification};

/// How many symbolic links the kernel follows in one path.
const MOST_LINKS: usize = 40;

pub(crate) struct Creation {
    pub(crate) directory: Inode,
    name: OsString,
    flags: OFlags,
    mode: u32,
    creator: Creator,
}

impl Creation {
    /// Returns `None` if the directory does not exist.
    pub(super) fn plan(mut path: PathBuf, flags: OFlags, mode: u32, creator: Creator) -> io::Result<Option<Self>> {
        if !flags.intersects(OFlags::EXCL | OFlags::NOFOLLOW) {
            for _ in 0..MOST_LINKS {
                let Ok(target) = fs::read_link(&path) else { break };
                path.pop();
                path.push(target);
            }
        }
        let is_nameless = flags.contains(OFlags::TMPFILE);
        let place = if is_nameless { Some((&*path, ".".as_ref())) } else { path.parent().zip(path.file_name()) };
        let Some((directory, name)) = place else { return Ok(None) };
        let directory = Inode::resolve(directory, OFlags::DIRECTORY)?;
        Ok(directory.map(|directory| Self { directory, name: name.to_owned(), flags, mode, creator }))
    }

    pub(crate) fn path(&self) -> io::Result<PathBuf> {
        Ok(self.directory.path()?.join(&self.name))
    }

    /// Creates the file and answers the suspended system call. Returns the file's inode, or `None` if the call failed.
    pub(crate) fn perform(&self, listener: &Listener, call: &Notification) -> io::Result<Option<Inode>> {
        let Self { directory, name, flags, mode, creator } = self;
        // `O_EXCL` has a different meaning together with `O_TMPFILE`, so it is not added there.
        let exclusive = if flags.contains(OFlags::TMPFILE) { OFlags::empty() } else { OFlags::EXCL };
        let file = match rustix::fs::openat(&directory.handle, name, *flags | exclusive | OFlags::CLOEXEC, Mode::RWXU) {
            Ok(file) => File::from(file),
            Err(Errno::EXIST) => {
                let existing = directory.child(name)?;
                listener.answer(call, Answer::Continue);
                return Ok(existing);
            }
            Err(errno) => {
                listener.answer(call, Answer::Error(errno));
                return Ok(None);
            }
        };
        if creator.user != rustix::process::geteuid().as_raw() {
            fchown(&file, Some(creator.user), Some(creator.group))?;
        }
        file.set_permissions(Permissions::from_mode(mode & 0o7777 & !creator.umask))?;
        let inode = Inode::resolve(&link_of(&file), OFlags::empty())?;
        if listener.answer_with_descriptor(call, file, flags.contains(OFlags::CLOEXEC)) {
            return Ok(inode);
        }
        // The caller did not get the descriptor, so remove the file: the caller may retry with `O_EXCL`. The removal
        // fails harmlessly for an unnamed `O_TMPFILE` file.
        let _ = fs::remove_file(directory.link().join(name));
        Ok(None)
    }
}
