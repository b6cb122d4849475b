//! Removes a segment, and the semaphores that PostgreSQL has created with it.
//!
//! PostgreSQL uses System V semaphores on macOS. The kernel does not record which process has
//! created a set, so the semaphores of other programs stay. But PostgreSQL signs each of its sets:
//! it raises a spare last semaphore to a fixed value, for which the kernel records the pid.

use std::ffi::c_int;
use std::io;

use super::rows::{SegmentRow, SemaphoreSet, SharedMemorySegment};
use crate::os;

/// `PGSemaMagic` in PostgreSQL's `sysv_sema.c`.
const POSTGRES_SEMAPHORE_MAGIC: c_int = 537;

/// The commands of `sys/sem.h`.
const GETPID: c_int = if cfg!(target_os = "macos") { 4 } else { 11 };
const GETVAL: c_int = if cfg!(target_os = "macos") { 5 } else { 12 };

pub(super) fn remove_segment(segment: SharedMemorySegment) -> io::Result<()> {
    run_or_retry_as_user(segment.creator_uid, || {
        // SAFETY: `IPC_RMID` does not use the pointer.
        check_errno(unsafe { libc::shmctl(segment.id, libc::IPC_RMID, std::ptr::null_mut()) })?;
        Ok(())
    })
}

/// Removes `set` if the creator of this segment has signed it.
///
/// Proof of ownership: the set has PostgreSQL's signature with the pid and the user of a peer's
/// segment, and is not older than that segment. The caller has checked that no process has the pid
/// now, and that no other segment shows it.
pub(super) fn remove_if_signed(set: &SemaphoreSet, row: &SegmentRow) -> io::Result<()> {
    // PostgreSQL creates its segment first. An older set is from an earlier process with that pid.
    if set.creator_uid != row.segment.creator_uid || set.changed_at < row.changed_at {
        return Ok(());
    }

    let last_semaphore = set.count - 1;
    // SAFETY: none of the three commands below reads a fourth argument.
    let semctl = |command| check_errno(unsafe { libc::semctl(set.id, last_semaphore, command) });
    run_or_retry_as_user(set.creator_uid, || {
        if semctl(GETVAL)? == POSTGRES_SEMAPHORE_MAGIC
            && semctl(GETPID)?.cast_unsigned() == row.segment.creator_pid
        {
            semctl(libc::IPC_RMID)?;
        }
        Ok(())
    })
}

/// Runs `work`. If that is not permitted, runs it again as the user `uid`.
fn run_or_retry_as_user(uid: u32, work: impl Fn() -> io::Result<()>) -> io::Result<()> {
    match work() {
        // Root needs `CAP_SYS_ADMIN` for another user's object, and lacks it in most containers.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            os::with_effective_user(uid, work)
        }
        result => result,
    }
}

fn check_errno(result: c_int) -> io::Result<c_int> {
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(result)
}
