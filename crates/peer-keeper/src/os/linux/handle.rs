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
        let pid = processes::checked_pid(pid)?;
        let pidfd = pidfd_open(pid, PidfdFlags::empty())?;
        Ok(Self(pidfd))
    }

    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(pidfd_send_signal(&self.0, signal)?)
    }

    /// Waits at most `limit` until a descriptor is ready or a process has exited. Returns one
    /// readiness flag per descriptor, followed by one per process.
    pub fn poll<'a>(
        processes: &[&'a Self],
        mut poll_fds: Vec<PollFd<'a>>,
        limit: Duration,
    ) -> io::Result<Vec<bool>> {
        let pidfds = processes
            .iter()
            .map(|Self(pidfd)| PollFd::new(pidfd, PollFlags::IN));
        poll_fds.extend(pidfds);

        // A duration that does not fit into a `Timespec` means no time-out.
        let timeout = Timespec::try_from(limit).ok();
        retry_on_intr(|| poll(&mut poll_fds, timeout.as_ref()))?;
        Ok(poll_fds.iter().map(|fd| !fd.revents().is_empty()).collect())
    }
}
