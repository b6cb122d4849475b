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
const AT_CALL: c_int = libc::SIGTRAP | 0x80;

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
    /// The thread is entering or leaving a system call. Reported only after [`Resume::ToCall`].
    Call,
    /// The thread is new, its process has received SIGCONT, or the tracer has called [`interrupt`].
    Trap,
}

/// A stopped thread. It stays stopped until [`resume`](Self::resume).
pub(crate) struct Stop {
    pub(crate) tid: u32,
    pub(crate) cause: StopCause,
}

/// The result of waiting for a traced thread.
pub(super) enum Waited {
    Stopped(Stop),
    /// The thread has ended, or is not traced.
    Gone(u32),
}

impl Waited {
    pub(super) fn tid(&self) -> u32 {
        let (Self::Stopped(Stop { tid, .. }) | Self::Gone(tid)) = self;
        *tid
    }
}

#[derive(Clone, Copy)]
pub(super) enum Resume {
    Freely,
    /// Run until the thread enters or leaves a system call.
    ToCall,
    Untraced,
}

/// The offspring of a traced thread that the kernel traces, too.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Follows {
    #[default]
    Nothing,
    /// New threads. The kernel also reports when a thread exits.
    Threads,
    /// New threads and processes.
    Forks,
}

impl Follows {
    fn options(self) -> usize {
        let threads = libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEEXIT;
        let events = match self {
            Self::Nothing => 0,
            Self::Threads => threads,
            Self::Forks => threads | libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK,
        };
        (libc::PTRACE_O_TRACESYSGOOD | libc::PTRACE_O_TRACEEXEC | events) as usize
    }
}

/// Attaches to a thread without stopping it.
pub(super) fn seize(tid: u32, follows: Follows) -> bool {
    // SAFETY: the data argument of `PTRACE_SEIZE` is an integer, not a pointer.
    unsafe { request(libc::PTRACE_SEIZE, tid, follows.options()) }
}

/// Makes a traced thread stop. That interrupts its system call, as a signal does.
pub(super) fn interrupt(tid: u32) -> bool {
    // SAFETY: `PTRACE_INTERRUPT` ignores its data argument.
    unsafe { request(libc::PTRACE_INTERRUPT, tid, 0) }
}

