//! The system calls that make data durable or allocate space, and the effect of each call on a
//! simulated disk.

use std::ffi::c_long;
use std::io;
use std::os::unix::fs::MetadataExt;

use peer_base::os::procfs::ProcDir;
use peer_seccomp::{Notification, Rule};
use rustix::fs::{OFlags, SeekFrom};
use rustix::io::Errno;

use super::caller::{Caller, OpenFile};
use super::creation::Creation;
use super::inode::{Inode, InodeId};

/// The open flag for synchronous writes. `O_SYNC` includes the `O_DSYNC` bit, so this covers both
/// flags.
const SYNC_OPEN: u32 = libc::O_DSYNC as u32;
const SYNC_WRITE: u32 = (libc::RWF_DSYNC | libc::RWF_SYNC) as u32;

const SYNCS: &[Rule] = &[
    Rule::always(libc::SYS_fsync),
    Rule::always(libc::SYS_fdatasync),
    Rule::always(libc::SYS_sync),
    Rule::always(libc::SYS_syncfs),
    Rule::any_bit(libc::SYS_msync, 2, libc::MS_SYNC as u32),
    #[cfg(target_arch = "x86_64")]
    Rule::any_bit(libc::SYS_open, 1, SYNC_OPEN),
    Rule::any_bit(libc::SYS_openat, 2, SYNC_OPEN),
    Rule::always(libc::SYS_openat2),
    Rule::any_bit(libc::SYS_pwritev2, 5, SYNC_WRITE),
    Rule::always(libc::SYS_io_submit),
    Rule::always(libc::SYS_io_uring_setup),
    Rule::always(SYNC_FILE_RANGE),
];

const DIRECT: u32 = libc::O_DIRECT as u32;
/// The flag `RWF_DONTCACHE` of Linux 6.14.
const DONT_CACHE: u32 = 0x80;
/// The modes of `fallocate` that change no data, or that leave a hole where they do.
const PLAIN_FALLOCATE: u32 = (libc::FALLOC_FL_KEEP_SIZE | libc::FALLOC_FL_PUNCH_HOLE) as u32;

/// The system calls after which a changed page may be missing from the page cache.
const CACHE_BYPASSES: &[Rule] = &[
    #[cfg(target_arch = "x86_64")]
    Rule::any_bit(libc::SYS_open, 1, DIRECT),
    Rule::any_bit(libc::SYS_openat, 2, DIRECT),
    Rule::any_bit(libc::SYS_fcntl, 2, DIRECT).when(1, libc::F_SETFL as u32),
    Rule::always(FADVISE).when(3, libc::POSIX_FADV_DONTNEED as u32),
    Rule::any_bit(libc::SYS_fallocate, 1, !PLAIN_FALLOCATE),
    Rule::any_bit(libc::SYS_pwritev2, 5, DONT_CACHE),
    Rule::any_bit(libc::SYS_preadv2, 5, DONT_CACHE),
];

/// The system calls that turn data into a hole.
const PUNCHES: &[Rule] = &[
    Rule::any_bit(libc::SYS_fallocate, 1, libc::FALLOC_FL_PUNCH_HOLE as u32),
    Rule::always(libc::SYS_madvise).when(2, libc::MADV_REMOVE as u32),
];

/// The system call that moves data to other offsets of its file.
const SHIFT: Rule = Rule::any_bit(
    libc::SYS_fallocate,
    1,
    (libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE) as u32,
);

// The system call numbers that some versions of the libc crate lack for aarch64.
const FADVISE: c_long = if cfg!(target_arch = "x86_64") {
    221
} else {
    223
};
const SYNC_FILE_RANGE: c_long = if cfg!(target_arch = "x86_64") {
    277
} else {
    84
};
const SENDFILE: c_long = if cfg!(target_arch = "x86_64") { 40 } else { 71 };

const WRITES: [c_long; 9] = [
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
    libc::SYS_fallocate,
    libc::SYS_copy_file_range,
    libc::SYS_splice,
    SENDFILE,
];

// The operations of `io_submit`.
const AIO_WRITE: u16 = 1;
const AIO_FSYNC: u16 = 2;
const AIO_FDATASYNC: u16 = 3;
const AIO_WRITE_VECTOR: u16 = 8;

