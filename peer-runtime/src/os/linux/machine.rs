//! The memory of this machine, and its core files.

use std::fs;

/// Returns how many bytes of memory are available to new processes.
#[cfg(feature = "test")]
pub(crate) fn available_memory() -> Option<u64> {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    // In a container, `/proc/meminfo` shows the memory of the whole machine. This file has the container's own limit,
    // or `max`. The used part of the limit is not subtracted: most of it is cache, which the kernel can free.
    let limit = read("/sys/fs/cgroup/memory.max").trim().parse().ok();
    available(&read("/proc/meminfo")).into_iter().chain(limit).min()
}

/// `MemAvailable` of `/proc/meminfo`, which is in KiB.
#[cfg(feature = "test")]
fn available(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    line.trim().trim_end_matches("kB").trim().parse::<u64>().ok()?.checked_mul(1 << 10)
}

/// How many processes the kernel has killed for lack of memory.
pub(crate) fn out_of_memory_kills() -> u64 {
    let kernel = fs::read_to_string("/proc/vmstat").unwrap_or_default();
    kernel.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok()).unwrap_or_default()
}

/// Where the kernel writes core files, as core(5) describes.
#[cfg(feature = "harness")]
pub(crate) fn core_pattern() -> Option<String> {
    Some(fs::read_to_string("/proc/sys/kernel/core_pattern").ok()?.trim_end().to_owned())
}

/// Whether the kernel is writing a core file for the process. The kernel marks the process as exiting only after the
/// core file is written.
pub(crate) fn is_dumping_core(pid: u32) -> bool {
    fs::read(format!("/proc/{pid}/status"))
        .is_ok_and(|status| String::from_utf8_lossy(&status).contains("CoreDumping:\t1"))
}

/// Whether a crash signal is pending for the process, or its main thread is in a ptrace stop that the tracer has not
/// yet handled.
pub(crate) fn awaits_crash_signal(pid: u32, is_traced: bool) -> bool {
    let status = fs::read(format!("/proc/{pid}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let field = |name: &str| Some(status.split_once(name)?.1.lines().next()?.trim());
    let set = |name| field(name).and_then(|bits| u64::from_str_radix(bits, 16).ok()).unwrap_or_default();
    let pending = (set("\nSigPnd:") | set("\nShdPnd:")) & !set("\nSigBlk:");
    crate::os::CRASH_SIGNALS.iter().any(|signal| pending >> (signal - 1) & 1 == 1)
        || is_traced && field("\nState:").is_some_and(|state| state.starts_with('t'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn available_memory_is_read_in_bytes() {
        assert_eq!(available("MemTotal: 9 kB\nMemAvailable:   2048 kB\n"), Some(2 << 20));
        assert_eq!(available("MemTotal: 9 kB\n"), None);
    }
}
