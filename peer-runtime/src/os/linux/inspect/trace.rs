//! The system calls of a thread that traces a running process. The end of that thread detaches it.

use std::io;
use std::mem::zeroed;
use std::os::unix::thread::JoinHandleExt;
use std::ptr;
use std::thread::JoinHandle;

use libc::{c_int, c_uint};

use super::registers::Snapshot;
use crate::os::unix::crash_notice::FrameRegisters;

/// Why a traced thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopCause {
    /// It is about to receive this signal.
    Signal(c_int),
    /// It is about to end.
    Exit,
    /// It has executed another program.
    Exec,
    /// A signal such as SIGSTOP has stopped its process.
    JobControl,
    /// It is new, has started a thread, or was continued.
    Other,
}

/// A stopped thread. When this is dropped, the thread goes on as it would without a tracer.
pub(crate) struct Stop {
    pub(crate) tid: u32,
    pub(crate) cause: StopCause,
}

/// Traces a thread, and the threads that it starts, without stopping it.
pub(crate) fn seize(tid: u32) -> bool {
    let options = libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEEXIT | libc::PTRACE_O_TRACEEXEC;
    // SAFETY: this request takes a number.
    unsafe { request(libc::PTRACE_SEIZE, tid, 0, options as usize) }
}

/// Waits until a thread that the caller traces stops, or ends (`None`). Fails when none is left, and on [`interrupt`].
pub(crate) fn next_stop() -> io::Result<Option<Stop>> {
    let mut status = 0;
    // SAFETY: `status` is valid for a write. `__WNOTHREAD` leaves the children of other threads alone.
    let tid = unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL | libc::__WNOTHREAD) };
    let tid = u32::try_from(tid).map_err(|_| io::Error::last_os_error())?;
    let cause = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if !libc::WIFSTOPPED(status) => return Ok(None),
        (0, signal) => StopCause::Signal(signal),
        (libc::PTRACE_EVENT_EXIT, _) => StopCause::Exit,
        (libc::PTRACE_EVENT_EXEC, _) => StopCause::Exec,
        (_, libc::SIGTRAP) => StopCause::Other,
        _ => StopCause::JobControl,
    };
    Ok(Some(Stop { tid, cause }))
}

/// Makes [`next_stop`] return in `thread`, if that thread is waiting there.
pub(crate) fn interrupt<T>(thread: &JoinHandle<T>) {
    extern "C" fn ignore(_: c_int) {}
    // SAFETY: a zeroed action is valid, and its handler does nothing. The thread is not joined, so its id is valid.
    unsafe {
        let (signal, mut action) = (libc::SIGRTMAX() - 4, zeroed::<libc::sigaction>());
        action.sa_sigaction = ignore as *const () as usize;
        libc::sigaction(signal, &raw const action, ptr::null_mut());
        libc::pthread_kill(thread.as_pthread_t(), signal);
    }
}

impl Stop {
    /// The address of the fault that raised the signal; `None` if a process has sent the signal, or the kernel names no
    /// address, as when a handler finds no room on the stack.
    pub(crate) fn fault_address(&self) -> Option<u64> {
        // SAFETY: zeroes are a valid `siginfo_t`, which the kernel fills in.
        unsafe {
            let mut info: libc::siginfo_t = zeroed();
            let is_read = request(libc::PTRACE_GETSIGINFO, self.tid, 0, (&raw mut info).expose_provenance());
            (is_read && (1..libc::SI_KERNEL).contains(&info.si_code)).then(|| info.si_addr() as u64)
        }
    }

    /// The registers, and the exit status if this thread ends its process.
    pub(crate) fn registers(&self) -> Option<(FrameRegisters, Option<u8>)> {
        let snapshot = Snapshot::read(self.tid).ok()?;
        Some((snapshot.frame, snapshot.argument_of(libc::SYS_exit_group).map(|status| status as u8)))
    }
}

impl Drop for Stop {
    fn drop(&mut self) {
        #[cfg(target_arch = "x86_64")]
        if matches!(self.cause, StopCause::Signal(libc::SIGCHLD | libc::SIGURG | libc::SIGWINCH)) {
            restart_socket_call(self.tid);
        }
        let (how, signal) = match self.cause {
            StopCause::Signal(signal) => (libc::PTRACE_CONT, signal),
            StopCause::JobControl => (libc::PTRACE_LISTEN, 0),
            StopCause::Exit | StopCause::Exec | StopCause::Other => (libc::PTRACE_CONT, 0),
        };
        // SAFETY: these requests take a number. They fail if the thread was killed meanwhile.
        unsafe { request(how, self.tid, 0, signal as usize) };
    }
}

/// Under a tracer, even an ignored signal interrupts a socket call that has a time-out. Repeats that call unless a handler
/// runs. Event loops expect the interruption, and a repeated `epoll_wait` would delay their timers.
#[cfg(target_arch = "x86_64")]
fn restart_socket_call(tid: u32) {
    use libc::{
        SYS_accept, SYS_accept4, SYS_read, SYS_readv, SYS_recvfrom, SYS_recvmsg, SYS_sendmsg, SYS_sendto, SYS_write,
        SYS_writev,
    };
    /// `ERESTARTNOHAND` of the kernel.
    const RESTART: i64 = 514;
    let calls = [
        SYS_accept,
        SYS_accept4,
        SYS_read,
        SYS_readv,
        SYS_recvfrom,
        SYS_recvmsg,
        SYS_sendmsg,
        SYS_sendto,
        SYS_write,
        SYS_writev,
    ];
    // SAFETY: zeroes are valid registers, and both requests take their address.
    unsafe {
        let mut all: libc::user_regs_struct = zeroed();
        request(libc::PTRACE_GETREGS, tid, 0, (&raw mut all).expose_provenance());
        if all.rax.cast_signed() == -i64::from(libc::EINTR) && calls.contains(&all.orig_rax.cast_signed()) {
            all.rax = (-RESTART).cast_unsigned();
            request(libc::PTRACE_SETREGS, tid, 0, (&raw const all).expose_provenance());
        }
    }
}

/// # Safety
/// If the request writes to `data`, that must be the address of a buffer of the right type.
unsafe fn request(request: c_uint, tid: u32, address: usize, data: usize) -> bool {
    // SAFETY: as the caller promises.
    unsafe { libc::ptrace(request, tid, address, data) != -1 }
}
