//! The time of the machine, also in a node whose clock has a fault or has skipped.

use std::time::{Instant, SystemTime};

/// The seccomp filter of a peer lets a system call run if these are the high 32 bits of its first
/// argument.
pub const SECCOMP_BYPASS_MARK: u32 = u32::from_be_bytes(*b"peer");

/// Reads the machine's wall clock. Use it for a time that a report compares with those of other
/// processes.
pub fn true_time() -> SystemTime {
    #[cfg(all(linux_backend, target_arch = "x86_64"))]
    if let Some(since_epoch) = machine::read_clock(libc::CLOCK_REALTIME) {
        return SystemTime::UNIX_EPOCH + since_epoch;
    }

    SystemTime::now()
}

/// Like `Instant::now`, but without the time that this process has skipped since the first call.
pub fn true_instant() -> Instant {
    #[cfg(all(linux_backend, target_arch = "x86_64"))]
    if let Some(instant) = machine::instant_if_filtered() {
        return instant;
    }

    Instant::now()
}

#[cfg(all(linux_backend, target_arch = "x86_64"))]
mod machine {
    use std::sync::LazyLock;
    use std::time::{Duration, Instant};

    use super::SECCOMP_BYPASS_MARK;

    /// Readings of the machine's monotonic clock and of `Instant` at the same moment. `None` in a
    /// process without a seccomp filter, which has no clock of its own and can save the system
    /// call.
    static ANCHOR: LazyLock<Option<(Duration, Instant)>> = LazyLock::new(|| {
        // SAFETY: this request takes no further argument.
        let seccomp_mode = unsafe { libc::prctl(libc::PR_GET_SECCOMP) };
        if seccomp_mode != libc::SECCOMP_MODE_FILTER.cast_signed() {
            return None;
        }
        Some((read_clock(libc::CLOCK_MONOTONIC)?, Instant::now()))
    });

    pub(super) fn instant_if_filtered() -> Option<Instant> {
        let (anchor_time, anchor_instant) = (*ANCHOR)?;
        let elapsed = read_clock(libc::CLOCK_MONOTONIC)?.saturating_sub(anchor_time);
        Some(anchor_instant + elapsed)
    }

    pub(super) fn read_clock(clock: libc::clockid_t) -> Option<Duration> {
        // A simulated clock intercepts `clock_gettime`, unless the call has the mark. The kernel
        // itself ignores the high bits of a clock id.
        let marked_clock = u64::from(SECCOMP_BYPASS_MARK) << 32 | clock as u64;
        let mut now = libc::timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };

        // SAFETY: the kernel writes one `timespec` to `now`.
        let status = unsafe { libc::syscall(libc::SYS_clock_gettime, marked_clock, &raw mut now) };
        (status == 0).then(|| Duration::new(now.tv_sec as u64, now.tv_nsec as u32))
    }
}
