//! The time of the machine, also in a node whose wall clock has a fault.

use std::time::SystemTime;

/// The seccomp filter of a peer lets a system call run if these are the high 32 bits of its first
/// argument.
pub const SECCOMP_BYPASS_MARK: u32 = u32::from_be_bytes(*b"peer");

/// Reads the machine's wall clock. Use it for a time that a report compares with those of other
/// processes.
pub fn true_time() -> SystemTime {
    #[cfg(all(linux_backend, target_arch = "x86_64"))]
    {
        // A clock fault intercepts `clock_gettime`, unless the call has the mark. The kernel itself
        // ignores the high bits of a clock id.
        let clock = u64::from(SECCOMP_BYPASS_MARK) << 32 | libc::CLOCK_REALTIME as u64;
        let mut now = libc::timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };

        // SAFETY: the kernel writes one `timespec` to `now`.
        let status = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, &raw mut now) };
        if status == 0 {
            let since_epoch = std::time::Duration::new(now.tv_sec as u64, now.tv_nsec as u32);
            return SystemTime::UNIX_EPOCH + since_epoch;
        }
    }

    SystemTime::now()
}
