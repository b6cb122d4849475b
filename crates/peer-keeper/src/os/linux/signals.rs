//! Signal handling in the keeper. The keeper blocks all signals, and learns of exited children
//! through a descriptor.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd};

use crate::os::processes;
use crate::os::procfs::ProcDir;
use crate::os::{BeforeMain, reset_signals};

/// A descriptor that becomes readable when a child has exited. Holding this value also proves that
/// the process is single-threaded and blocks all signals.
#[derive(Debug)]
pub(crate) struct SignalFd(OwnedFd);

impl AsFd for SignalFd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Blocks every signal, and resets its action to the default. Call it only before `main`, in a
/// process that has one thread and never starts another.
pub(crate) fn block_signals(_: &BeforeMain) -> io::Result<SignalFd> {
    // SAFETY: `sigfillset` and `sigemptyset` initialise the sets; the descriptor is new, and has no
    // other owner.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut set);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const set, std::ptr::null_mut());
        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, libc::SIGCHLD);
        // Reset the signal actions, since children inherit them. Also, if SIGCHLD were ignored, the
        // kernel would not report the exit of a child.
        reset_signals(processes::changed_signals());
        match libc::signalfd(-1, &raw const set, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) {
            -1 => Err(io::Error::last_os_error()),
            fd => Ok(SignalFd(OwnedFd::from_raw_fd(fd))),
        }
    }
}

/// Closes every descriptor numbered `first` or higher. Call it only before `main`, when nothing in
/// this process owns any of them.
pub(crate) fn close_from(_: &BeforeMain, first: u32) {
    // SAFETY: this runs before `main`, so nothing in this process owns any of these descriptors.
    if unsafe { libc::syscall(libc::SYS_close_range, first, u32::MAX, 0) } == 0 {
        return;
    }
    // `close_range` failed because the kernel is old or a seccomp filter refuses it. Close the
    // descriptors one by one.
    for fd in ProcDir::Own
        .descriptors()
        .filter(|fd| fd.unsigned_abs() >= first)
    {
        // SAFETY: nothing owns these descriptors before `main`. The descriptor that was used to
        // list them is already closed.
        unsafe { libc::close(fd) };
    }
}
