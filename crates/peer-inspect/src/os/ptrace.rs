//! Wrappers for the system calls of a tracing thread. Only the thread that attached may make these
//! calls. When the tracing thread exits, the kernel detaches all threads that it traced.

use std::io;
use std::mem::zeroed;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use libc::{c_int, c_uint};

use super::registers;
use crate::os::crash_notice::FrameRegisters;

/// The value that `waitpid` reports in place of a signal number when a thread stops at a system
/// call.
const SYSCALL_STOP_SIGNAL: c_int = libc::SIGTRAP | 0x80;

/// A stop code has a signal number in its low byte, and the number of a ptrace event, if any, above
/// that byte. `waitpid` reports the code above the low byte of its status.
const BYTE_BITS: u32 = u8::BITS;
const LOW_BYTE: c_int = 0xff;

/// Why a traced thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopCause {
    /// The thread is about to receive this signal.
    Signal(c_int),
    /// The thread is about to exit.
    Exit,
    /// The thread has executed another program.
    Exec,
    /// The thread has started another thread or a process, which is traced, too.
    Clone,
    /// A signal such as SIGSTOP has stopped the thread's process.
    JobControl,
    /// The thread is entering or leaving a system call. Reported only after [`Resume::ToSyscall`].
    Syscall,
    /// The thread is new, its process has received SIGCONT, or the tracer has called [`interrupt`].
    Trap,
}

/// A stopped thread. It stays stopped until [`resume`](Self::resume).
pub(crate) struct Stop {
    pub(crate) tid: u32,
    pub(crate) cause: StopCause,
}

/// The registers of a stopped thread.
pub(crate) struct StopRegisters {
    pub(crate) frame: FrameRegisters,
    /// Whether the thread has called `exit_group` to end its process.
    pub(crate) has_called_exit: bool,
}

/// The result of waiting for a traced thread.
pub(super) enum ThreadEvent {
    Stopped(Stop),
    /// The thread has ended, or is not traced.
    Gone(u32),
}

impl ThreadEvent {
    pub(super) fn tid(&self) -> u32 {
        match self {
            Self::Stopped(stop) => stop.tid,
            Self::Gone(tid) => *tid,
        }
    }

    /// Returns `None` if the thread is gone.
    pub(super) fn stop_cause(&self) -> Option<StopCause> {
        match self {
            Self::Stopped(stop) => Some(stop.cause),
            Self::Gone(_) => None,
        }
    }
}

/// How a stopped thread continues.
#[derive(Clone, Copy)]
pub(super) enum Resume {
    /// Run without stopping at system calls.
    Freely,
    /// Run until the thread enters or leaves a system call.
    ToSyscall,
    /// Detach from the thread.
    Untraced,
}

/// Which new threads and processes of a traced thread the kernel traces, too.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum FollowMode {
    #[default]
    Nothing,
    /// New threads. The kernel also reports when a thread exits.
    Threads,
    /// New threads and processes.
    ThreadsAndForks,
}

impl FollowMode {
    fn options(self) -> usize {
        let threads = libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEEXIT;
        let events = match self {
            Self::Nothing => 0,
            Self::Threads => threads,
            Self::ThreadsAndForks => threads | libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK,
        };
        (libc::PTRACE_O_TRACESYSGOOD | libc::PTRACE_O_TRACEEXEC | events) as usize
    }
}

/// Attaches to a thread without stopping it. Returns whether the kernel has allowed that.
pub(super) fn seize(tid: u32, follow_mode: FollowMode) -> bool {
    // SAFETY: the data argument of `PTRACE_SEIZE` is an integer, not a pointer.
    unsafe { request(libc::PTRACE_SEIZE, tid, follow_mode.options()) }
}

/// Makes a traced thread stop. That interrupts its system call, as a signal does. Returns false if
/// the calling thread does not trace it.
pub(super) fn interrupt(tid: u32) -> bool {
    // SAFETY: `PTRACE_INTERRUPT` ignores its data argument.
    unsafe { request(libc::PTRACE_INTERRUPT, tid, 0) }
}

