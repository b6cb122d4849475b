//! Signal handling in the keeper. The keeper blocks all signals, and learns of exited children
//! through a descriptor.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

use crate::os::processes;
use crate::os::procfs::ProcDir;
use crate::os::{BeforeMain, reset_signals};

/// A descriptor that becomes readable when a child has exited. Holding this value also proves that
/// the process is single-threaded and blocks all signals.
#[derive(Debug)]
pub(crate) struct SignalFd(OwnedFd);

impl SignalFd {
    /// Consumes the pending notification, so that the descriptor is no longer readable.
    pub(crate) fn discard_pending(&self) {
        // The read fails if no signal is pending.
        let _ = rustix::io::read(self, &mut [0; size_of::<libc::signalfd_siginfo>()]);
    }
}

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

        // Reset the signal actions, since children inherit them. Also, if SIGCHLD were ignored, the
        // kernel would not report the exit of a child.
        reset_signals(processes::changed_signals());

        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, libc::SIGCHLD);
        match libc::signalfd(-1, &raw const set, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) {
            -1 => Err(io::Error::last_os_error()),
            fd => Ok(SignalFd(OwnedFd::from_raw_fd(fd))),
        }
    }
}

/// Closes every descriptor numbered `first` or higher. Call it only before `main`, when nothing in
/// this process owns any of them.
pub(crate) fn close_from(_: &BeforeMain, first: RawFd) {
    // SAFETY: this runs before `main`, so nothing in this process owns any of these descriptors.
    let result = unsafe { libc::syscall(libc::SYS_close_range, first, u32::MAX, 0) };
    if result == 0 {
        return;
    }

    // `close_range` failed because the kernel is old or a seccomp filter refuses it. Close the
    // descriptors one by one.
    for fd in ProcDir::Own.descriptors().filter(|fd| *fd >= first) {
        // SAFETY: nothing owns these descriptors before `main`. The descriptor that was used to
        // list them is already closed.
        unsafe { libc::close(fd) };
    }
}
