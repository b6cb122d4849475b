//! File system helpers for sparse files, mount points and timestamps.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rustix::fs::{AtFlags, CWD, SeekFrom, StatxAttributes, StatxFlags};
use rustix::io::Errno;

/// The interval for polling the coarse clock that file timestamps use. That clock ticks every 1 to
/// 10 ms.
const TICK_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Returns the first range of bytes at or after `offset` that has no hole.
pub(crate) fn next_data_range(file: &File, offset: u64) -> io::Result<Option<Range<u64>>> {
    let Some(start) = seek_within_file(file, SeekFrom::Data(offset))? else {
        return Ok(None);
    };
    let Some(end) = seek_within_file(file, SeekFrom::Hole(start))? else {
        return Ok(None);
    };

    // The data may have become a hole meanwhile. The range is never empty, so that a caller that
    // continues at its end makes progress.
    Ok(Some(start..end.max(start + 1)))
}

/// Returns the new position, or `None` if the search has reached the end of the file.
fn seek_within_file(file: &File, target: SeekFrom) -> io::Result<Option<u64>> {
    match rustix::fs::seek(file, target) {
        Ok(position) => Ok(Some(position)),
        Err(Errno::NXIO) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

pub(crate) fn is_mount_point(path: &Path) -> bool {
    rustix::fs::statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty())
        .is_ok_and(|status| status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Returns a time that separates past and future file changes: earlier changes have a timestamp up
/// to this time, and later changes have a greater one. Polls until the timestamp clock has ticked,
/// since no event reports a tick.
pub(crate) fn timestamp_barrier() -> SystemTime {
    let barrier = SystemTime::now();
    // The second condition ends the wait if the clock is set back.
    while coarse_now() <= barrier && barrier <= SystemTime::now() {
        std::thread::park_timeout(TICK_POLL_INTERVAL);
    }
    barrier
}

/// Reads the clock from which the kernel takes the timestamps of files.
fn coarse_now() -> SystemTime {
    let mut now = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: `now` is valid for a write, and Linux has this clock.
    unsafe { libc::clock_gettime(libc::CLOCK_REALTIME_COARSE, &raw mut now) };
    SystemTime::UNIX_EPOCH + Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}
