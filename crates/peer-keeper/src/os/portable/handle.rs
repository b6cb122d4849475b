//! Signals and awaits a process that is not a child, by its pid and its start time.

use std::io;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Signal, kill_process};

use crate::os::processes::{self, ProcessTableEntry};

/// The initial interval for polling whether a process has exited. The interval grows up to
/// `MAX_POLL_INTERVAL`. Polling is needed because no event reports the exit of a process that is
/// not a child.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub struct ProcessHandle(ProcessTableEntry);

impl ProcessHandle {
    pub(crate) const FACILITY: &str = "the process table";

    pub fn open(pid: u32) -> io::Result<Self> {
        Ok(Self(ProcessTableEntry::read(pid).ok_or(Errno::SRCH)?))
    }

    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        if self.has_ended() {
            return Err(Errno::SRCH.into());
        }
        Ok(kill_process(processes::checked_pid(self.0.pid)?, signal)?)
    }

    /// Whether the process has exited. Another start time means that its pid has been reused.
    fn has_ended(&self) -> bool {
        match ProcessTableEntry::read(self.0.pid) {
            Some(current) => current.start_time != self.0.start_time || current.has_ended(),
            // The read also fails when the calling process has run out of descriptors, so check
            // separately whether the awaited process is gone.
            None => processes::is_exiting(self.0.pid),
        }
    }

    /// Waits at most `limit` until a descriptor is ready or a process has exited. Returns one
    /// readiness flag per descriptor, followed by one per process.
    pub fn poll(
        processes: &[&Self],
        mut poll_fds: Vec<PollFd<'_>>,
        limit: Duration,
    ) -> io::Result<Vec<bool>> {
        let started_at = Instant::now();
        loop {
            let interval = started_at
                .elapsed()
                .clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
            let remaining = limit.saturating_sub(started_at.elapsed());
            let timeout = Timespec::try_from(interval.min(remaining)).ok();
            retry_on_intr(|| poll(&mut poll_fds, timeout.as_ref()))?;

            let ended = processes.iter().map(|process| process.has_ended());
            let ready: Vec<bool> = poll_fds
                .iter()
                .map(|fd| !fd.revents().is_empty())
                .chain(ended)
                .collect();
            if ready.contains(&true) || started_at.elapsed() >= limit {
                return Ok(ready);
            }
        }
    }
}
