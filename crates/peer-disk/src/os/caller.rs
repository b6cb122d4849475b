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

use peer_base::os::procfs::{self, ProcDir, ProcFields};
use peer_base::util::mutex::Mutex;
use rustix::fs::OFlags;
use rustix::process::{dumpable_behavior, set_dumpable_behavior};

use super::inode::Inode;

const OCTAL: u32 = 8;
const DECIMAL: u32 = 10;

/// A thread whose system call is suspended.
pub(super) struct Caller {
    proc_dir: ProcDir,
}

/// A file that the caller has open.
pub(super) struct OpenFile {
    pub(super) inode: Inode,
    pub(super) flags: OFlags,
    pub(super) position: u64,
}

/// A path that the caller has passed, in a form that has the same meaning in this process.
pub(super) struct PathArgument {
    /// The directory at which the path starts.
    pub(super) start: Inode,
    /// The path relative to `start`.
    pub(super) rest: PathBuf,
}

/// The process attributes that determine the owner and mode of a new file.
pub(super) struct Creator {
    pub(super) user: u32,
    pub(super) group: u32,
    pub(super) umask: u32,
}

/// The user and group with which a thread accesses files.
struct FileSystemIds {
    user: u32,
    group: u32,
}

impl Caller {
    pub(super) fn new(tid: u32) -> Self {
        Self {
            proc_dir: ProcDir::Id(tid),
        }
    }

    /// Runs `inspect`. If permission is denied, runs it again as the user of the suspended thread.
    /// This is needed in containers, where even root cannot always inspect the processes of other
    /// users.
    pub(super) fn with_access<T>(&self, inspect: impl Fn() -> io::Result<T>) -> io::Result<T> {
        match inspect() {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            result => return result,
        }

        let metadata = fs::metadata(self.proc_dir.path(""))?;
        let own_ids = replace_file_system_ids(FileSystemIds {
            user: metadata.uid(),
            group: metadata.gid(),
        });
        let result = inspect();
        replace_file_system_ids(own_ids);
        result
    }

