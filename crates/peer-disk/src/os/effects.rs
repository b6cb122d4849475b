//! Translates a suspended system call into its effects on a simulated disk.
//!
//! ```text
//! fsync(fd)                                  Sync
//! openat(.., O_WRONLY | O_CREAT | O_SYNC)    CreateWriteThrough, or WriteThrough if it exists
//! pwritev2(.., RWF_SYNC) beyond the end      Allocate, WriteThrough, Sync
//! fallocate(fd, FALLOC_FL_COLLAPSE_RANGE)    BypassCache, Shift
//! ```
//!
//! An invalid descriptor or address is no error here. The kernel runs such a call, and returns the
//! error. If the call would bypass the cache or punch a hole, that effect applies to any file.

use std::ffi::c_long;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;

use peer_seccomp::Notification;
use rustix::fs::{OFlags, SeekFrom};
use rustix::io::Errno;

use super::caller::{Caller, OpenFile};
use super::calls::{
    self, OPEN_DIRECT, OPEN_SYNC, RWF_DONTCACHE, SYS_FADVISE, SYS_SENDFILE, SYS_SYNC_FILE_RANGE,
    WRITE_SYNC,
};
use super::creation::Creation;
use super::inode::Inode;

// The operations of `io_submit`.
const AIO_WRITE: u16 = 1;
const AIO_FSYNC: u16 = 2;
const AIO_FDATASYNC: u16 = 3;
const AIO_WRITE_VECTOR: u16 = 8;

/// The modes of `fallocate` that free space, and therefore work on a full disk.
const FALLOCATE_FREE: u64 = (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_COLLAPSE_RANGE) as u64;

/// The unit of `st_blocks`, in bytes.
const STAT_BLOCK_SIZE: u64 = 512;

/// One thing that a system call does to a simulated disk.
pub(crate) enum Effect {
    /// Syncs this file or directory.
    Sync(Inode),
    /// Syncs the memory-mapped file with this inode number.
    SyncMapped(u64),
    /// Syncs all files.
    SyncAll,
    /// Calls `sync_file_range`, which makes nothing durable.
    SyncRange(Inode),
    /// From now on, a changed page of this file may be missing from the page cache. `None` stands
    /// for any file.
    BypassCache(Option<Inode>),
    /// From now on, data of this file may turn into holes. `None` stands for any file.
    PunchHoles(Option<Inode>),
    /// Moves data of this file to other offsets.
    Shift(Inode),
    /// Writes to this file may become durable without a separate sync call, as with `O_SYNC`.
    WriteThrough(Inode),
    /// Creates a new file whose writes may be durable without a separate sync call.
    CreateWriteThrough(Creation),
    /// Needs more space for this file.
    Allocate(Inode),
    /// Sets up an io_uring, whose operations bypass the seccomp filter.
    SetUpIoUring,
}

impl Effect {
    pub(crate) fn is_sync(&self) -> bool {
        matches!(self, Self::Sync(_) | Self::SyncMapped(_) | Self::SyncAll)
    }
}

/// The arguments of any system call that opens a file.
struct OpenArguments {
    directory_fd: u64,
    path_address: u64,
    flags: u64,
    mode: u64,
}

/// The arguments of any system call that writes to a file.
struct WriteArguments {
    fd: u64,
    /// `None` for a write at the position of the descriptor.
    offset: Option<u64>,
    length: u64,
    /// The flags `RWF_*`.
    flags: u32,
}

impl WriteArguments {
    fn new(fd: u64, offset: Option<u64>, length: u64) -> Self {
        Self {
            fd,
            offset,
            length,
            flags: 0,
        }
    }

    fn with_flags(self, flags: u32) -> Self {
        Self { flags, ..self }
    }
}

