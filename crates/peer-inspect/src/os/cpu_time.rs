//! Reads CPU-time clocks. They tell with one system call whether any thread of a process has run.
//!
//! The kernel updates a thread's time at each context switch and at each tick, so a clock can lag by one tick.

use std::time::Duration;

/// Returns the CPU time of all threads of a process. Returns `None` if the process has ended.
pub(super) fn of_process(pid: u32) -> Option<Duration> {
    let mut clock = 0;
    // SAFETY: `clock` is valid for a write.
    let status = unsafe { libc::clock_getcpuclockid(pid.cast_signed(), &raw mut clock) };
    read(Some(clock).filter(|_| status == 0)?)
}

/// Returns the CPU time of the other threads of this process. The result is too low by the duration of a system call.
pub(crate) fn of_other_threads() -> Option<Duration> {
    Some(read(libc::CLOCK_PROCESS_CPUTIME_ID)?.saturating_sub(read(libc::CLOCK_THREAD_CPUTIME_ID)?))
}

fn read(clock: libc::clockid_t) -> Option<Duration> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for a write.
    let status = unsafe { libc::clock_gettime(clock, &raw mut time) };
    Some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?)).filter(|_| status == 0)
}