/// Overwrites a word in the memory of a stopped thread. A read-only page is copied first, so no
/// other process sees it.
#[cfg(exec)]
pub(super) fn poke(tid: u32, address: u64, word: u64) -> io::Result<()> {
    // SAFETY: both arguments are integers to this process.
    match unsafe { libc::ptrace(libc::PTRACE_POKEDATA, tid, address, word) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

/// Waits until a traced thread stops or exits. Fails if no traced thread is left, or if a signal
/// handler interrupts the wait.
pub(super) fn wait() -> io::Result<Waited> {
    wait_for(-1, 0)?.ok_or_else(|| io::ErrorKind::Interrupted.into())
}

/// Like [`wait`], for one thread.
#[cfg(exec)]
pub(super) fn wait_for_thread(tid: u32) -> io::Result<Waited> {
    wait_for(tid.cast_signed(), 0)?.ok_or_else(|| io::ErrorKind::Interrupted.into())
}

/// Checks whether a thread has stopped or exited, without blocking.
pub(super) fn poll(tid: u32) -> Option<Waited> {
    wait_for(tid.cast_signed(), libc::WNOHANG).unwrap_or(Some(Waited::Gone(tid)))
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
    // For a stop that delivers no signal, `si_code` holds the status that `waitpid` would report.
    let is_event = info.si_code > 0xff || (info.si_signo, info.si_code) == (libc::SIGTRAP, AT_CALL);
    Some(Stop::new(
        tid,
        if is_event {
            info.si_code
        } else {
            info.si_signo
        },
    ))
}

/// Whether `tid` is a thread of the process.
pub(super) fn is_thread_of(pid: u32, tid: u32) -> bool {
    // SAFETY: `tgkill` takes only integers, and signal 0 only checks that the thread exists.
    let is_found = unsafe { libc::syscall(libc::SYS_tgkill, pid, tid, 0) == 0 };
    is_found || io::Error::last_os_error().raw_os_error() != Some(libc::ESRCH)
}

fn wait_for(which: libc::pid_t, options: c_int) -> io::Result<Option<Waited>> {
    let mut status = 0;
    // SAFETY: `status` is valid for a write. `__WNOTHREAD` leaves the children of other threads
    // alone.
    let tid = unsafe {
        libc::waitpid(
            which,
            &raw mut status,
            options | libc::__WALL | libc::__WNOTHREAD,
        )
    };
    Ok(
        match u32::try_from(tid).map_err(|_| io::Error::last_os_error())? {
            0 => None,
            tid if libc::WIFSTOPPED(status) => Some(Waited::Stopped(Stop::new(tid, status >> 8))),
            tid => Some(Waited::Gone(tid)),
        },
    )
}

impl Stop {
    fn new(tid: u32, code: c_int) -> Self {
        let cause = match (code >> 8, code & 0xff) {
            (0, AT_CALL) => StopCause::Call,
            (0, signal) => StopCause::Signal(signal),
            (libc::PTRACE_EVENT_EXIT, _) => StopCause::Exit,
            (libc::PTRACE_EVENT_EXEC, _) => StopCause::Exec,
            (libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK, _) => {
                StopCause::Clone
            }
            (_, libc::SIGTRAP) => StopCause::Trap,
            _ => StopCause::JobControl,
        };
        Self { tid, cause }
    }

    /// Returns the address of the fault that raised the signal. Returns `None` if a process sent
    /// the signal, or if the kernel reports no address, for example when the stack has no room for
    /// a signal handler.
    pub(crate) fn fault_address(&self) -> Option<u64> {
        let info =
            signal_info(self.tid).filter(|info| (1..libc::SI_KERNEL).contains(&info.si_code))?;
        // SAFETY: every field of the union is initialised, and is a number.
        Some(unsafe { info.si_addr() } as u64)
    }

    /// Returns the thread's registers, and whether the thread has called `exit_group` to end its
    /// process.
    pub(crate) fn registers(&self) -> Option<(FrameRegisters, bool)> {
        let snapshot = registers::snapshot(self.tid).ok()?;
        Some((
            snapshot.frame,
            snapshot.first_argument_of(libc::SYS_exit_group).is_some(),
        ))
    }

    /// Returns the thread's exit status. Valid only at a [`StopCause::Exit`] stop.
    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        Some(ExitStatus::from_raw(self.message()?.cast_signed()))
    }

    /// Returns the ptrace event message. At a [`StopCause::Clone`] stop, this is the id of the new
    /// thread or process.
    pub(super) fn message(&self) -> Option<u32> {
        let mut message: libc::c_ulong = 0;
        // SAFETY: `PTRACE_GETEVENTMSG` writes a `c_ulong`, which is the type of `message`.
        unsafe {
            request(
                libc::PTRACE_GETEVENTMSG,
                self.tid,
                (&raw mut message).expose_provenance(),
            )
        }
        .then_some(message as u32)
    }

    pub(super) fn follow(&self, follows: Follows) {
        // SAFETY: the data argument of `PTRACE_SETOPTIONS` is an integer.
        unsafe { request(libc::PTRACE_SETOPTIONS, self.tid, follows.options()) };
    }

    /// Resumes the thread as if it had no tracer: it receives its signal, or stays in a job-control
    /// stop. Returns false if the kernel refuses the request, for example under a seccomp filter
    /// that was installed after attaching.
    pub(super) fn resume(self, how: Resume) -> bool {
        let how = match (how, self.cause) {
            (Resume::Untraced, _) => libc::PTRACE_DETACH,
            (_, StopCause::JobControl) => libc::PTRACE_LISTEN,
            (Resume::ToCall, _) => libc::PTRACE_SYSCALL,
            (Resume::Freely, _) => libc::PTRACE_CONT,
        };
        let signal = if let StopCause::Signal(signal) = self.cause {
            signal
        } else {
            0
        };
        // SAFETY: the data argument of these requests is an integer. They fail harmlessly if the
        // thread has been killed.
        let is_resumed = unsafe { request(how, self.tid, signal as usize) };
        is_resumed || io::Error::last_os_error().raw_os_error() == Some(libc::ESRCH)
    }
}

fn signal_info(tid: u32) -> Option<libc::siginfo_t> {
    // SAFETY: zeroes are a valid `siginfo_t`, which the kernel fills in.
    unsafe {
        let mut info: libc::siginfo_t = zeroed();
        request(
            libc::PTRACE_GETSIGINFO,
            tid,
            (&raw mut info).expose_provenance(),
        )
        .then_some(info)
    }
}

/// # Safety
/// If the request writes to `data`, then `data` must be the address of a buffer of the right type.
unsafe fn request(request: c_uint, tid: u32, data: usize) -> bool {
    // SAFETY: the caller guarantees that `data` is valid for the request.
    unsafe { libc::ptrace(request, tid, 0_usize, data) != -1 }
}