/// Returns the effects of a system call, in the order in which the disk must apply them.
pub(crate) fn decode_effects(notification: &Notification) -> io::Result<Vec<Effect>> {
    let Some(call) = notification.call else {
        return Err(io::Error::other(
            "it runs a program of another architecture",
        ));
    };

    let caller = Caller::new(notification.tid);
    let call_effects = caller
        .with_access(|| decode_call(&caller, call, notification.args))
        .map_err(explain_denied_access)?;

    let mut effects = Vec::new();
    let affected_file = || file_of_first_argument(&caller, call, notification.args[0]);
    if calls::bypasses_cache(notification) {
        effects.push(Effect::BypassCache(affected_file()));
    }
    if calls::punches_hole(notification) {
        effects.push(Effect::PunchHoles(affected_file()));
    }
    if calls::shifts_data(notification)
        && let Some(file) = affected_file()
    {
        effects.push(Effect::Shift(file));
    }

    effects.extend(call_effects);
    Ok(effects)
}

fn explain_denied_access(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return error;
    }
    io::Error::other(
        "access to the process's open files or memory is denied; it may have cleared \
         `PR_SET_DUMPABLE`, or `kernel.yama.ptrace_scope` is above 1",
    )
}

/// Returns the file of a system call that bypasses the cache, punches a hole or shifts data.
/// Returns `None` if the file is unknown, as it is for `openat` and `madvise`.
fn file_of_first_argument(caller: &Caller, call: c_long, argument: u64) -> Option<Inode> {
    let file = caller.open_file(argument).ok().flatten()?;
    let takes_descriptor = matches!(
        call,
        libc::SYS_fcntl
            | SYS_FADVISE
            | libc::SYS_fallocate
            | libc::SYS_pwritev2
            | libc::SYS_preadv2
    );
    takes_descriptor.then_some(file.inode)
}

/// Returns the effects that the filter's rules alone do not show.
fn decode_call(caller: &Caller, call: c_long, args: [u64; 6]) -> io::Result<Vec<Effect>> {
    match (call, args) {
        (libc::SYS_fsync | libc::SYS_fdatasync, [fd, ..]) => decode_fsync(caller, fd),
        (SYS_SYNC_FILE_RANGE, [fd, ..]) => match caller.open_file(fd) {
            Ok(Some(file)) => Ok(vec![Effect::SyncRange(file.inode)]),
            // Only a remark in the report depends on this call, so a failure to inspect it is
            // ignored.
            Ok(None) | Err(_) => Ok(Vec::new()),
        },
        (libc::SYS_sync, _) => Ok(vec![Effect::SyncAll]),
        (libc::SYS_syncfs, [fd, ..]) => match caller.open_file(fd)? {
            Some(_) => Ok(vec![Effect::SyncAll]),
            None => Ok(Vec::new()),
        },
        (libc::SYS_msync, [start, length, ..]) => {
            let inode_numbers = caller.mapped_inodes(start..start.saturating_add(length))?;
            Ok(inode_numbers.into_iter().map(Effect::SyncMapped).collect())
        }
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_open, [path_address, flags, mode, ..]) => {
            let open = OpenArguments {
                directory_fd: libc::AT_FDCWD as u64,
                path_address,
                flags,
                mode,
            };
            Ok(Vec::from_iter(decode_open(caller, &open)?))
        }
        (libc::SYS_openat, [directory_fd, path_address, flags, mode, ..]) => {
            let open = OpenArguments {
                directory_fd,
                path_address,
                flags,
                mode,
            };
            Ok(Vec::from_iter(decode_open(caller, &open)?))
        }
        (libc::SYS_openat2, _) => decode_openat2(caller, args),
        (libc::SYS_io_submit, [_, count, list_address, ..]) => {
            decode_io_submit(caller, list_address, count)
        }
        (libc::SYS_io_uring_setup, _) => Ok(vec![Effect::SetUpIoUring]),
        _ => match read_write_arguments(caller, call, args)? {
            Some(write) => decode_write(caller, &write),
            None => Ok(Vec::new()),
        },
    }
}

