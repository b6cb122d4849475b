//! The processes of Linux, from `/proc`.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use rustix::io::Errno;

use crate::os::unix::valgrind;
use crate::util::name;

/// The kernel's flags of a thread that is ending: `PF_EXITING`, which is set before its files are closed, and
/// `PF_SIGNALED`, which a fatal signal sets even earlier.
const EXITING: u32 = 0x4 | 0x400;

/// A process, as `/proc` showed it a moment ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) pid: u32,
    pub(crate) parent: u32,
    pub(crate) group: u32,
    pub(crate) session: u32,
    /// The state of its first thread.
    state: u8,
    /// Threads that have not ended; the first one always counts.
    threads: u32,
    /// When it started: together with its pid it identifies the process.
    pub(crate) started: u64,
}

impl Seen {
    pub(crate) fn read(pid: u32) -> Option<Self> {
        Self::parse(pid, &fs::read(format!("/proc/{pid}/stat")).ok()?)
    }

    fn parse(pid: u32, stat: &[u8]) -> Option<Self> {
        let mut fields = after_name(stat)?;
        let state = *fields.next()?.as_bytes().first()?;
        let parent = fields.next()?.parse().ok()?;
        let group = fields.next()?.parse().ok()?;
        let session = fields.next()?.parse().ok()?;
        // The 20th and the 22nd field of all.
        let threads = fields.nth(13)?.parse().ok()?;
        let started = fields.nth(1)?.parse().ok()?;
        Some(Self { pid, parent, group, session, state, threads, started })
    }

    /// Whether it has ended, and its parent has not reaped it.
    pub(crate) fn has_ended(&self) -> bool {
        // The first thread of a process may end before the others.
        matches!(self.state, b'Z' | b'X') && self.threads <= 1
    }

    /// Whether a signal has stopped it.
    pub(crate) fn is_stopped(&self) -> bool {
        self.state == b'T' && self.stands_still()
    }

    /// Whether none of its threads runs, after SIGSTOP. A thread that waits in the kernel stops before it returns from
    /// there.
    pub(crate) fn stands_still(&self) -> bool {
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

/// Whether a process is ending or has ended. The kernel sets the flag before it closes the files of the process, so no
/// other process can notice the end earlier.
pub(crate) fn is_exiting(pid: u32) -> bool {
    match fs::read(format!("/proc/{pid}/stat")) {
        // The first thread of a process may end long before the others.
        Ok(stat) => is_thread_exiting(&stat) && thread_stats(pid).all(|stat| is_thread_exiting(&stat)),
        // The process was reaped before or during the read. Any other error says nothing about it.
        Err(error) => matches!(error.raw_os_error().map(Errno::from_raw_os_error), Some(Errno::NOENT | Errno::SRCH)),
    }
}

fn thread_stats(pid: u32) -> impl Iterator<Item = Vec<u8>> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.filter_map(|thread| fs::read(thread.path().join("stat")).ok())
}

/// The kernel ends a process by making SIGKILL pending in each of its threads.
fn is_thread_exiting(stat: &[u8]) -> bool {
    let Some(mut fields) = after_name(stat) else { return false };
    // The 9th and the 31st field of all.
    let [flags, pending] =
        [6, 21].map(|skipped| fields.nth(skipped).and_then(|it| it.parse::<u32>().ok()).unwrap_or(0));
    flags & EXITING != 0 || pending >> (rustix::process::Signal::KILL.as_raw() - 1) & 1 == 1
}

/// The fields of a `stat` file after the name.
pub(crate) fn after_name(stat: &[u8]) -> Option<std::str::SplitAsciiWhitespace<'_>> {
    // The name, in parentheses, may contain anything.
    let rest = &stat[stat.iter().rposition(|byte| *byte == b')')? + 1..];
    Some(std::str::from_utf8(rest).ok()?.split_ascii_whitespace())
}

pub(crate) fn all() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// When a process started, in whole seconds. Each process of a run gets the same result.
pub(crate) fn start_time(pid: u32) -> SystemTime {
    let kernel = fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot = kernel.lines().find_map(|line| line.strip_prefix("btime ")?.parse().ok()).unwrap_or_default();
    // The kernel counts hundredths of a second on every machine that `peer` supports.
    let since = Seen::read(pid).map_or(0, |seen| seen.started / 100);
    SystemTime::UNIX_EPOCH + Duration::from_secs(boot) + Duration::from_secs(since)
}

/// Whether a debugger is attached to this process.
pub(crate) fn is_debugged() -> bool {
    own_status(["TracerPid:"], 10).is_some_and(|[pid]| pid != 0)
}

/// The umask of this process. The system call could only read it by changing it for all threads.
pub(crate) fn own_umask() -> Option<u32> {
    own_status(["Umask:"], 8).and_then(|[mask]| mask.try_into().ok())
}

/// The signals that this process ignores or handles, with bit 0 for signal 1.
pub(crate) fn changed_signals() -> Option<u64> {
    own_status(["SigIgn:", "SigCgt:"], 16).map(|[ignored, handled]| ignored | handled)
}

/// Numbers of the `status` file of this process.
fn own_status<const N: usize>(fields: [&str; N], radix: u32) -> Option<[u64; N]> {
    // The file reports no size, so `fs::read` would need several small reads.
    let mut status = Vec::with_capacity(4 << 10);
    fs::File::open("/proc/self/status").ok()?.take(u64::MAX).read_to_end(&mut status).ok()?;
    let status = String::from_utf8_lossy(&status);
    let number = |field| u64::from_str_radix(status.split_once(field)?.1.split_whitespace().next()?, radix).ok();
    fields.into_iter().map(number).collect::<Option<Vec<_>>>()?.try_into().ok()
}

/// The short name of a process; empty if it is gone.
pub(crate) fn name(pid: u32) -> String {
    fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim_end().to_owned()
}

/// The command line of a process; empty if it has ended.
pub(crate) fn arguments(pid: u32) -> Vec<Vec<u8>> {
    strings(&fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default())
}

/// The variables with which a process executed its program, each as `NAME=value`. `None` if that is not known yet.
#[cfg(not(linux_backend))]
pub(crate) fn environment(pid: u32) -> Option<Vec<Vec<u8>>> {
    // The address of the stack is new for each program, and that of the code is 0 until the program is loaded.
    let layout = || {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let mut fields = after_name(&stat)?.map(|field| field.parse::<u64>().ok());
        // The size of its memory, its code and its stack: the 23rd, the 26th and the 28th field of all.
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
pub(crate) fn executable(pid: u32) -> PathBuf {
    format!("/proc/{pid}/exe").into()
}

/// The file that this process runs, even if its path now leads to another file: a rebuild cannot mix versions.
pub(crate) fn own_executable() -> &'static Path {
    // Under valgrind, executing that link would run valgrind's tool.
    static UNDER_VALGRIND: LazyLock<Option<PathBuf>> = LazyLock::new(|| valgrind::is_running().then(name::own_path));
    UNDER_VALGRIND.as_deref().unwrap_or(Path::new("/proc/self/exe"))
}
