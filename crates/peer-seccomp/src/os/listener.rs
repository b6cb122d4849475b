//! Receives and answers the system calls that a filter has suspended.

use std::ffi::c_long;
use std::io;
use std::mem;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::ptr;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::ioctl::{Opcode, opcode};

use super::kernel::{NATIVE_ARCHITECTURE, last_errno};

// The kernel's `SECCOMP_IOCTL_NOTIF_*` requests.
const IOCTL_GROUP: u8 = b'!';
const RECEIVE: Opcode = opcode::read_write::<libc::seccomp_notif>(IOCTL_GROUP, 0);
const SEND: Opcode = opcode::read_write::<libc::seccomp_notif_resp>(IOCTL_GROUP, 1);
const IS_VALID: Opcode = opcode::write::<u64>(IOCTL_GROUP, 2);
const ADD_DESCRIPTOR: Opcode = opcode::write::<libc::seccomp_notif_addfd>(IOCTL_GROUP, 3);
const SET_FLAGS: Opcode = opcode::write::<u64>(IOCTL_GROUP, 4);

/// A suspended system call.
#[derive(Clone, Copy, Debug)]
pub struct Notification {
    /// The kernel's id for this one call.
    id: u64,
    /// The calling thread.
    pub tid: u32,
    /// The system call number. `None` for a program of another architecture, which numbers its
    /// calls differently.
    pub call: Option<c_long>,
    pub args: [u64; 6],
}

/// How a suspended system call ends.
#[derive(Clone, Copy, Debug)]
pub enum Answer {
    /// The kernel runs the system call normally.
    Continue,
    /// The system call does not run, and returns this value.
    Value(i64),
    /// The system call does not run, and fails with this error.
    Error(Errno),
}

/// Receives the system calls that a filter suspends. Once the listener is closed, these calls fail
/// with `ENOSYS`.
#[derive(Debug)]
pub struct Listener(OwnedFd);

impl Listener {
    /// Blocks until the filter suspends the next system call. Returns `None` when no thread has the
    /// filter any more. Only one thread may use this method.
    pub fn next(&self) -> io::Result<Option<Notification>> {
        loop {
            let mut polled = [PollFd::new(&self.0, PollFlags::IN)];
            retry_on_intr(|| poll(&mut polled, None))?;

            let events = polled[0].revents();
            if events.contains(PollFlags::HUP) {
                return Ok(None);
            }
            if events.contains(PollFlags::IN) {
                let notification = self.receive()?;
                if notification.is_some() {
                    return Ok(notification);
                }
            }
        }
    }

    /// Whether no call is waiting to be received or answered.
    pub fn is_idle(&self) -> bool {
        // The listener is readable while a call waits to be received, and writable while a received
        // call waits for its answer.
        let mut polled = [PollFd::new(&self.0, PollFlags::IN | PollFlags::OUT)];
        let no_wait = Timespec::default();
        if poll(&mut polled, Some(&no_wait)).is_err() {
            return false;
        }

        // `HUP` only says that no thread has the filter any more.
        let events = polled[0].revents() - PollFlags::HUP;
        events.is_empty()
    }

    /// Receives a suspended system call. The listener must be readable. Returns `None` if a signal
    /// has interrupted the system call in the meantime.
    fn receive(&self) -> io::Result<Option<Notification>> {
        // SAFETY: `seccomp_notif` consists of integers, so all zeroes is a valid value.
        let mut received: libc::seccomp_notif = unsafe { mem::zeroed() };
        // SAFETY: `RECEIVE` takes a `seccomp_notif`.
        let result = unsafe { self.ioctl(RECEIVE, &mut received) };
        match result {
            Ok(()) => {}
            Err(Errno::NOENT) => return Ok(None),
            Err(errno) => return Err(errno.into()),
        }

        let is_native = Some(received.data.arch) == NATIVE_ARCHITECTURE;
        Ok(Some(Notification {
            id: received.id,
            tid: received.pid,
            call: is_native.then_some(received.data.nr.into()),
            args: received.data.args,
        }))
    }

    /// Makes a suspended thread hand its processor to the receiving thread, which leaves a signal
    /// far less time to interrupt the call. Does nothing before Linux 6.6.
    pub fn receive_promptly(&self) {
        const SYNC_WAKE_UP: usize = 1;
        // SAFETY: `SET_FLAGS` takes an integer.
        unsafe { libc::ioctl(self.0.as_raw_fd(), SET_FLAGS as _, SYNC_WAKE_UP) };
    }