fn decode_fsync(caller: &Caller, fd: u64) -> io::Result<Vec<Effect>> {
    let Some(file) = caller.open_file(fd)? else {
        return Ok(Vec::new());
    };

    // The disk has seen the `open` of a write-through file. But if the file was created outside
    // the directory, the disk has not learned its inode until now.
    if file.inode.kind.is_file() && is_write_through(file.flags) {
        let write_through = Effect::WriteThrough(file.inode.clone());
        Ok(vec![write_through, Effect::Sync(file.inode)])
    } else {
        Ok(vec![Effect::Sync(file.inode)])
    }
}

/// Whether a file that is opened with these flags has synchronous writes.
fn is_write_through(flags: OFlags) -> bool {
    flags.bits() & OPEN_SYNC != 0 && flags.intersects(OFlags::WRONLY | OFlags::RDWR)
}

fn decode_openat2(caller: &Caller, args: [u64; 6]) -> io::Result<Vec<Effect>> {
    let [directory_fd, path_address, how_address, ..] = args;
    // These are the first two fields of `struct open_how`.
    let [flags, mode] = caller.read_words(how_address, 2)?[..] else {
        return Ok(Vec::new());
    };

    let mut effects = Vec::new();
    if flags as u32 & OPEN_DIRECT != 0 {
        effects.push(Effect::BypassCache(None));
    }

    let open = OpenArguments {
        directory_fd,
        path_address,
        flags,
        mode,
    };
    if let Some(effect) = decode_open(caller, &open)? {
        effects.push(effect);
    }
    Ok(effects)
}

/// Returns an effect if the call opens or creates a write-through file.
fn decode_open(caller: &Caller, open: &OpenArguments) -> io::Result<Option<Effect>> {
    let flags = OFlags::from_bits_retain(open.flags as u32);
    if !is_write_through(flags) {
        return Ok(None);
    }
    let Some(argument) = caller.read_path(open.directory_fd, open.path_address)? else {
        return Ok(None);
    };

    let path = argument.start.proc_path().join(argument.rest);
    let existing = match Inode::open_handle(&path, OFlags::empty()) {
        Ok(existing) => existing,
        // The kernel will deny the caller access as well, so the call has no effect.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::ACCESS) => return Ok(None),
        Err(error) => return Err(error),
    };

    let creates_file =
        flags.contains(OFlags::TMPFILE) || (existing.is_none() && flags.contains(OFlags::CREATE));
    if creates_file {
        let creation = Creation::plan(path, flags, open.mode as u32, caller.creator()?)?;
        Ok(creation.map(Effect::CreateWriteThrough))
    } else {
        let file = existing.filter(|inode| inode.kind.is_file());
        Ok(file.map(Effect::WriteThrough))
    }
}

/// `list_address` points to `count` pointers, each to a `struct iocb`.
fn decode_io_submit(caller: &Caller, list_address: u64, count: u64) -> io::Result<Vec<Effect>> {
    let mut effects = Vec::new();

    for request_address in caller.read_words(list_address, count)? {
        // The start of a little-endian `struct iocb`.
        let words = caller.read_words(request_address, 6)?;
        let [_, key_and_flags, operation_and_fd, buffer, length, offset] = words[..] else {
            // The kernel also stops at the first request that it cannot read.
            break;
        };
        let flags = (key_and_flags >> 32) as u32;
        let operation = operation_and_fd as u16;
        let fd = operation_and_fd >> 32;

        if flags & RWF_DONTCACHE != 0 {
            effects.push(Effect::BypassCache(None));
        }

        let write = |length| WriteArguments::new(fd, Some(offset), length).with_flags(flags);
        let request_effects = match operation {
            AIO_FSYNC | AIO_FDATASYNC => decode_fsync(caller, fd)?,
            AIO_WRITE => decode_write(caller, &write(length))?,
            AIO_WRITE_VECTOR => {
                // Here `buffer` and `length` describe a list of `struct iovec`.
                let total_length = read_iovec_length(caller, buffer, length)?;
                decode_write(caller, &write(total_length))?
            }
            _ => continue,
        };
        effects.extend(request_effects);
    }
    Ok(effects)
}

