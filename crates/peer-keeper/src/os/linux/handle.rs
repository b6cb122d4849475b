//! Signals and awaits a process that is not a child, through a pidfd.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::process::{PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::os::processes;

/// Refers to one process, and never to a later one with the same pid.
#[derive(Debug)]
pub struct ProcessHandle(OwnedFd);

impl ProcessHandle {
    /// The name of the kernel facility that [`open`](Self::open) needs, for use in error messages.
    pub(crate) const FACILITY: &str = "pidfd_open";

    pub fn open(pid: u32) -> io::Result<Self> {
        Ok(Self(pidfd_open(
            processes::checked_pid(pid)?,
            PidfdFlags::empty(),
        )?))
    }

    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(pidfd_send_signal(&self.0, signal)?)
    }

    /// Waits at most `limit` until a descriptor is ready or a process has exited. Returns one
    /// readiness flag per descriptor, followed by one per process.
    pub fn poll<'a>(
        processes: &[&'a Self],
        mut polls: Vec<PollFd<'a>>,
        limit: Duration,
    ) -> io::Result<Vec<bool>> {
        polls.extend(
            processes
                .iter()
                .map(|process| PollFd::new(&process.0, PollFlags::IN)),
        );
        // A duration that does not fit into a `Timespec` means no time-out.
        retry_on_intr(|| poll(&mut polls, Timespec::try_from(limit).ok().as_ref()))?;
        Ok(polls.iter().map(|fd| !fd.revents().is_empty()).collect())
    }
}
