//! Reads the process table of Linux from `/proc`.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use rustix::io::Errno;

use crate::os::unix::valgrind;
use crate::util::name;

/// The kernel flags that mark an exiting thread. `PF_EXITING` is set before the thread's files are closed. A fatal
/// signal sets `PF_SIGNALED` even earlier.
const EXITING: u32 = 0x4 | 0x400;

/// A snapshot of a process's entry in `/proc`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    pub pid: u32,
    pub parent: u32,
    pub group: u32,
    pub session: u32,
    /// The state letter of the process's main thread.
    state: u8,
    /// The number of threads that have not exited. The main thread is always counted.
    threads: u32,
    /// The start time of the process. Together with the pid, it identifies the process.
    pub started: u64,
}

impl Seen {
    pub fn read(pid: u32) -> Option<Self> {
        Self::parse(pid, &fs::read(format!("/proc/{pid}/stat")).ok()?)
    }

    fn parse(pid: u32, stat: &[u8]) -> Option<Self> {
        let mut fields = after_name(stat)?;
        let state = *fields.next()?.as_bytes().first()?;
        let parent = fields.next()?.parse().ok()?;
        let group = fields.next()?.parse().ok()?;
        let session = fields.next()?.parse().ok()?;
        // The thread count is field 20 of the `stat` file, and the start time is field 22.
        let threads = fields.nth(13)?.parse().ok()?;
        let started = fields.nth(1)?.parse().ok()?;
        Some(Self { pid, parent, group, session, state, threads, started })
    }

    /// Whether the process is a zombie: it has exited, but its parent has not reaped it.
    pub fn has_ended(&self) -> bool {
        // Check the thread count too, since the main thread may exit before the other threads.
        matches!(self.state, b'Z' | b'X') && self.threads <= 1
    }

    /// Whether a signal has stopped the process.
    pub fn is_stopped(&self) -> bool {
        self.state == b'T' && self.stands_still()
    }

    /// Whether SIGSTOP has taken effect, meaning that no thread of the process runs. A thread in an uninterruptible
    /// wait counts as stopped, since it will stop before it returns to user space.
    pub fn stands_still(&self) -> bool {
        let still = |state: u8| matches!(state, b'T' | b't' | b'D' | b'Z' | b'X');
        if self.threads <= 1 {
            return still(self.state);
        }
        thread_stats(self.pid).all(|stat| {
            let state = after_name(&stat).and_then(|mut fields| fields.next()?.as_bytes().first().copied());
            state.is_none_or(still)
        })
    }
}

/// How much a process has run, and whether it wants to run now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activity {
    /// Whether one of its threads is running or is waiting for a CPU.
    pub is_runnable: bool,
    /// The CPU time of all its threads, in steps of a hundredth of a second.
    pub cpu_time: Duration,
}

impl Activity {
    pub fn read(pid: u32) -> Option<Self> {
        let is_runnable = |stat: Vec<u8>| after_name(&stat).and_then(|mut fields| fields.next()) == Some("R");
        Some(Self { is_runnable: thread_stats(pid).any(is_runnable), cpu_time: cpu_time(pid)? })
    }
}

/// Whether a process is exiting or has exited. This becomes true before any other process can notice the exit, because
/// the kernel sets the exiting flag before it closes the process's files.
pub fn is_exiting(pid: u32) -> bool {
    match fs::read(format!("/proc/{pid}/stat")) {
        // Check all threads, since the main thread may exit long before the others.
        Ok(stat) => is_thread_exiting(&stat) && thread_stats(pid).all(|stat| is_thread_exiting(&stat)),
        // These two errors mean that the process was reaped before or during the read. Any other error says nothing
        // about the process.
        Err(error) => matches!(error.raw_os_error().map(Errno::from_raw_os_error), Some(Errno::NOENT | Errno::SRCH)),
    }
}

/// Returns the CPU time of a process, if one of its threads is running, is ready to run, or waits for a disk.
pub fn busy(pid: u32) -> Option<Duration> {
    let is_busy = |stat: Vec<u8>| matches!(after_name(&stat).and_then(|mut fields| fields.next()), Some("R" | "D"));
    thread_stats(pid).any(is_busy).then(|| cpu_time(pid))?
}

fn cpu_time(pid: u32) -> Option<Duration> {
    let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
    // The user time and the system time are fields 14 and 15 of the `stat` file.
    let ticks: u64 = after_name(&stat)?.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
    Some(Duration::from_millis(ticks * 10))
}

/// Whether this process has enough free descriptors to inspect the threads of a process.
pub fn can_inspect(pid: u32) -> bool {
    let opened = [(); 2].map(|()| fs::File::open(format!("/proc/{pid}/task")));
    let is_short = |error: &std::io::Error| matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE));
    !opened.iter().any(|file| file.as_ref().is_err_and(is_short))
}

fn thread_stats(pid: u32) -> impl Iterator<Item = Vec<u8>> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.filter_map(|thread| fs::read(thread.path().join("stat")).ok())
}

