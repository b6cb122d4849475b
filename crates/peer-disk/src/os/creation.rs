//! Creates a file on behalf of a peer that opens a new file with `O_SYNC`. The simulated disk must
//! learn the file's inode. If the kernel created the file, the peer could rename it before the disk
//! has looked it up.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::PathBuf;

use peer_seccomp::{Listener, Notification};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::caller::Creator;
use super::inode::{Inode, link_of};

/// How many symbolic links the kernel follows in one path.
const MOST_LINKS: usize = 40;

pub(crate) struct Creation {
    pub(crate) directory: Inode,
    name: OsString,
    flags: OFlags,
    mode: u32,
    creator: Creator,
}

/// What became of a [`Creation`]. The system call is still suspended.
pub(crate) enum Created {
    /// The caller waits for [`Creation::hand_over`].
    New(File, Inode),
    /// The name exists, so the kernel can execute the call.
    Existing(Option<Inode>),
    Failed(Errno),
}

impl Creation {
    /// Returns `None` if the directory does not exist.
    pub(super) fn plan(
        mut path: PathBuf,
        flags: OFlags,
        mode: u32,
        creator: Creator,
    ) -> io::Result<Option<Self>> {
        if !flags.intersects(OFlags::EXCL | OFlags::NOFOLLOW) {
            for _ in 0..MOST_LINKS {
                let Ok(target) = fs::read_link(&path) else {
                    break;
                };
                path.pop();
                path.push(target);
            }
        }
        let is_nameless = flags.contains(OFlags::TMPFILE);
        let place = if is_nameless {
            Some((&*path, ".".as_ref()))
        } else {
            path.parent().zip(path.file_name())
        };
        let Some((directory, name)) = place else {
            return Ok(None);
        };
        let directory = Inode::resolve(directory, OFlags::DIRECTORY)?;
        Ok(directory.map(|directory| Self {
            directory,
            name: name.to_owned(),
            flags,
            mode,
            creator,
        }))
    }

    pub(crate) fn path(&self) -> io::Result<PathBuf> {
        Ok(self.directory.path()?.join(&self.name))
    }

    pub(crate) fn perform(&self) -> io::Result<Created> {
        let Self {
            directory,
            name,
            flags,
            mode,
            creator,
        } = self;
        // `O_EXCL` has a different meaning together with `O_TMPFILE`, so it is not added there.
        let exclusive = if flags.contains(OFlags::TMPFILE) {
            OFlags::empty()
        } else {
            OFlags::EXCL
        };
        let file = match rustix::fs::openat(
            &directory.handle,
            name,
            *flags | exclusive | OFlags::CLOEXEC,
            Mode::RWXU,
        ) {
            Ok(file) => File::from(file),
            Err(Errno::EXIST) => return directory.child(name).map(Created::Existing),
            Err(errno) => return Ok(Created::Failed(errno)),
        };
        if creator.user != rustix::process::geteuid().as_raw() {
            fchown(&file, Some(creator.user), Some(creator.group))?;
        }
        file.set_permissions(Permissions::from_mode(mode & 0o7777 & !creator.umask))?;
        let inode = Inode::resolve(&link_of(&file), OFlags::empty())?.ok_or(Errno::NOENT)?;
        Ok(Created::New(file, inode))
    }

    /// Answers the suspended system call with the new file. Returns whether the caller got it.
    pub(crate) fn hand_over(&self, file: File, listener: &Listener, call: &Notification) -> bool {
        let is_taken =
            listener.answer_with_descriptor(call, file, self.flags.contains(OFlags::CLOEXEC));
        if !is_taken {
            // The caller may retry with `O_EXCL`. The removal fails harmlessly for an unnamed
            // `O_TMPFILE` file.
            let _ = fs::remove_file(self.directory.link().join(&self.name));
        }
        is_taken
    }
}
