//! Reads the start time and the CPU time of another process.

use std::time::Duration;

use peer_base::os::processes::ProcessTableEntry;

/// Returns the start time of a process, which distinguishes it from a later process with the same
/// id.
pub fn process_start_time(pid: u32) -> Option<u64> {
    ProcessTableEntry::read(pid).map(|process| process.start_time)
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