    /// Returns the regular file or directory that `fd` is open on.
    pub(super) fn open_file(&self, fd: u64) -> io::Result<Option<OpenFile>> {
        let fd = fd as i32;
        let fd_path = self.proc_dir.descriptor_path(fd);
        let Some(inode) = Inode::open_handle(&fd_path, OFlags::empty())? else {
            return Ok(None);
        };
        if !inode.kind.is_file() && !inode.kind.is_dir() {
            return Ok(None);
        }

        let info = match self.proc_dir.descriptor_info(fd) {
            Ok(info) => info,
            // The descriptor was closed meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let flags = OFlags::from_bits_retain(parse_field(&info, "flags", OCTAL)? as u32);
        let position = parse_field(&info, "pos", DECIMAL)?;
        if flags.contains(OFlags::PATH) {
            // The kernel refuses to sync or write through such a descriptor.
            return Ok(None);
        }

        Ok(Some(OpenFile {
            inode,
            flags,
            position,
        }))
    }

    /// Reads up to `length` bytes of the caller's memory, and stops at the first unmapped address.
    fn read_memory(&self, address: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let memory = self.proc_dir.open_memory()?;
        let count = memory.read_at(&mut bytes, address).unwrap_or(0);
        bytes.truncate(count);
        Ok(bytes)
    }

    /// Reads up to `count` 64-bit words of the caller's memory, and stops at the first unmapped
    /// address.
    pub(super) fn read_words(&self, address: u64, count: u64) -> io::Result<Vec<u64>> {
        // The count comes from the caller, so it is limited before memory is allocated.
        let count = u16::try_from(count).unwrap_or(u16::MAX);
        let bytes = self.read_memory(address, usize::from(count) * size_of::<u64>())?;

        let (words, _partial_word) = bytes.as_chunks();
        Ok(words.iter().copied().map(u64::from_ne_bytes).collect())
    }

    /// Reads the directory and path arguments of `openat`.
    pub(super) fn read_path(
        &self,
        directory_fd: u64,
        address: u64,
    ) -> io::Result<Option<PathArgument>> {
        let bytes = self.read_memory(address, libc::PATH_MAX as usize)?;
        let Some(end) = bytes.iter().position(|byte| *byte == 0) else {
            return Ok(None);
        };
        let path = Path::new(OsStr::from_bytes(&bytes[..end]));

        let (proc_entry, rest) = match (split_absolute_path(path), directory_fd as i32) {
            (Some((proc_entry, rest)), _) => (proc_entry.to_owned(), rest),
            (None, libc::AT_FDCWD) => ("cwd".to_owned(), path),
            (None, fd) => (format!("fd/{fd}"), path),
        };

        let start = Inode::open_handle(&self.proc_dir.path(&proc_entry), OFlags::empty())?;
        Ok(start.map(|start| PathArgument {
            start,
            rest: rest.to_owned(),
        }))
    }

    /// Returns the inode numbers of the shared mappings that overlap a range of addresses.
    pub(super) fn mapped_inodes(&self, addresses: Range<u64>) -> io::Result<Vec<u64>> {
        let maps = self.proc_dir.maps()?;
        Ok(procfs::mappings(&maps)
            .filter(|mapping| mapping.permissions.ends_with('s'))
            .filter(|mapping| mapping.start < addresses.end && addresses.start < mapping.end)
            .filter_map(|mapping| mapping.inode())
            .collect())
    }

    pub(super) fn creator(&self) -> io::Result<Creator> {
        let status = self.proc_dir.status()?;
        Ok(Creator {
            user: parse_field(&status, "Uid", DECIMAL)? as u32,
            group: parse_field(&status, "Gid", DECIMAL)? as u32,
            umask: parse_field(&status, "Umask", OCTAL)? as u32,
        })
    }
}

/// Splits an absolute path of the caller into the entry of its directory in `/proc` at which the
/// path starts, and the rest. Returns `None` for a relative path.
///
/// The first three prefixes mean the process that resolves them, which would be this process.
fn split_absolute_path(path: &Path) -> Option<(&'static str, &Path)> {
    let proc_entries = [
        (ProcDir::Own.path(""), "."),
        (ProcDir::OwnThread.path(""), "."),
        ("/dev/fd".into(), "fd"),
        ("/".into(), "root"),
    ];

    for (prefix, proc_entry) in proc_entries {
        if let Ok(rest) = path.strip_prefix(prefix) {
            return Some((proc_entry, rest));
        }
    }
    None
}

/// Parses the last number of a field. Of the user ids and the group ids, that is the one for file
/// access.
fn parse_field(fields: &ProcFields, name: &str, radix: u32) -> io::Result<u64> {
    let digits = fields
        .get(name)
        .and_then(|value| value.split_whitespace().last());
    u64::from_str_radix(digits.unwrap_or_default(), radix)
        .map_err(|_| io::Error::other(format!("cannot read the field `{name}` from /proc")))
}

/// Sets the user and group with which this thread accesses files, if the kernel permits the change.
/// Returns the previous user and group.
fn replace_file_system_ids(ids: FileSystemIds) -> FileSystemIds {
    /// Changing the file system user clears the dumpable flag of the whole process, so this
    /// function saves and restores the flag. Without this lock, a second thread could save the
    /// cleared flag and restore that wrong value.
    static DUMPABLE_FLAG_LOCK: Mutex<()> = Mutex::new(());
    let _guard = DUMPABLE_FLAG_LOCK.lock();

    let dumpable = dumpable_behavior();
    let capabilities = rustix::thread::capabilities(None);

    // SAFETY: `setfsuid` accepts any id, and affects only this thread.
    let user = unsafe { libc::setfsuid(ids.user) } as u32;
    // SAFETY: `setfsgid` accepts any id, and affects only this thread.
    let group = unsafe { libc::setfsgid(ids.group) } as u32;

    if let Ok(capabilities) = capabilities {
        // Restore the capabilities that `setfsuid` has dropped. The kernel lets this thread inspect
        // another thread only if it has all the capabilities of that other thread. If restoring
        // them fails, the inspection reports an error.
        let _ = rustix::thread::set_capabilities(None, capabilities);
    }
    if let Ok(dumpable) = dumpable {
        // Restoring the dumpable flag fails only if its value was 2, which only the kernel can set.
        // That failure is harmless, because `setfsuid` has not changed the flag in that case.
        let _ = set_dumpable_behavior(dumpable);
    }

    FileSystemIds { user, group }
}