    /// Whether the thread is still suspended in this system call. If so, its thread id has not been
    /// reused.
    pub fn is_waiting(&self, notification: &Notification) -> bool {
        let mut id = notification.id;
        // SAFETY: `IS_VALID` takes a `u64`.
        let result = unsafe { self.ioctl(IS_VALID, &mut id) };
        result.is_ok()
    }

    /// Resumes the suspended thread with `answer`. Returns whether the thread was still waiting.
    pub fn answer(&self, notification: &Notification, answer: Answer) -> bool {
        let mut response = libc::seccomp_notif_resp {
            id: notification.id,
            val: 0,
            error: 0,
            flags: 0,
        };
        match answer {
            Answer::Continue => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
            Answer::Value(value) => response.val = value,
            Answer::Error(errno) => response.error = -errno.raw_os_error(),
        }

        // SAFETY: `SEND` takes a `seccomp_notif_resp`.
        let result = unsafe { self.ioctl(SEND, &mut response) };
        result.is_ok()
    }

    /// Resumes the suspended thread, and makes its system call return a copy of `fd`. If the copy
    /// fails, for example with `EMFILE`, the system call returns that error. Returns whether the
    /// thread got the descriptor. Needs Linux 5.14.
    pub fn answer_with_descriptor(
        &self,
        notification: &Notification,
        fd: impl AsFd,
        cloexec: bool,
    ) -> bool {
        let request = libc::seccomp_notif_addfd {
            id: notification.id,
            flags: libc::SECCOMP_ADDFD_FLAG_SEND as u32,
            srcfd: fd.as_fd().as_raw_fd().unsigned_abs(),
            newfd: 0,
            newfd_flags: descriptor_flags(cloexec),
        };

        // If a signal interrupted the `ioctl`, the kernel would count the system call as answered,
        // and the `ioctl` could not be repeated.
        let result = with_signals_blocked(|| self.add_descriptor(request));
        if let Err(errno) = result {
            self.answer(notification, Answer::Error(errno));
        }
        result.is_ok()
    }

    /// Replaces the descriptor `number` of a suspended thread with a copy of `fd`. The thread stays
    /// suspended. Needs Linux 5.9.
    pub fn replace_descriptor(
        &self,
        notification: &Notification,
        number: RawFd,
        fd: impl AsFd,
        cloexec: bool,
    ) -> io::Result<()> {
        let request = libc::seccomp_notif_addfd {
            id: notification.id,
            flags: libc::SECCOMP_ADDFD_FLAG_SETFD as u32,
            srcfd: fd.as_fd().as_raw_fd().unsigned_abs(),
            newfd: number.unsigned_abs(),
            newfd_flags: descriptor_flags(cloexec),
        };
        Ok(self.add_descriptor(request)?)
    }

    fn add_descriptor(&self, mut request: libc::seccomp_notif_addfd) -> Result<(), Errno> {
        // SAFETY: `ADD_DESCRIPTOR` takes a `seccomp_notif_addfd`.
        unsafe { self.ioctl(ADD_DESCRIPTOR, &mut request) }
    }

    /// Makes a request to the listener, and repeats it if a signal interrupts it.
    ///
    /// # Safety
    /// `T` must be the type that `request` takes.
    unsafe fn ioctl<T>(&self, request: Opcode, argument: &mut T) -> Result<(), Errno> {
        let fd = self.0.as_raw_fd();
        retry_on_intr(|| {
            // SAFETY: the caller guarantees that `T` is the argument type of `request`.
            let status = unsafe { libc::ioctl(fd, request as _, &raw mut *argument) };
            if status < 0 {
                Err(last_errno())
            } else {
                Ok(())
            }
        })
    }
}

impl From<OwnedFd> for Listener {
    fn from(fd: OwnedFd) -> Self {
        Self(fd)
    }
}

impl AsFd for Listener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Returns the flags for the descriptor that `ADD_DESCRIPTOR` creates.
fn descriptor_flags(cloexec: bool) -> u32 {
    if cloexec {
        libc::O_CLOEXEC.unsigned_abs()
    } else {
        0
    }
}

/// Runs `action` while this thread blocks all signals.
fn with_signals_blocked<T>(action: impl FnOnce() -> T) -> T {
    // SAFETY: `sigset_t` consists of integers, so all zeroes is a valid value.
    let mut all_signals: libc::sigset_t = unsafe { mem::zeroed() };
    let mut old_mask = all_signals;
    // SAFETY: both signal sets are valid locals.
    unsafe {
        libc::sigfillset(&raw mut all_signals);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all_signals, &raw mut old_mask);
    }

    let result = action();

    // SAFETY: the signal set is a valid local.
    unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const old_mask, ptr::null_mut()) };
    result
}
