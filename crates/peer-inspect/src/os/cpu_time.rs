//! Reads the CPU-time clock of a process, which tells with two system calls whether any of its threads has run.

use std::time::Duration;

/// Returns the CPU time of all threads of a process, or `None` if the process has ended. The kernel updates a thread's
/// time at each context switch and at each tick.
pub(super) fn of_process(pid: u32) -> Option<Duration> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: `clock` and `time` are valid for a write.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid.cast_signed(), &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0
    };
    is_read.then_some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?))
}
