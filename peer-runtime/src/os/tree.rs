//! Trees of processes: finds the descendants of a process in `/proc`, and ends them even if they try to escape.

use std::fs;
use std::io;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal};

use crate::os::process_tag::ProcessTag;
use crate::util::truncate;

mod kill;
mod search;

pub(crate) use kill::SubtreeKill;
pub(crate) use search::{Found, Roots, Search};

/// The kernel's flag of a thread that is ending (`PF_EXITING`): set before its files are closed.
const EXITING: u32 = 4;

/// The longest command line that is reported, in bytes.
const COMMAND: usize = 300;

/// A process, as `/proc` showed it a moment ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) pid: u32,
    pub(crate) parent: u32,
    pub(crate) group: u32,
    /// The state of its first thread.
    state: u8,
    flags: u32,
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
        // The 9th, the 20th and the 22nd field of all.
        let flags = fields.nth(3)?.parse().ok()?;
        let threads = fields.nth(10)?.parse().ok()?;
        let started = fields.nth(1)?.parse().ok()?;
        Some(Self { pid, parent, group, state, flags, threads, started })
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
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid)).into_iter().flatten().flatten();
        threads.filter_map(|thread| fs::read(thread.path().join("stat")).ok()).all(|stat| {
            let state = after_name(&stat).and_then(|mut fields| fields.next()?.as_bytes().first().copied());
            state.is_none_or(still)
        })
    }

    /// Sends a signal to this process, and not to a later one with the same pid.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        let held = rustix::process::pidfd_open(pid(self.pid)?, PidfdFlags::empty())?;
        match Self::read(self.pid) {
            Some(now) if now.started == self.started => Ok(rustix::process::pidfd_send_signal(held, signal)?),
            _ => Err(rustix::io::Errno::SRCH.into()),
        }
    }
}

/// Whether a process is ending or has ended. The kernel sets the flag before it closes the files of the process, so no
/// other process can notice the end earlier.
pub(crate) fn is_exiting(pid: u32) -> bool {
    match fs::read(format!("/proc/{pid}/stat")) {
        Ok(stat) => Seen::parse(pid, &stat).is_some_and(|process| process.flags & EXITING != 0),
        // The process was reaped before or during the read. Any other error says nothing about it.
        Err(error) => matches!(error.raw_os_error().map(Errno::from_raw_os_error), Some(Errno::NOENT | Errno::SRCH)),
    }
}

/// Whether the kernel is writing the core file of the process. It marks the process as exiting only afterwards.
pub(crate) fn is_dumping_core(pid: u32) -> bool {
    fs::read(format!("/proc/{pid}/status"))
        .is_ok_and(|status| String::from_utf8_lossy(&status).contains("CoreDumping:\t1"))
}

/// The fields of a `stat` file after the name.
fn after_name(stat: &[u8]) -> Option<std::str::SplitAsciiWhitespace<'_>> {
    // The name, in parentheses, may contain anything.
    let rest = &stat[stat.iter().rposition(|byte| *byte == b')')? + 1..];
    Some(std::str::from_utf8(rest).ok()?.split_ascii_whitespace())
}

pub(crate) fn pid(pid: u32) -> io::Result<Pid> {
    i32::try_from(pid).ok().and_then(Pid::from_raw).ok_or_else(|| io::Error::other("a pid out of range"))
}

/// The tag of a process: see [`process_tag`](crate::os::process_tag).
pub(crate) fn tag(pid: u32) -> Option<ProcessTag> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max file locks"))?;
    // `unlimited` is no number.
    line.split_ascii_whitespace().next()?.parse().ok()
}

/// The command line of a process, or its name in brackets.
pub(crate) fn command(pid: u32) -> String {
    let words = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let words = words.strip_suffix(b"\0").unwrap_or(&words);
    let mut text = if words.is_empty() {
        format!("[{}]", fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim_end())
    } else {
        let words: Vec<_> = words.split(|byte| *byte == 0).map(String::from_utf8_lossy).collect();
        words.join(" ").replace(char::is_control, " ")
    };
    if text.len() > COMMAND {
        text.truncate(truncate::start(&text, COMMAND).len());
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests;
