//! Traces the threads of a process, either for the lifetime of the process or just long enough to
//! read their registers, to prepare a new program or to change a system call.
//!
//! The kernel accepts ptrace requests only from the thread that attached. So each traced process
//! has a `Session` on one `TracingThread`, and other threads send their work there as jobs. The
//! keeper must not be the tracer, because it would mistake the stops of traced threads for exits of
//! its children.
//!
//! A healthy program must behave the same with and without a tracer, which
//! `tests/it/processes/tracing/` checks. Where the tracer cannot hide its effects, it detaches. It
//! records each possible effect as a [`SideEffect`] for the report.
//!
//! # The states of a thread
//! | state | meaning |
//! |---|---|
//! | untraced | The tracer has not attached to the thread, or has detached from it. |
//! | running | The thread runs or sleeps as usual. It stops for each signal, when it starts a thread, executes a program or exits, and when the tracer interrupts it. |
//! | stepping | Like running, but the thread also stops whenever it enters or leaves a system call. |
//! | stopped | The thread waits for the tracer. Only now can the tracer read or write its registers, or detach from it. |
//! | paused | A signal such as SIGSTOP has stopped the whole process. The thread stops for the tracer again when SIGCONT arrives. |
//! | exiting | The thread has had its exit stop, and never stops again. |
//!
//! Attaching takes a thread from untraced to running, and does not wake it. All later transitions
//! of a live thread pass through stopped, where `session/stops.rs` picks the first rule that
//! applies:
//!
//! ```text
//! stopped -> stepping   the tracer repeats or edits a system call of the thread
//! stopped -> untraced   the process has no reason left to be traced
//! stopped -> untraced   the thread has handled too many faults; the tracer attaches again later
//! stopped -> running    in all other cases
//! ```
//!
//! After a job-control stop, a thread that stays traced is paused instead of running or stepping.
//! After its exit stop, it is exiting. A thread that never stops again cannot be detached. It
//! becomes untraced when the tracing thread exits.
//!
//! # Example
//! A thread calls `epoll_wait` with a time-out of 10 s. After 3 s it receives SIGCHLD, which its
//! process ignores. Without a tracer, the kernel would discard that signal, and the thread would
//! sleep on.
//!
//! ```text
//! time  state     event
//!  0 s  running   The thread blocks. The next round notes when it was first seen asleep.
//!  3 s  stopped   SIGCHLD has ended the call with EINTR. The tracer discards the signal, and
//!                 changes the registers so that the kernel restarts the call.
//!       stepping  The thread enters the call again, with a new time-out of 10 s.
//! 10 s  stopped   The tracer has interrupted the call at its original deadline. It replaces
//!                 the result EINTR by 0, which means that the call has timed out.
//!       running   The thread continues, and has noticed nothing.
//! ```
//!
//! # What tracing changes
//! `docs/src/processes.md` lists the main effects. These are the details:
//!
//! | subject | under tracing |
//! |---|---|
//! | handled faults | After 100 faults in a row, a thread runs untraced for 250 ms. A crash in that time has no line, unless its handler does not end. |
//! | ignored signals | The tracer resumes the interrupted call and ends it at its time-out, usually at most 50 ms late. The first such call of a thread can take up to twice its time-out in a process with many threads, and up to a second longer in one that was idle. Rarely, a call that follows another one at once ends early by as much. |
//! | socket errors | An error that arrives while a partial transfer is resumed can be lost. The next call then sees `EPIPE` or the end of the stream. |
//! | a burst of ignored signals | In a process with several threads, a call with a time-out occasionally fails with `EINTR`. |
//! | calls that cannot be resumed | An ignored signal interrupts `io_uring_enter` with a time-out, and a blocking `writev`, `sendmsg`, `recvmsg` or `sendfile` that has transferred a part. Where `pidfd_getfd` is missing or refused, it starts the time-out of a socket again. On aarch64, it interrupts `epoll_wait`, `sigtimedwait` and socket calls with a time-out. Tracing ends at the first such call. |
//! | `wait` or `waitpid(-1)` in the test process | The call can return a thread of a traced peer. That thread then stands still for up to 50 ms, or a second if the peer was idle, and tracing ends. |
//! | SIGURG in the test process | If the test replaces the handler with one that has `SA_RESTART`, resumed calls miss their time-outs. |
//!
//! An ignored signal that arrives while another thread starts can also cause `EINTR` or a partial
//! transfer.

mod alarm;
mod blocking;
#[cfg_attr(
    not(exec),
    allow(unused, unreachable_pub, reason = "only a clock edits system calls")
)]
mod editor;
mod freeze;
mod halt;
#[cfg(exec)]
pub(crate) mod intercepted;
#[cfg(exec)]
mod new_program;
mod reasons;
mod repeat;
mod rounds;
mod session;
mod sleep_start;
mod status;
mod tracee;
mod tracing_thread;

use std::sync::{Arc, mpsc};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{CRASH_INSPECTION_TIMEOUT, Deadline, PENDING_INPUT_TIMEOUT};