pub(crate) enum Effect {
    Sync(Inode),
    /// Syncs the file with this inode number.
    SyncMapped(u64),
    SyncAll,
    /// Calls `sync_file_range`, which makes nothing durable.
    SyncRange(Inode),
    /// From now on, a changed page of this file may be missing from the page cache. `None` stands
    /// for any file.
    BypassCache(Option<Inode>),
    /// From now on, data of this file may turn into holes. `None` stands for any file.
    Punch(Option<Inode>),
    /// Moves data of this file to other offsets.
    Shift(Inode),
    /// Writes to this file may become durable without a separate sync call, as with `O_SYNC`.
    WriteThrough(Inode),
    /// Creates a new file whose writes may be durable without a separate sync call.
    CreateWriteThrough(Creation),
    /// Needs more space for this file.
    Allocate(Inode),
    /// Sets up an io_uring, whose operations bypass the seccomp filter.
    SetUpRing,
}

impl Effect {
    pub(crate) fn is_sync(&self) -> bool {
        matches!(self, Self::Sync(_) | Self::SyncMapped(_) | Self::SyncAll)
    }
}

pub(crate) fn rules(with_writes: bool) -> Vec<Rule> {
    let writes = WRITES.map(Rule::always);
    [
        SYNCS,
        CACHE_BYPASSES,
        PUNCHES,
        if with_writes { &writes } else { &[] },
    ]
    .concat()
}

/// Whether the system call is a write that does not sync. Such a write matters only when the
/// simulated disk is full.
pub(crate) fn is_plain_write(
    notification @ Notification { call, args, .. }: &Notification,
) -> bool {
    let syncs = *call == Some(libc::SYS_pwritev2) && args[5] as u32 & SYNC_WRITE != 0;
    !syncs
        && call.is_some_and(|call| WRITES.contains(&call))
        && !is_among(CACHE_BYPASSES, notification)
        && !is_among(PUNCHES, notification)
}

fn is_among(rules: &[Rule], notification: &Notification) -> bool {
    rules.iter().any(|rule| rule.matches(notification))
}

/// Returns the file of an `fsync` or `fdatasync`, and its current length. This takes only one
/// system call.
pub(crate) fn synced_length(
    Notification {
        call, tid, args, ..
    }: &Notification,
) -> Option<(InodeId, u64)> {
    call.filter(|call| matches!(*call, libc::SYS_fsync | libc::SYS_fdatasync))?;
    let file = std::fs::metadata(ProcDir::Id(*tid).descriptor_path(args[0] as i32)).ok()?;
    Some((InodeId::of(&file), file.len()))
}

/// Returns the name of a system call that syncs.
pub(crate) fn sync_name(notification: &Notification) -> &'static str {
    match notification.call {
        Some(libc::SYS_fsync) => "fsync",
        Some(libc::SYS_fdatasync) => "fdatasync",
        Some(libc::SYS_syncfs) => "syncfs",
        Some(libc::SYS_msync) => "msync",
        Some(libc::SYS_pwritev2) => "pwritev2",
        Some(libc::SYS_io_submit) => "io_submit",
        _ => "sync",
    }
}

/// Whether the system call only syncs, and has no other effect.
pub(crate) fn is_plain_sync(notification: &Notification) -> bool {
    matches!(
        notification.call,
        Some(libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_sync | libc::SYS_syncfs)
    )
}

pub(crate) fn effects(notification: &Notification) -> io::Result<Vec<Effect>> {
    let call = notification
        .call
        .ok_or_else(|| io::Error::other("it runs a program of another architecture"))?;
    let caller = Caller::new(notification.tid);
    let effects = caller
        .with_access(|| decode(&caller, call, notification.args))
        .map_err(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => io::Error::other(
                "access to the process's open files or memory is denied; it may have cleared \
                 `PR_SET_DUMPABLE`, or `kernel.yama.ptrace_scope` is above 1",
            ),
            _ => error,
        })?;
    let has_descriptor = matches!(
        call,
        libc::SYS_fcntl | FADVISE | libc::SYS_fallocate | libc::SYS_pwritev2 | libc::SYS_preadv2
    );
    let file = || {
        Some(
            caller
                .file(notification.args[0])
                .ok()
                .filter(|_| has_descriptor)??
                .inode,
        )
    };
    let bypass = is_among(CACHE_BYPASSES, notification).then(|| Effect::BypassCache(file()));
    let punch = is_among(PUNCHES, notification).then(|| Effect::Punch(file()));
    let shift = SHIFT
        .matches(notification)
        .then(file)
        .flatten()
        .map(Effect::Shift);
    Ok([bypass, punch, shift]
        .into_iter()
        .flatten()
        .chain(effects)
        .collect())
}

