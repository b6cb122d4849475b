//! Signals of the keeper: it blocks all of them, and a descriptor reports that a child has ended.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd};

use crate::os::processes;
use crate::os::unix::{Start, reset_signals};

/// A descriptor that is readable when a child has ended. It proves that this process has one thread, and blocks all
/// signals.
#[derive(Debug)]
pub(crate) struct SignalFd(OwnedFd);

impl AsFd for SignalFd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Blocks every signal, and resets its action. Call it only before main, when there is one thread, and in a process that starts no other.
pub(crate) fn block_signals(_: &Start) -> io::Result<SignalFd> {
    // SAFETY: `sigfillset` and `sigemptyset` initialise the sets; the descriptor is new, and has no other owner.
    unsafe {
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut set);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const set, std::ptr::null_mut());
        libc::sigemptyset(&raw mut set);
        libc::sigaddset(&raw mut set, libc::SIGCHLD);
        // Children inherit the actions. If this process ignored SIGCHLD, the kernel would not report their end.
        reset_signals(processes::changed_signals());
        match libc::signalfd(-1, &raw const set, libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) {
            -1 => Err(io::Error::last_os_error()),
            fd => Ok(SignalFd(OwnedFd::from_raw_fd(fd))),
        }
    }
}

/// Closes every descriptor from `first` on. Call it only before main, when nothing in this process owns one of them.
pub(crate) fn close_from(_: &Start, first: u32) {
    // SAFETY: called before anything in this process owns one of them.
    if unsafe { libc::syscall(libc::SYS_close_range, first, u32::MAX, 0) } == 0 {
        return;
    }
    // The kernel is old, or a seccomp filter refuses the call.
    let open = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    let open: Vec<i32> = open.filter_map(|fd| fd.file_name().to_str()?.parse().ok()).collect();
    for fd in open.into_iter().filter(|fd| fd.unsigned_abs() >= first) {
        // SAFETY: as above; the descriptor of the listing is closed already.
        unsafe { libc::close(fd) };
    }
}