/// Whether the thread with this `stat` file is exiting. A pending SIGKILL counts, since the kernel ends a process by
/// making SIGKILL pending in each of its threads.
fn is_thread_exiting(stat: &[u8]) -> bool {
    let Some(mut fields) = after_name(stat) else { return false };
    // The flags are field 9 of the `stat` file, and the pending signals are field 31.
    let [flags, pending] =
        [6, 21].map(|skipped| fields.nth(skipped).and_then(|it| it.parse::<u32>().ok()).unwrap_or(0));
    flags & EXITING != 0 || pending >> (rustix::process::Signal::KILL.as_raw() - 1) & 1 == 1
}

/// The fields of a `stat` file after the name.
pub(crate) fn after_name(stat: &[u8]) -> Option<std::str::SplitAsciiWhitespace<'_>> {
    // Search for the last `)`, since the parenthesized process name may contain any character.
    let rest = &stat[stat.iter().rposition(|byte| *byte == b')')? + 1..];
    Some(std::str::from_utf8(rest).ok()?.split_ascii_whitespace())
}

pub fn all() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns the start time of a process, in whole seconds. All processes of a run compute the same value for a given
/// pid.
pub fn start_time(pid: u32) -> SystemTime {
    let kernel = fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot = kernel.lines().find_map(|line| line.strip_prefix("btime ")?.parse().ok()).unwrap_or_default();
    // The kernel counts hundredths of a second on every machine that `peer` supports.
    let since = Seen::read(pid).map_or(0, |seen| seen.started / 100);
    SystemTime::UNIX_EPOCH + Duration::from_secs(boot) + Duration::from_secs(since)
}

/// Whether a debugger is attached to this process.
pub fn is_debugged() -> bool {
    own_status(["TracerPid:"], 10).is_some_and(|[pid]| pid != 0)
}

/// Reads the umask of this process from `/proc`. The `umask` system call is avoided, because it also changes the mask
/// for all threads.
pub fn own_umask() -> Option<u32> {
    own_status(["Umask:"], 8).and_then(|[mask]| mask.try_into().ok())
}

/// The signals that this process ignores or handles, with bit 0 for signal 1.
pub fn changed_signals() -> Option<u64> {
    own_status(["SigIgn:", "SigCgt:"], 16).map(|[ignored, handled]| ignored | handled)
}

/// Reads numeric fields from `/proc/self/status`.
fn own_status<const N: usize>(fields: [&str; N], radix: u32) -> Option<[u64; N]> {
    // Reserve the capacity up front. Files in `/proc` report no size, so `fs::read` would need several small reads.
    let mut status = Vec::with_capacity(4 << 10);
    fs::File::open("/proc/self/status").ok()?.take(u64::MAX).read_to_end(&mut status).ok()?;
    let status = String::from_utf8_lossy(&status);
    let number = |field| u64::from_str_radix(status.split_once(field)?.1.split_whitespace().next()?, radix).ok();
    fields.into_iter().map(number).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// The short name of a process; empty if it is gone.
pub fn name(pid: u32) -> String {
    fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim_end().to_owned()
}

/// The command line of a process; empty if it has ended.
pub fn arguments(pid: u32) -> Vec<Vec<u8>> {
    strings(&fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default())
}

/// Returns the environment that a process received in its last `exec`, as `NAME=value` entries. Returns `None` while an
/// `exec` is in progress.
#[cfg(not(linux_backend))]
pub fn environment(pid: u32) -> Option<Vec<Vec<u8>>> {
    // The memory layout reveals a concurrent `exec`: the stack address changes with each program, and the code address
    // is 0 until the program is loaded.
    let layout = || {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let mut fields = after_name(&stat)?.map(|field| field.parse::<u64>().ok());
        // The memory size, the code address and the stack address are fields 23, 26 and 28 of the `stat` file.
        Some((fields.nth(20)?? > 0, fields.nth(2)??, fields.nth(1)??))
    };
    let before = layout();
    let Ok(bytes) = fs::read(format!("/proc/{pid}/environ")) else { return Some(Vec::new()) };
    (!matches!(before, Some((true, 0, _))) && before == layout()).then(|| strings(&bytes))
}

fn strings(bytes: &[u8]) -> Vec<Vec<u8>> {
    bytes.split_inclusive(|byte| *byte == 0).map(|text| text.strip_suffix(b"\0").unwrap_or(text).to_vec()).collect()
}

/// A path to the file that a process runs.
pub fn executable(pid: u32) -> PathBuf {
    format!("/proc/{pid}/exe").into()
}

/// Returns a path to the running executable. The path leads to the same file even after a rebuild has replaced the
/// executable on disk. New processes therefore run the same version as this one.
pub fn own_executable() -> &'static Path {
    // Under valgrind, executing `/proc/self/exe` would run valgrind's tool, so use the real path there.
    static UNDER_VALGRIND: LazyLock<Option<PathBuf>> = LazyLock::new(|| valgrind::is_running().then(name::own_path));
    UNDER_VALGRIND.as_deref().unwrap_or(Path::new("/proc/self/exe"))
}