fn decode(caller: &Caller, call: c_long, args: [u64; 6]) -> io::Result<Vec<Effect>> {
    match (call, args) {
        (libc::SYS_fsync | libc::SYS_fdatasync, [fd, ..]) => sync(caller, fd),
        // Only a remark in the report depends on this call, so a failure to inspect it is ignored.
        (SYNC_FILE_RANGE, [fd, ..]) => Ok(Vec::from_iter(
            caller
                .file(fd)
                .ok()
                .flatten()
                .map(|it| Effect::SyncRange(it.inode)),
        )),
        (libc::SYS_sync, _) => Ok(vec![Effect::SyncAll]),
        (libc::SYS_syncfs, [fd, ..]) => {
            Ok(Vec::from_iter(caller.file(fd)?.map(|_| Effect::SyncAll)))
        }
        (libc::SYS_msync, [start, length, ..]) => Ok(caller
            .mapped(start..start.saturating_add(length))?
            .into_iter()
            .map(Effect::SyncMapped)
            .collect()),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_open, [path, flags, mode, ..]) => {
            open(caller, libc::AT_FDCWD as u64, path, flags, mode)
        }
        (libc::SYS_openat, [directory, path, flags, mode, ..]) => {
            open(caller, directory, path, flags, mode)
        }
        (libc::SYS_openat2, [directory, path, how, ..]) => match caller.words(how, 2)?[..] {
            [flags, mode] => {
                let bypass = (flags as u32 & DIRECT != 0).then_some(Effect::BypassCache(None));
                Ok(bypass
                    .into_iter()
                    .chain(open(caller, directory, path, flags, mode)?)
                    .collect())
            }
            _ => Ok(Vec::new()),
        },
        (libc::SYS_io_submit, [_, count, list, ..]) => submit(caller, list, count),
        (libc::SYS_io_uring_setup, _) => Ok(vec![Effect::SetUpRing]),
        _ => decode_write(caller, call, args),
    }
}

fn decode_write(caller: &Caller, call: c_long, args: [u64; 6]) -> io::Result<Vec<Effect>> {
    const FREES: u64 = (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_COLLAPSE_RANGE) as u64;
    let (fd, offset, length, flags) = match (call, args) {
        (libc::SYS_write, [fd, _, length, ..]) | (SENDFILE, [fd, _, _, length, ..]) => {
            (fd, None, length, 0)
        }
        (libc::SYS_pwrite64, [fd, _, length, offset, ..]) => (fd, Some(offset), length, 0),
        (libc::SYS_writev, [fd, vector, count, ..]) => (fd, None, total(caller, vector, count)?, 0),
        (libc::SYS_pwritev, [fd, vector, count, offset, ..]) => {
            (fd, Some(offset), total(caller, vector, count)?, 0)
        }
        (libc::SYS_pwritev2, [fd, vector, count, offset, _, flags]) => (
            fd,
            (offset != u64::MAX).then_some(offset),
            total(caller, vector, count)?,
            flags as u32,
        ),
        (libc::SYS_fallocate, [fd, mode, offset, length, ..]) if mode & FREES == 0 => {
            (fd, Some(offset), length, 0)
        }
        (libc::SYS_copy_file_range | libc::SYS_splice, [_, _, fd, offset, length, _]) => {
            (fd, caller.words(offset, 1)?.pop(), length, 0)
        }
        _ => return Ok(Vec::new()),
    };
    write(caller, fd, offset, length, flags)
}

fn sync(caller: &Caller, fd: u64) -> io::Result<Vec<Effect>> {
    let Some(OpenFile { inode, flags, .. }) = caller.file(fd)? else {
        return Ok(Vec::new());
    };
    // If the file is open for synchronous writes, also return `Effect::WriteThrough`. If the file
    // was created outside the simulated disk's directory, the disk has not learned its inode until
    // now.
    let through = (inode.kind.is_file() && writes_through(flags))
        .then(|| Effect::WriteThrough(inode.clone()));
    Ok(through.into_iter().chain([Effect::Sync(inode)]).collect())
}

