//! Reads the start time, the CPU time and the descriptors of another process.

use std::io;
use std::os::fd::{OwnedFd, RawFd};
use std::time::Duration;

use peer_base::os::processes::{self, ProcessTableEntry};
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

/// Returns the start time of a process, which distinguishes it from a later process with the same
/// id.
pub fn started(pid: u32) -> Option<u64> {
    ProcessTableEntry::read(pid).map(|process| process.start_time)
}

/// Duplicates a descriptor of process `pid` into this process. Requires Linux 5.6.
pub fn copy_descriptor(pid: u32, descriptor: RawFd) -> io::Result<OwnedFd> {
    let process = pidfd_open(processes::checked_pid(pid)?, PidfdFlags::empty())?;
    Ok(pidfd_getfd(process, descriptor, PidfdGetfdFlags::empty())?)
}

/// Returns the CPU time of all threads of a process, or `None` if the process has ended. The kernel
/// updates a thread's time at each context switch and at each tick.
pub(super) fn cpu_time(pid: u32) -> Option<Duration> {
    let mut clock = 0;
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: `clock` and `time` are valid for a write.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid.cast_signed(), &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0
    };
    if !is_read {
        return None;
    }

    let seconds = time.tv_sec.try_into().ok()?;
    let nanos = time.tv_nsec.try_into().ok()?;
    Some(Duration::new(seconds, nanos))
}
