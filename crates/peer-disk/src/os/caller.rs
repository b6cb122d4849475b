//! Inspects the descriptors, memory and paths of a thread that seccomp has suspended in a system
//! call.
//!
//! The methods return `None` if an argument of the system call is invalid. The kernel then runs the
//! system call, and reports the error to the thread.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use peer_base::os::procfs::{self, MapsEntry, ProcDir, ProcFields};
use rustix::fs::OFlags;

use super::inode::Inode;

/// A thread whose system call is suspended, represented by its directory in `/proc`.
pub(super) struct Caller(ProcDir);

pub(super) struct OpenFile {
    pub(super) inode: Inode,
    pub(super) flags: OFlags,
    pub(super) position: u64,
}

/// The process attributes that determine the owner and mode of a new file.
pub(super) struct Creator {
    pub(super) user: u32,
    pub(super) group: u32,
    pub(super) umask: u32,
}

impl Caller {
    pub(super) fn new(tid: u32) -> Self {
        Self(ProcDir::Id(tid))
    }

    /// Runs `inspect`. If permission is denied, runs it again as the user of the suspended thread.
    /// This is needed in containers, where even root cannot always inspect the processes of other
    /// users.
    pub(super) fn with_access<T>(&self, inspect: impl Fn() -> io::Result<T>) -> io::Result<T> {
        match inspect() {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                let owner = fs::metadata(self.0.path(""))?;
                let before = set_file_user((owner.uid(), owner.gid()));
                let inspected = inspect();
                set_file_user(before);
                inspected
            }
            inspected => inspected,
        }
    }

    /// The regular file or directory that `fd` is open on.
    pub(super) fn file(&self, fd: u64) -> io::Result<Option<OpenFile>> {
        let fd = fd as i32;
        let inode = Inode::resolve(&self.0.descriptor_path(fd), OFlags::empty())?;
        let Some(inode) = inode.filter(|inode| inode.kind.is_file() || inode.kind.is_dir()) else {
            return Ok(None);
        };
        let info = match self.0.descriptor_info(fd) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            info => info?,
        };
        let (flags, position) = (
            OFlags::from_bits_retain(field(&info, "flags", 8)? as u32),
            field(&info, "pos", 10)?,
        );
        Ok((!flags.contains(OFlags::PATH)).then_some(OpenFile {
            inode,
            flags,
            position,
        }))
    }

    /// Reads up to `length` bytes of the caller's memory, and stops at the first unmapped address.
    fn memory(&self, address: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let read = self
            .0
            .open_memory()?
            .read_at(&mut bytes, address)
            .unwrap_or(0);
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Reads up to `count` 64-bit words of the caller's memory, and stops at the first unmapped
    /// address.
    pub(super) fn words(&self, address: u64, count: u64) -> io::Result<Vec<u64>> {
        let count = u16::try_from(count).unwrap_or(u16::MAX);
        let bytes = self.memory(address, usize::from(count) * size_of::<u64>())?;
        Ok(bytes
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(u64::from_ne_bytes)
            .collect())
    }

    /// Translates the directory and path arguments of `openat` into a handle to the starting
    /// directory and a path relative to that directory.
    pub(super) fn path(
        &self,
        directory: u64,
        address: u64,
    ) -> io::Result<Option<(Inode, PathBuf)>> {
        let bytes = self.memory(address, libc::PATH_MAX as usize)?;
        let Some(end) = bytes.iter().position(|byte| *byte == 0) else {
            return Ok(None);
        };
        let path = Path::new(OsStr::from_bytes(&bytes[..end]));
        let starts = [
            (ProcDir::Own.path(""), "."),
            (ProcDir::OwnThread.path(""), "."),
            ("/dev/fd".into(), "fd"),
            ("/".into(), "root"),
        ];
        let absolute = starts
            .iter()
            .find_map(|(prefix, start)| Some((*start, path.strip_prefix(prefix).ok()?)));
        let (start, rest) = match (absolute, directory as i32) {
            (Some((start, rest)), _) => (start.to_owned(), rest),
            (None, libc::AT_FDCWD) => ("cwd".to_owned(), path),
            (None, fd) => (format!("fd/{fd}"), path),
        };
        Ok(Inode::resolve(&self.0.path(&start), OFlags::empty())?
            .map(|start| (start, rest.to_owned())))
    }

    /// The inode numbers of the shared mappings that overlap `range`.
    pub(super) fn mapped(&self, range: Range<u64>) -> io::Result<Vec<u64>> {
        let overlaps = |it: &MapsEntry<'_>| {
            it.permissions.ends_with('s') && it.start < range.end && range.start < it.end
        };
        Ok(procfs::mappings(&self.0.maps()?)
            .filter(overlaps)
            .filter_map(|it| it.inode())
            .collect())
    }

    pub(super) fn creator(&self) -> io::Result<Creator> {
        let status = self.0.status()?;
        let number = |name, radix| field(&status, name, radix).map(|number| number as u32);
        Ok(Creator {
            user: number("Uid", 10)?,
            group: number("Gid", 10)?,
            umask: number("Umask", 8)?,
        })
    }
}

/// The last number of a field. Of the user ids and the group ids, that is the one for file access.
fn field(fields: &ProcFields, name: &str, radix: u32) -> io::Result<u64> {
    let digits = fields
        .get(name)
        .and_then(|value| value.split_whitespace().last());
    u64::from_str_radix(digits.unwrap_or_default(), radix)
        .map_err(|_| io::Error::other(format!("cannot read the field `{name}` from /proc")))
}

/// Sets the user and group with which this thread accesses files, if the kernel permits the change.
/// Returns the previous user and group.
fn set_file_user((user, group): (u32, u32)) -> (u32, u32) {
    use rustix::process::{dumpable_behavior, set_dumpable_behavior};
    /// Changing the file system user clears the dumpable flag of the whole process, so this
    /// function saves and restores the flag. Without this lock, a second thread could save the
    /// cleared flag and restore that wrong value.
    static CHANGING: peer_base::util::mutex::Mutex<()> = peer_base::util::mutex::Mutex::new(());
    let _changing = CHANGING.lock();
    let (dumpable, capabilities) = (dumpable_behavior(), rustix::thread::capabilities(None));
    // SAFETY: `setfsuid` and `setfsgid` accept any id, and affect only this thread.
    let before = unsafe { (libc::setfsuid(user) as u32, libc::setfsgid(group) as u32) };
    // Restore the capabilities that `setfsuid` has dropped. The kernel lets this thread inspect
    // another thread only if it has all the capabilities of that other thread. If restoring them
    // fails, the inspection reports an error.
    let _ = capabilities.and_then(|sets| rustix::thread::set_capabilities(None, sets));
    // Restoring the dumpable flag fails only if its value was 2, which only the kernel can set.
    // That failure is harmless, because `setfsuid` has not changed the flag in that case.
    let _ = dumpable.and_then(set_dumpable_behavior);
    before
}