/// Overwrites a word in the memory of a stopped thread. A read-only page is copied first, so no
/// other process sees it.
#[cfg(exec)]
pub(super) fn poke(tid: u32, address: u64, word: u64) -> io::Result<()> {
    // SAFETY: both arguments are integers to this process.
    let result = unsafe { libc::ptrace(libc::PTRACE_POKEDATA, tid, address, word) };
    if result == -1 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

/// Waits until a traced thread stops or exits. Fails if no traced thread is left, or if a signal
/// handler interrupts the wait.
pub(super) fn wait() -> io::Result<ThreadEvent> {
    const ANY_THREAD: libc::pid_t = -1;
    waitpid(ANY_THREAD, 0)?.ok_or_else(|| io::ErrorKind::Interrupted.into())
}

/// Like [`wait`], for one thread.
#[cfg(exec)]
pub(super) fn wait_for_thread(tid: u32) -> io::Result<ThreadEvent> {
    waitpid(tid.cast_signed(), 0)?.ok_or_else(|| io::ErrorKind::Interrupted.into())
}

/// Checks whether a thread has stopped or exited, without blocking.
pub(super) fn poll(tid: u32) -> Option<ThreadEvent> {
    waitpid(tid.cast_signed(), libc::WNOHANG).unwrap_or(Some(ThreadEvent::Gone(tid)))
}

/// Whether the calling thread traces `tid`, or has yet to learn of its end.
#[cfg(exec)]
pub(super) fn is_traced(tid: u32) -> bool {
    let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: zeroes are a valid `siginfo_t`, which the kernel fills in.
    unsafe { libc::waitid(libc::P_PID, tid, &mut zeroed(), options) == 0 }
}

/// Returns the current stop of a thread, even if `waitpid` has already reported that stop.
pub(super) fn current_stop(tid: u32) -> Option<Stop> {
    let info = signal_info(tid)?;

    // For a stop that delivers no signal, `si_code` holds the code that `waitpid` would report.
    let is_event_stop = info.si_code > LOW_BYTE;
    let is_syscall_stop = info.si_signo == libc::SIGTRAP && info.si_code == SYSCALL_STOP_SIGNAL;
    let code = if is_event_stop || is_syscall_stop {
        info.si_code
    } else {
        info.si_signo
    };
    Some(Stop::from_code(tid, code))
}

/// Whether `tid` is a thread of the process.
pub(super) fn is_thread_of(pid: u32, tid: u32) -> bool {
    // SAFETY: `tgkill` takes only integers, and signal 0 only checks that the thread exists.
    let is_found = unsafe { libc::syscall(libc::SYS_tgkill, pid, tid, 0) == 0 };
    is_found || !last_call_found_no_thread()
}

/// Returns `None` if `options` include `WNOHANG`, and no thread has an event.
fn waitpid(which: libc::pid_t, options: c_int) -> io::Result<Option<ThreadEvent>> {
    let mut status = 0;
    // SAFETY: `status` is valid for a write. `__WNOTHREAD` leaves the children of other threads
    // alone.
    let result = unsafe {
        libc::waitpid(
            which,
            &raw mut status,
            options | libc::__WALL | libc::__WNOTHREAD,
        )
    };
    let Ok(tid) = u32::try_from(result) else {
        return Err(io::Error::last_os_error());
    };

    if tid == 0 {
        Ok(None)
    } else if libc::WIFSTOPPED(status) {
        let stop = Stop::from_code(tid, status >> BYTE_BITS);
        Ok(Some(ThreadEvent::Stopped(stop)))
    } else {
        Ok(Some(ThreadEvent::Gone(tid)))
    }
}

impl Stop {
    fn from_code(tid: u32, code: c_int) -> Self {
        let event = code >> BYTE_BITS;
        let signal = code & LOW_BYTE;

        let cause = match (event, signal) {
            (0, SYSCALL_STOP_SIGNAL) => StopCause::Syscall,
            (0, signal) => StopCause::Signal(signal),
            (libc::PTRACE_EVENT_EXIT, _) => StopCause::Exit,
            (libc::PTRACE_EVENT_EXEC, _) => StopCause::Exec,
            (libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK, _) => {
                StopCause::Clone
            }
            // The only other event is `PTRACE_EVENT_STOP`.
            (_, libc::SIGTRAP) => StopCause::Trap,
            _ => StopCause::JobControl,
        };
        Self { tid, cause }
    }

    /// Returns the address of the fault that raised the signal. Returns `None` if a process sent
    /// the signal, or if the kernel reports no address, for example when the stack has no room for
    /// a signal handler.
    pub(crate) fn fault_address(&self) -> Option<u64> {
        let info = signal_info(self.tid)?;
        // A signal from a process has a code of 0 or less. The codes between that and `SI_KERNEL`
        // name kinds of faults, such as `SEGV_MAPERR`.
        let has_address = (1..libc::SI_KERNEL).contains(&info.si_code);
        if !has_address {
            return None;
        }

        // SAFETY: every field of the union is initialised, and is a number.
        Some(unsafe { info.si_addr() } as u64)
    }

    pub(crate) fn registers(&self) -> Option<StopRegisters> {
        let snapshot = registers::snapshot(self.tid).ok()?;
        Some(StopRegisters {
            frame: snapshot.frame,
            has_called_exit: snapshot.first_argument_of(libc::SYS_exit_group).is_some(),
        })
    }

    /// Returns the thread's exit status. Valid only at a [`StopCause::Exit`] stop.
    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        Some(ExitStatus::from_raw(self.event_message()?.cast_signed()))
    }

    /// Returns the ptrace event message. At a [`StopCause::Clone`] stop, this is the id of the new
    /// thread or process.
    pub(super) fn event_message(&self) -> Option<u32> {
        let mut message: libc::c_ulong = 0;
        let address = (&raw mut message).expose_provenance();
        // SAFETY: `PTRACE_GETEVENTMSG` writes a `c_ulong`, which is the type of `message`.
        let is_read = unsafe { request(libc::PTRACE_GETEVENTMSG, self.tid, address) };
        is_read.then_some(message as u32)
    }

    pub(super) fn set_follow_mode(&self, follow_mode: FollowMode) {
        // SAFETY: the data argument of `PTRACE_SETOPTIONS` is an integer.
        unsafe { request(libc::PTRACE_SETOPTIONS, self.tid, follow_mode.options()) };
    }

    /// Resumes the thread as if it had no tracer: it receives its signal, or stays in a job-control
    /// stop. Returns false if the kernel refuses the request, for example under a seccomp filter
    /// that was installed after attaching.
    pub(super) fn resume(self, how: Resume) -> bool {
        let operation = match (how, self.cause) {
            (Resume::Untraced, _) => libc::PTRACE_DETACH,
            (_, StopCause::JobControl) => libc::PTRACE_LISTEN,
            (Resume::ToSyscall, _) => libc::PTRACE_SYSCALL,
            (Resume::Freely, _) => libc::PTRACE_CONT,
        };
        let signal = match self.cause {
            StopCause::Signal(signal) => signal,
            _ => 0,
        };

        // SAFETY: the data argument of these requests is an integer. They fail harmlessly if the
        // thread has been killed.
        let is_resumed = unsafe { request(operation, self.tid, signal as usize) };
        is_resumed || last_call_found_no_thread()
    }
}

/// Whether the last system call has failed because its thread no longer exists.
fn last_call_found_no_thread() -> bool {
    io::Error::last_os_error().raw_os_error() == Some(libc::ESRCH)
}

/// Returns `None` unless the thread is stopped by this tracer.
fn signal_info(tid: u32) -> Option<libc::siginfo_t> {
    // SAFETY: zeroes are a valid `siginfo_t`.
    let mut info: libc::siginfo_t = unsafe { zeroed() };
    let address = (&raw mut info).expose_provenance();
    // SAFETY: `PTRACE_GETSIGINFO` writes a `siginfo_t`, which is the type of `info`.
    let is_read = unsafe { request(libc::PTRACE_GETSIGINFO, tid, address) };
    is_read.then_some(info)
}

/// Makes a ptrace request, and returns whether it has succeeded.
///
/// # Safety
/// If the request writes to `data`, then `data` must be the address of a buffer of the right type.
unsafe fn request(operation: c_uint, tid: u32, data: usize) -> bool {
    // SAFETY: the caller guarantees that `data` is valid for the request.
    unsafe { libc::ptrace(operation, tid, 0_usize, data) != -1 }
}
