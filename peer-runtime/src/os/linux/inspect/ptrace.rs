//! The system calls of a thread that traces others. Only that thread may make them, and its end detaches it.

use std::io;
use std::mem::zeroed;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use libc::{c_int, c_uint};

use super::registers::Snapshot;
use crate::os::unix::crash_notice::FrameRegisters;

/// What a stop at a system call reports in place of a signal.
const AT_CALL: c_int = libc::SIGTRAP | 0x80;

/// Why a traced thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopCause {
    /// It is about to receive this signal.
    Signal(c_int),
    /// It is about to end.
    Exit,
    /// It has executed another program.
    Exec,
    /// It has started a thread, or a process that sends no SIGCHLD.
    Clone,
    /// A signal such as SIGSTOP has stopped its process.
    JobControl,
    /// It enters or leaves a system call, after [`Resume::ToCall`].
    Call,
    /// It is new, its process got SIGCONT, or the tracer has called [`interrupt`].
    Trap,
}

/// A stopped thread. It stays stopped until [`resume`](Self::resume).
pub(crate) struct Stop {
    pub(crate) tid: u32,
    pub(crate) cause: StopCause,
}

/// What a wait for a traced thread has found.
pub(super) enum Waited {
    Stopped(Stop),
    /// The thread has ended, or is not traced.
    Gone(u32),
}

#[derive(Clone, Copy)]
pub(super) enum Resume {
    Freely,
    /// Until it enters or leaves a system call.
    ToCall,
    Untraced,
}

/// Traces a thread without stopping it. With `is_lasting`, also its end and the threads that it starts.
pub(super) fn seize(tid: u32, is_lasting: bool) -> bool {
    let events = libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEEXIT | libc::PTRACE_O_TRACEEXEC;
    let options = libc::PTRACE_O_TRACESYSGOOD | if is_lasting { events } else { 0 };
    // SAFETY: this request takes a number.
    unsafe { request(libc::PTRACE_SEIZE, tid, options as usize) }
}

/// Makes a traced thread stop. That interrupts its system call, as a signal does.
pub(super) fn interrupt(tid: u32) -> bool {
    // SAFETY: this request takes nothing.
    unsafe { request(libc::PTRACE_INTERRUPT, tid, 0) }
}

/// Waits until a traced thread stops or ends. Fails if none is left, and when a signal handler has run.
pub(super) fn wait() -> io::Result<Waited> {
    wait_for(-1, 0)?.ok_or_else(|| io::ErrorKind::Interrupted.into())
}

/// Returns what has happened to a thread, without waiting.
pub(super) fn poll(tid: u32) -> Option<Waited> {
    wait_for(tid.cast_signed(), libc::WNOHANG).unwrap_or(Some(Waited::Gone(tid)))
}

/// The stop in which a thread is, even if a wait has already reported it.
pub(super) fn current_stop(tid: u32) -> Option<Stop> {
    let info = signal_info(tid)?;
    // For a stop that delivers no signal, the code is the status that a wait reports.
    let is_event = info.si_code > 0xff || (info.si_signo, info.si_code) == (libc::SIGTRAP, AT_CALL);
    Some(Stop::new(tid, if is_event { info.si_code } else { info.si_signo }))
}

/// Whether `tid` is a thread of the process.
pub(super) fn is_thread_of(pid: u32, tid: u32) -> bool {
    // SAFETY: the call takes numbers, and signal 0 is not sent.
    let is_found = unsafe { libc::syscall(libc::SYS_tgkill, pid, tid, 0) == 0 };
    is_found || io::Error::last_os_error().raw_os_error() != Some(libc::ESRCH)
}

