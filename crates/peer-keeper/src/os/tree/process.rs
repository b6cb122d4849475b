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

/// Sends a signal to the process that `seen` describes. A later process that has reused the pid is
/// never signalled.
///
/// The handle is opened before the start time is checked. On Linux, it is a pidfd, which keeps
/// referring to the checked process.
pub(crate) fn signal(seen: &ProcessTableEntry, signal: Signal) -> io::Result<()> {
    let held = ProcessHandle::open(seen.pid)?;
    match ProcessTableEntry::read(seen.pid) {
        Some(now) if now.start_time == seen.start_time => held.signal(signal),
        _ => Err(Errno::SRCH.into()),
    }
}

/// Returns the command line of a process or, if that is empty, the process name in brackets.
pub(super) fn command_line(pid: u32) -> String {
    let text = String::from_utf8_lossy(&processes::arguments(pid).join(&b' '))
        .replace(char::is_control, " ");
    match text.len() {
        0 => format!("[{}]", processes::name(pid)),
        1..=MAX_COMMAND_LINE_BYTES => text,
        _ => format!("{}…", truncate::prefix(&text, MAX_COMMAND_LINE_BYTES)),
    }
}