use super::ptrace::Stop;
#[cfg(exec)]
pub use editor::{
    RESTART_ALWAYS, RESTART_BY_ACTION, RESTART_UNLESS_HANDLED, SyscallEditor, SyscallMoment,
    SystemCall,
};
pub(crate) use freeze::freeze;
pub(crate) use halt::Halt;
use halt::HaltRequest;
#[cfg(exec)]
pub use new_program::{ExecHandler, NewProgram};
use reasons::Observer;
use session::{AttachTarget, Session};
pub(crate) use status::{SideEffect, TracingStatus};
use tracing_thread::THREAD_NAME;

/// Keeps a process traced for an observer. That ends soon after the handle is dropped.
pub(crate) struct Tracer {
    pid: u32,
    observer_id: u64,
    status: Arc<Mutex<TracingStatus>>,
}

impl Tracer {
    /// Traces a process that is stopped by SIGSTOP, and calls `observe` whenever one of its threads
    /// stops. Tracing ends when `observe` returns false. Returns `None` if the kernel refuses to
    /// trace the process.
    pub(crate) fn attach(
        pid: u32,
        observe: impl FnMut(&Stop) -> bool + Send + 'static,
    ) -> Option<Self> {
        Self::add_observer(pid, AttachTarget::StoppedProcess, Observer::new(observe))
    }

    /// Like [`attach`](Self::attach), for one thread of a running process. The thread is not
    /// interrupted.
    pub(crate) fn attach_to_thread(
        pid: u32,
        tid: u32,
        observe: impl FnMut(&Stop) -> bool + Send + 'static,
    ) -> Option<Self> {
        Self::add_observer(pid, AttachTarget::Thread(tid), Observer::new(observe))
    }

    fn add_observer(pid: u32, target: AttachTarget, observer: Observer) -> Option<Self> {
        let observer_id = observer.id;
        let (status_sender, status_receiver) = mpsc::channel();

        tracing_thread::send(pid, move |tracer| {
            if target == AttachTarget::StoppedProcess {
                // A clock's tracing thread may have followed the first `execve` of the process,
                // and may be about to exit.
                let deadline = Deadline::after(CRASH_INSPECTION_TIMEOUT);
                tracing_thread::wait_for_other_tracer(pid, deadline);
            }

            let status = tracer.session(pid).add_observer(target, observer);
            // Sending cannot fail, because the receiver waits without a time limit.
            let _ = status_sender.send(status);
        })
        .ok()?;

        let status = status_receiver.recv().ok().flatten()?;
        Some(Self {
            pid,
            observer_id,
            status,
        })
    }

    pub(crate) fn status(&self) -> TracingStatus {
        *self.status.lock()
    }

    /// Waits until the `observe` callback has been called for all stops that have happened so far.
    pub(crate) fn catch_up(&self) {
        // A halt begins by handling the pending stops, even if it has no threads to stop.
        drop(halt_on_tracing_thread(self.pid, &[], Duration::ZERO));
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        let pid = self.pid;
        let observer_id = self.observer_id;
        tracing_thread::send_if_traced(pid, move |tracer| {
            tracer.session(pid).remove_observer(observer_id);
        });
    }
}

/// Whether a tracer knows that a signal has stopped the process.
#[cfg_attr(
    not(exec),
    allow(unreachable_pub, reason = "only a clock asks from another crate")
)]
pub fn is_stopped(pid: u32) -> bool {
    tracing_thread::status(pid).is_some_and(|status| status.is_stopped)
}

/// Stops the threads `tids` until the result is dropped. This works whether or not the process has
/// a [`Tracer`].
///
/// A thread is omitted if it has exited, if the kernel refuses to trace it, or if it does not stop
/// within `timeout`. A thread can be slow to stop while it waits for a disk or a processor.
pub(crate) fn halt(pid: u32, tids: &[u32], timeout: Duration) -> Option<Halt> {
    halt_on_tracing_thread(pid, tids, timeout).or_else(|| halt_on_new_thread(pid, tids, timeout))
}

/// Returns `None` if the process has no tracing thread, or if that thread does not answer in time.
fn halt_on_tracing_thread(pid: u32, tids: &[u32], timeout: Duration) -> Option<Halt> {
    let (request, answer) = HaltRequest::new(tids, timeout);
    tracing_thread::send_if_traced(pid, move |tracer| tracer.session(pid).halt(request));
    answer.recv_timeout(timeout + PENDING_INPUT_TIMEOUT).ok()
}

/// Halts the threads from a thread that traces them only for this one request.
fn halt_on_new_thread(pid: u32, tids: &[u32], timeout: Duration) -> Option<Halt> {
    let (request, answer) = HaltRequest::new(tids, timeout);
    let serve = move || Session::new(pid, Arc::default()).halt(request);
    threads::spawn(THREAD_NAME, serve).ok()?;
    answer.recv_timeout(timeout + PENDING_INPUT_TIMEOUT).ok()
}