/// Finds out where a system call writes, and how much. Returns `None` if it is no write.
fn read_write_arguments(
    caller: &Caller,
    call: c_long,
    args: [u64; 6],
) -> io::Result<Option<WriteArguments>> {
    let write = match (call, args) {
        (libc::SYS_write, [fd, _, length, ..]) | (SYS_SENDFILE, [fd, _, _, length, ..]) => {
            WriteArguments::new(fd, None, length)
        }
        (libc::SYS_pwrite64, [fd, _, length, offset, ..]) => {
            WriteArguments::new(fd, Some(offset), length)
        }
        (libc::SYS_writev, [fd, iovecs, count, ..]) => {
            let length = read_iovec_length(caller, iovecs, count)?;
            WriteArguments::new(fd, None, length)
        }
        (libc::SYS_pwritev, [fd, iovecs, count, offset, ..]) => {
            let length = read_iovec_length(caller, iovecs, count)?;
            WriteArguments::new(fd, Some(offset), length)
        }
        (libc::SYS_pwritev2, [fd, iovecs, count, offset, _, flags]) => {
            // The offset -1 stands for the position of the descriptor.
            let offset = (offset != u64::MAX).then_some(offset);
            let length = read_iovec_length(caller, iovecs, count)?;
            WriteArguments::new(fd, offset, length).with_flags(flags as u32)
        }
        // A mode that frees space works on a full disk, so it does not count as a write.
        (libc::SYS_fallocate, [fd, mode, offset, length, ..]) if mode & FALLOCATE_FREE == 0 => {
            WriteArguments::new(fd, Some(offset), length)
        }
        (libc::SYS_copy_file_range | libc::SYS_splice, [_, _, fd, offset_address, length, _]) => {
            // A null pointer gives no word, and stands for the position of the descriptor.
            let offset = caller.read_words(offset_address, 1)?.first().copied();
            WriteArguments::new(fd, offset, length)
        }
        _ => return Ok(None),
    };
    Ok(Some(write))
}

/// Returns the total number of bytes in a list of `count` `struct iovec`.
fn read_iovec_length(caller: &Caller, address: u64, count: u64) -> io::Result<u64> {
    // Each `struct iovec` has two words: an address, and then a length.
    let words = caller.read_words(address, count.saturating_mul(2))?;
    let lengths = words.into_iter().skip(1).step_by(2);
    Ok(lengths.fold(0, u64::saturating_add))
}

fn decode_write(caller: &Caller, write: &WriteArguments) -> io::Result<Vec<Effect>> {
    let Some(file) = caller.open_file(write.fd)? else {
        return Ok(Vec::new());
    };
    if !file.inode.kind.is_file() || write.length == 0 {
        return Ok(Vec::new());
    }

    let mut effects = Vec::new();
    let is_append = write.flags & libc::RWF_APPEND as u32 != 0;
    let offset = write.offset.unwrap_or(file.position);
    if is_append || needs_space(&file, offset, write.length)? {
        effects.push(Effect::Allocate(file.inode.clone()));
    }
    if write.flags & WRITE_SYNC != 0 {
        effects.push(Effect::WriteThrough(file.inode.clone()));
        effects.push(Effect::Sync(file.inode));
    }
    Ok(effects)
}

/// Whether a write extends the file, or fills a hole.
fn needs_space(file: &OpenFile, offset: u64, length: u64) -> io::Result<bool> {
    let metadata = file.inode.metadata()?;
    let end = offset.saturating_add(length);
    if file.flags.contains(OFlags::APPEND) || end > metadata.len() {
        return Ok(true);
    }

    // The file has holes if it occupies fewer blocks than its length needs. `SEEK_HOLE` alone is
    // not enough, because it also reports preallocated space as a hole.
    let is_sparse = metadata.blocks() * STAT_BLOCK_SIZE < metadata.len();
    Ok(is_sparse && next_hole(&file.inode, offset).is_some_and(|hole| hole < end))
}

/// Returns the offset of the first hole at or after `offset`.
fn next_hole(inode: &Inode, offset: u64) -> Option<u64> {
    let file = File::open(inode.proc_path()).ok()?;
    rustix::fs::seek(file, SeekFrom::Hole(offset)).ok()
}
