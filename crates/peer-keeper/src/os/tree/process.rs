//! Signals and describes one process of a tree.

use std::io;

use peer_base::text::truncate;
use rustix::io::Errno;
use rustix::process::Signal;

use crate::os::ProcessHandle;
use crate::os::processes::{self, ProcessTableEntry};

/// The longest command line that is sent, in bytes. The origin, which knows the secrets in it,
/// shortens it further.
const MAX_COMMAND_LINE_BYTES: usize = 1_000;

/// Identifies a process. The start time tells it from a later process that has reused the pid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PidAndStartTime {
    pub(super) pid: u32,
    pub(super) start_time: u64,
}

impl PidAndStartTime {
    pub(super) fn of(process: &ProcessTableEntry) -> Self {
        Self {
            pid: process.pid,
            start_time: process.start_time,
        }
    }

    /// Reads the current state of the process. Returns `None` if it has been reaped, even if
    /// another process has its pid.
    pub(super) fn read_current(self) -> Option<ProcessTableEntry> {
        ProcessTableEntry::read(self.pid).filter(|current| current.start_time == self.start_time)
    }
}

/// Sends a signal to `process`. A later process that has reused the pid is never signalled.
///
/// Proof of ownership: a search has found the process below a peer, and the pid still has the same
/// start time. The handle is opened before that check. On Linux, it is a pidfd, which keeps
/// referring to the checked process.
pub(crate) fn signal(process: &ProcessTableEntry, signal: Signal) -> io::Result<()> {
    let handle = ProcessHandle::open(process.pid)?;
    if PidAndStartTime::of(process).read_current().is_none() {
        return Err(Errno::SRCH.into());
    }
    handle.signal(signal)
}

/// Returns the command line of a process or, if that is empty, the process name in brackets.
pub(super) fn command_line(pid: u32) -> String {
    let bytes = processes::arguments(pid).join(&b' ');
    let text = String::from_utf8_lossy(&bytes).replace(char::is_control, " ");
    match text.len() {
        0 => format!("[{}]", processes::name(pid)),
        1..=MAX_COMMAND_LINE_BYTES => text,
        _ => format!("{}…", truncate::prefix(&text, MAX_COMMAND_LINE_BYTES)),
    }
}
