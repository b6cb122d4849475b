//! How a child of the keeper begins and ends.

use std::ffi::CString;
use std::os::fd::BorrowedFd;

use serde::{Deserialize, Serialize};

use super::process_tag::ProcessTag;

/// A process to spawn. It leads its own session and process group.
#[derive(Debug)]
pub(crate) struct SpawnPlan<'a> {
    /// The files to try, in this order.
    pub(crate) programs: &'a [CString],
    pub(crate) args: &'a [CString],
    pub(crate) env: &'a [CString],
    pub(crate) directory: BorrowedFd<'a>,
    pub(crate) directory_matters: bool,
    /// Its standard descriptors. None of them may have the number of a standard descriptor.
    pub(crate) standard: [BorrowedFd<'a>; 3],
    pub(crate) tag: ProcessTag,
    pub(crate) nice: i32,
    /// Without it, the process has the umask of the keeper.
    pub(crate) umask: Option<u32>,
    /// The paths of the namespaces that it joins.
    #[cfg_attr(not(linux_backend), allow(dead_code, reason = "there are no networks"))]
    pub(crate) namespaces: &'a [String],
    #[cfg_attr(not(linux_backend), allow(dead_code, reason = "the origin refuses disks there"))]
    pub(crate) intercept: Option<&'a Intercept>,
}

/// The step at which a spawn failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    Name,
    Fork,
    Directory,
    Execute,
    Intercept,
    Network,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Exit {
    Status(i32),
    Signal(i32),
}

/// The next child that has ended and is not reaped, and its exit.
pub(crate) fn next_ended() -> Option<(u32, Exit)> {
    loop {
        // SAFETY: zeroes are a valid `siginfo_t`, which `waitid` fills in with the fields of a child.
        unsafe {
            let mut info: libc::siginfo_t = std::mem::zeroed();
            let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
            if libc::waitid(libc::P_ALL, 0, &raw mut info, options) != 0 || info.si_pid() == 0 {
                return None;
            }
            // macOS passes on all bits of the argument of `exit`.
            let (pid, status) = (info.si_pid().unsigned_abs(), info.si_status() & 0xff);
            match info.si_code {
                libc::CLD_EXITED => return Some((pid, Exit::Status(status))),
                // macOS may report a stop unasked, until a wait has consumed it.
                libc::CLD_STOPPED => libc::waitid(libc::P_PID, pid, &raw mut info, libc::WSTOPPED | libc::WNOHANG),
                _ => return Some((pid, Exit::Signal(status))),
            };
        }
    }
}

/// Asks that the origin receives the syncs of a process, for its simulated disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Intercept {
    /// The name of the socket at which the origin waits.
    pub(crate) inbox: Vec<u8>,
    pub(crate) with_writes: bool,
}
