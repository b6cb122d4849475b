//! Signals and describes one process of a tree.

use std::io;

use rustix::io::Errno;
use rustix::process::Signal;

use crate::os::ProcessHandle;
use crate::os::processes::{self, Seen};
use crate::util::truncate;

/// The longest command line that is reported, in bytes.
const COMMAND: usize = 300;

impl Seen {
    /// Sends a signal to this process, and not to a later one with the same pid.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        let held = ProcessHandle::open(self.pid)?;
        match Self::read(self.pid) {
            Some(now) if now.started == self.started => held.signal(signal),
            _ => Err(Errno::SRCH.into()),
        }
    }
}

/// Returns the command line of a process or, if that is empty, the process name in brackets.
pub(super) fn command(pid: u32) -> String {
    let text = String::from_utf8_lossy(&processes::arguments(pid).join(&b' ')).replace(char::is_control, " ");
    match text.len() {
        0 => format!("[{}]", processes::name(pid)),
        1..=COMMAND => text,
        _ => format!("{}…", truncate::start(&text, COMMAND)),
    }
}
