//! Types and functions for spawning the keeper's children and detecting their exit.

use std::ffi::CString;
use std::io;
use std::os::fd::BorrowedFd;

use serde::{Deserialize, Serialize};

use super::process_tag::ProcessTag;

/// Prepares the interception of a new process's system calls, for a disk or a clock. It runs in the
/// keeper, and only it knows the format of its argument.
pub type PreExecHookFactory = fn(&[u8]) -> io::Result<PreExecHook>;

/// Runs in the new process before that executes its program. It must not allocate, lock or unwind.
pub type PreExecHook = Box<dyn Fn() -> io::Result<()>>;

/// The ids with which a process runs in place of those of its origin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserCredentials {
    pub uid: u32,
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}

/// Describes a process to spawn. The new process becomes the leader of its own session and process
/// group.
pub(crate) struct SpawnPlan<'a> {
    /// The paths to try to execute, in order.
    pub(crate) programs: &'a [CString],
    pub(crate) args: &'a [CString],
    pub(crate) env: &'a [CString],
    pub(crate) directory: BorrowedFd<'a>,
    pub(crate) is_directory_required: bool,
    /// The standard input, output and error of the new process. None of these descriptors may be
    /// numbered 0, 1 or 2.
    pub(crate) stdio: [BorrowedFd<'a>; 3],
    pub(crate) tag: ProcessTag,
    pub(crate) nice: i32,
    pub(crate) user: Option<&'a UserCredentials>,
    /// The umask of the new process. With `None`, it inherits the keeper's umask.
    pub(crate) umask: Option<u32>,
    /// The soft limit on open files of the new process.
    pub(crate) open_files_limit: u64,
    /// The paths of the namespaces that the new process joins.
    #[cfg_attr(not(linux_backend), allow(dead_code, reason = "there are no networks"))]
    pub(crate) namespaces: &'a [String],
    #[cfg_attr(
        not(linux_backend),
        allow(dead_code, reason = "the origin refuses disks there")
    )]
    pub(crate) interception: Option<PreExecHook>,
    /// Whether the new process stops before the first instruction of its program, until it receives
    /// SIGCONT.
    #[cfg_attr(
        not(linux_backend),
        allow(dead_code, reason = "no process is traced there")
    )]
    pub(crate) stops_at_exec: bool,
}

/// The step at which a spawn failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpawnStep {
    Name,
    Fork,
    Directory,
    Execute,
    Intercept,
    Network,
    User,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChildExit {
    Status(i32),
    Signal(i32),
}

/// Returns the pid and exit status of a child that has exited but is not yet reaped. Neither blocks
/// nor reaps the child.
pub(crate) fn peek_exited_child() -> Option<(u32, ChildExit)> {
    loop {
        // SAFETY: all zeroes is a valid `siginfo_t`. The fields that are read are those that
        // `waitid` fills in for a child.
        unsafe {
            let mut info: libc::siginfo_t = std::mem::zeroed();
            let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
            if libc::waitid(libc::P_ALL, 0, &raw mut info, options) != 0 || info.si_pid() == 0 {
                return None;
            }
            // Keep only the low 8 bits, since macOS reports all bits of the argument of `exit`.
            let (pid, status) = (info.si_pid().unsigned_abs(), info.si_status() & 0xff);
            match info.si_code {
                libc::CLD_EXITED => return Some((pid, ChildExit::Status(status))),
                // macOS may report a stopped child even without `WSTOPPED`, and repeats the report
                // until a wait consumes it.
                libc::CLD_STOPPED => libc::waitid(
                    libc::P_PID,
                    pid,
                    &raw mut info,
                    libc::WSTOPPED | libc::WNOHANG,
                ),
                _ => return Some((pid, ChildExit::Signal(status))),
            };
        }
    }
}