fn writes_through(flags: OFlags) -> bool {
    flags.bits() & SYNC_OPEN != 0 && flags.intersects(OFlags::WRONLY | OFlags::RDWR)
}

fn open(
    caller: &Caller,
    directory: u64,
    path: u64,
    flags: u64,
    mode: u64,
) -> io::Result<Vec<Effect>> {
    let flags = OFlags::from_bits_retain(flags as u32);
    if !writes_through(flags) {
        return Ok(Vec::new());
    }
    let Some((start, rest)) = caller.path(directory, path)? else {
        return Ok(Vec::new());
    };
    let path = start.link().join(rest);
    let existing = match Inode::resolve(&path, OFlags::empty()) {
        // The kernel will deny the caller access as well, so the call has no effect.
        Err(error) if Errno::from_io_error(&error) == Some(Errno::ACCESS) => return Ok(Vec::new()),
        existing => existing?,
    };
    let effect = if flags.contains(OFlags::TMPFILE)
        || (existing.is_none() && flags.contains(OFlags::CREATE))
    {
        Creation::plan(path, flags, mode as u32, caller.creator()?)?.map(Effect::CreateWriteThrough)
    } else {
        existing
            .filter(|inode| inode.kind.is_file())
            .map(Effect::WriteThrough)
    };
    Ok(Vec::from_iter(effect))
}

fn submit(caller: &Caller, list: u64, count: u64) -> io::Result<Vec<Effect>> {
    let mut effects = Vec::new();
    for request in caller.words(list, count)? {
        // The start of a little-endian `struct iocb`.
        let [_, key_and_flags, operation_and_fd, buffer, length, offset] =
            caller.words(request, 6)?[..]
        else {
            break;
        };
        let (fd, flags) = (operation_and_fd >> 32, (key_and_flags >> 32) as u32);
        effects.extend((flags & DONT_CACHE != 0).then_some(Effect::BypassCache(None)));
        effects.extend(match operation_and_fd as u16 {
            AIO_FSYNC | AIO_FDATASYNC => sync(caller, fd)?,
            AIO_WRITE => write(caller, fd, Some(offset), length, flags)?,
            AIO_WRITE_VECTOR => write(
                caller,
                fd,
                Some(offset),
                total(caller, buffer, length)?,
                flags,
            )?,
            _ => continue,
        });
    }
    Ok(effects)
}

/// The number of bytes in a list of `struct iovec`.
fn total(caller: &Caller, vector: u64, count: u64) -> io::Result<u64> {
    Ok(caller
        .words(vector, count.saturating_mul(2))?
        .into_iter()
        .skip(1)
        .step_by(2)
        .fold(0, u64::saturating_add))
}

fn write(
    caller: &Caller,
    fd: u64,
    offset: Option<u64>,
    length: u64,
    flags: u32,
) -> io::Result<Vec<Effect>> {
    let mut effects = Vec::new();
    let Some(file) = caller
        .file(fd)?
        .filter(|file| file.inode.kind.is_file() && length > 0)
    else {
        return Ok(effects);
    };
    if flags & libc::RWF_APPEND as u32 != 0
        || allocates(&file, offset.unwrap_or(file.position), length)?
    {
        effects.push(Effect::Allocate(file.inode.clone()));
    }
    if flags & SYNC_WRITE != 0 {
        effects.extend([
            Effect::WriteThrough(file.inode.clone()),
            Effect::Sync(file.inode),
        ]);
    }
    Ok(effects)
}

/// Whether a write extends the file, or fills a hole.
fn allocates(file: &OpenFile, offset: u64, length: u64) -> io::Result<bool> {
    let (metadata, end) = (file.inode.metadata()?, offset.saturating_add(length));
    // The file has holes if it occupies fewer blocks than its length needs. `SEEK_HOLE` alone is
    // not enough, because it also reports preallocated space as a hole.
    let is_sparse = metadata.blocks() * 512 < metadata.len();
    let next_hole = || {
        rustix::fs::seek(
            std::fs::File::open(file.inode.link()).ok()?,
            SeekFrom::Hole(offset),
        )
        .ok()
    };
    let extends = file.flags.contains(OFlags::APPEND) || end > metadata.len();
    Ok(extends || (is_sparse && next_hole().is_some_and(|hole| hole < end)))
}