fn wait_for(which: libc::pid_t, options: c_int) -> io::Result<Option<Waited>> {
    let mut status = 0;
    // SAFETY: `status` is valid for a write. `__WNOTHREAD` leaves the children of other threads alone.
    let tid = unsafe { libc::waitpid(which, &raw mut status, options | libc::__WALL | libc::__WNOTHREAD) };
    Ok(match u32::try_from(tid).map_err(|_| io::Error::last_os_error())? {
        0 => None,
        tid if libc::WIFSTOPPED(status) => Some(Waited::Stopped(Stop::new(tid, status >> 8))),
        tid => Some(Waited::Gone(tid)),
    })
}

impl Stop {
    fn new(tid: u32, code: c_int) -> Self {
        let cause = match (code >> 8, code & 0xff) {
            (0, AT_CALL) => StopCause::Call,
            (0, signal) => StopCause::Signal(signal),
            (libc::PTRACE_EVENT_EXIT, _) => StopCause::Exit,
            (libc::PTRACE_EVENT_EXEC, _) => StopCause::Exec,
            (libc::PTRACE_EVENT_CLONE, _) => StopCause::Clone,
            (_, libc::SIGTRAP) => StopCause::Trap,
            _ => StopCause::JobControl,
        };
        Self { tid, cause }
    }

    /// The address of the fault that raised the signal; `None` if a process has sent the signal, or the kernel names no
    /// address, as when a handler finds no room on the stack.
    pub(crate) fn fault_address(&self) -> Option<u64> {
        let info = signal_info(self.tid).filter(|info| (1..libc::SI_KERNEL).contains(&info.si_code))?;
        // SAFETY: every field of the union is initialised, and is a number.
        Some(unsafe { info.si_addr() } as u64)
    }

    /// The registers, and whether this thread has called for the exit of its process.
    pub(crate) fn registers(&self) -> Option<(FrameRegisters, bool)> {
        let snapshot = Snapshot::read(self.tid).ok()?;
        Some((snapshot.frame, snapshot.argument_of(libc::SYS_exit_group).is_some()))
    }

    /// At [`StopCause::Exit`]: the status with which the thread ends.
    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        Some(ExitStatus::from_raw(self.message()?.cast_signed()))
    }

    /// At [`StopCause::Clone`]: the id of the new thread or process.
    pub(super) fn message(&self) -> Option<u32> {
        let mut message: libc::c_ulong = 0;
        // SAFETY: the request writes a number of this type.
        unsafe { request(libc::PTRACE_GETEVENTMSG, self.tid, (&raw mut message).expose_provenance()) }
            .then_some(message as u32)
    }

    /// Lets the thread go on with what it would do without a tracer: it receives its signal, or stays in a job-control stop.
    /// Returns false if the kernel refuses the request, as it does under a seccomp filter that was added later.
    pub(super) fn resume(self, how: Resume) -> bool {
        let how = match (how, self.cause) {
            (Resume::Untraced, _) => libc::PTRACE_DETACH,
            (_, StopCause::JobControl) => libc::PTRACE_LISTEN,
            (Resume::ToCall, _) => libc::PTRACE_SYSCALL,
            (Resume::Freely, _) => libc::PTRACE_CONT,
        };
        let signal = if let StopCause::Signal(signal) = self.cause { signal } else { 0 };
        // SAFETY: these requests take a number. They fail if the thread was killed meanwhile.
        let is_resumed = unsafe { request(how, self.tid, signal as usize) };
        is_resumed || io::Error::last_os_error().raw_os_error() == Some(libc::ESRCH)
    }
}

fn signal_info(tid: u32) -> Option<libc::siginfo_t> {
    // SAFETY: zeroes are a valid `siginfo_t`, which the kernel fills in.
    unsafe {
        let mut info: libc::siginfo_t = zeroed();
        request(libc::PTRACE_GETSIGINFO, tid, (&raw mut info).expose_provenance()).then_some(info)
    }
}

/// # Safety
/// If the request writes to `data`, that must be the address of a buffer of the right type.
unsafe fn request(request: c_uint, tid: u32, data: usize) -> bool {
    // SAFETY: as the caller promises.
    unsafe { libc::ptrace(request, tid, 0_usize, data) != -1 }
}
