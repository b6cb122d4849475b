//! The system calls that a disk's seccomp filter reports: those that make data durable, hide a
//! change from the page cache, or allocate space.
//!
//! In a rule, the number after the system call is the index of the argument that the rule tests.

use std::ffi::c_long;
use std::fs;

use peer_base::os::procfs::ProcDir;
use peer_seccomp::{Notification, Rule};

use super::inode::InodeId;

// The system call numbers that some versions of the libc crate lack for aarch64.
const IS_X86_64: bool = cfg!(target_arch = "x86_64");
pub(super) const SYS_FADVISE: c_long = if IS_X86_64 { 221 } else { 223 };
pub(super) const SYS_SENDFILE: c_long = if IS_X86_64 { 40 } else { 71 };
pub(super) const SYS_SYNC_FILE_RANGE: c_long = if IS_X86_64 { 277 } else { 84 };

/// The open flag for synchronous writes. `O_SYNC` includes the `O_DSYNC` bit, so this covers both
/// flags.
pub(super) const OPEN_SYNC: u32 = libc::O_DSYNC as u32;
pub(super) const OPEN_DIRECT: u32 = libc::O_DIRECT as u32;

/// The flags that make one write synchronous.
pub(super) const WRITE_SYNC: u32 = (libc::RWF_DSYNC | libc::RWF_SYNC) as u32;
/// This flag of Linux 6.14 removes the pages of one read or write from the page cache.
pub(super) const RWF_DONTCACHE: u32 = 0x80;

/// The modes of `fallocate` that change no data, or that leave a hole where they do.
const FALLOCATE_PLAIN: u32 = (libc::FALLOC_FL_KEEP_SIZE | libc::FALLOC_FL_PUNCH_HOLE) as u32;
/// The modes of `fallocate` that move data to other offsets of its file.
const FALLOCATE_SHIFT: u32 = (libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE) as u32;

/// The system calls that may make data durable, and `sync_file_range`, which only seems to.
const SYNC_RULES: &[Rule] = &[
    Rule::always(libc::SYS_fsync),
    Rule::always(libc::SYS_fdatasync),
    Rule::always(libc::SYS_sync),
    Rule::always(libc::SYS_syncfs),
    Rule::any_bit(libc::SYS_msync, 2, libc::MS_SYNC as u32),
    #[cfg(target_arch = "x86_64")]
    Rule::any_bit(libc::SYS_open, 1, OPEN_SYNC),
    Rule::any_bit(libc::SYS_openat, 2, OPEN_SYNC),
    // The flags of `openat2` and `io_submit` are in memory, which a filter cannot read.
    Rule::always(libc::SYS_openat2),
    Rule::any_bit(libc::SYS_pwritev2, 5, WRITE_SYNC),
    Rule::always(libc::SYS_io_submit),
    Rule::always(libc::SYS_io_uring_setup),
    Rule::always(SYS_SYNC_FILE_RANGE),
];

/// The system calls after which a changed page may be missing from the page cache.
const CACHE_BYPASS_RULES: &[Rule] = &[
    #[cfg(target_arch = "x86_64")]
    Rule::any_bit(libc::SYS_open, 1, OPEN_DIRECT),
    Rule::any_bit(libc::SYS_openat, 2, OPEN_DIRECT),
    Rule::any_bit(libc::SYS_fcntl, 2, OPEN_DIRECT).when(1, libc::F_SETFL as u32),
    Rule::always(SYS_FADVISE).when(3, libc::POSIX_FADV_DONTNEED as u32),
    Rule::any_bit(libc::SYS_fallocate, 1, !FALLOCATE_PLAIN),
    Rule::any_bit(libc::SYS_pwritev2, 5, RWF_DONTCACHE),
    Rule::any_bit(libc::SYS_preadv2, 5, RWF_DONTCACHE),
];

/// The system calls that turn data into a hole.
const PUNCH_RULES: &[Rule] = &[
    Rule::any_bit(libc::SYS_fallocate, 1, libc::FALLOC_FL_PUNCH_HOLE as u32),
    Rule::always(libc::SYS_madvise).when(2, libc::MADV_REMOVE as u32),
];

/// The filter does not need this rule, because a shift also matches `CACHE_BYPASS_RULES`.
const SHIFT_RULE: Rule = Rule::any_bit(libc::SYS_fallocate, 1, FALLOCATE_SHIFT);

/// The system calls that may need more space for a file.
const WRITE_CALLS: [c_long; 9] = [
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
    libc::SYS_fallocate,
    libc::SYS_copy_file_range,
    libc::SYS_splice,
    SYS_SENDFILE,
];

/// Returns the rules that every disk needs.
pub(crate) fn base_rules() -> Vec<Rule> {
    [SYNC_RULES, CACHE_BYPASS_RULES, PUNCH_RULES].concat()
}

/// Returns the further rules of a `fillable` disk.
pub(crate) fn write_rules() -> impl Iterator<Item = Rule> {
    WRITE_CALLS.into_iter().map(Rule::always)
}

pub(super) fn bypasses_cache(notification: &Notification) -> bool {
    CACHE_BYPASS_RULES
        .iter()
        .any(|rule| rule.matches(notification))
}

pub(super) fn punches_hole(notification: &Notification) -> bool {
    PUNCH_RULES.iter().any(|rule| rule.matches(notification))
}

pub(super) fn shifts_data(notification: &Notification) -> bool {
    SHIFT_RULE.matches(notification)
}

/// Whether the system call is a write that has no other effect, such as a sync. Such a write
/// matters only when the simulated disk is full.
pub(crate) fn is_plain_write(notification: &Notification) -> bool {
    let Some(call) = notification.call else {
        return false;
    };
    let [.., pwritev2_flags] = notification.args;
    let is_synchronous = call == libc::SYS_pwritev2 && pwritev2_flags as u32 & WRITE_SYNC != 0;

    WRITE_CALLS.contains(&call)
        && !is_synchronous
        && !bypasses_cache(notification)
        && !punches_hole(notification)
}

/// Whether the system call only syncs, and has no other effect.
pub(crate) fn is_plain_sync(notification: &Notification) -> bool {
    matches!(
        notification.call,
        Some(libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_sync | libc::SYS_syncfs)
    )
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

/// The length that a file had at some moment.
#[derive(Clone, Copy)]
pub(crate) struct FileLength {
    pub(crate) id: InodeId,
    pub(crate) length: u64,
}

/// Returns the file of an `fsync` or `fdatasync`, and its current length. This takes only one
/// system call, so the thread that receives the notifications can afford it.
pub(crate) fn synced_file_length(notification: &Notification) -> Option<FileLength> {
    if !matches!(
        notification.call,
        Some(libc::SYS_fsync | libc::SYS_fdatasync)
    ) {
        return None;
    }

    let fd = notification.args[0] as i32;
    let metadata = fs::metadata(ProcDir::Id(notification.tid).descriptor_path(fd)).ok()?;
    Some(FileLength {
        id: InodeId::new(&metadata),
        length: metadata.len(),
    })
}
