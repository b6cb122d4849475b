//! Traces the threads of a process, either for the lifetime of the process or just long enough to
//! read their registers, to prepare a new program or to change a system call.
//!
//! The kernel accepts ptrace requests only from the thread that attached, so all work on a traced
//! process goes to the thread of its `family`. The keeper must not be the tracer, because it would
//! mistake the stops of traced threads for exits of its children.
//!
//! A healthy program must behave the same with and without a tracer, which `tests/differential/`
//! checks. Where the tracer cannot hide its effects, it detaches. It records each possible effect
//! as a `Difference` for the report.
//!
//! # What tracing changes
//! `docs/src/limitations.md` lists the main effects. These are the details:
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
mod family;
#[cfg(exec)]
pub(crate) mod intercepted;
#[cfg(exec)]
mod program;
mod reasons;
mod repeat;
mod rounds;
mod session;
mod shared;
mod sleeps;

use std::sync::{Arc, mpsc};
use std::time::Duration;

#[cfg(exec)]
pub use editor::{Editor, Moment, RESTART, RESTART_ALWAYS, RESTART_BY_ACTION, SystemCall};
use family::NAME;
#[cfg(exec)]
pub use program::{Execution, NewProgram};
use reasons::Observer;
use session::Session;
use shared::HaltRequest;
pub(crate) use shared::{Difference, Facts, Halt};

use super::ptrace::Stop;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{CRASH_INSPECTION_TIMEOUT, Deadline, PENDING_INPUT_TIMEOUT};

/// Keeps a process traced for an observer. That ends soon after the handle is dropped.
pub(crate) struct Tracer {
    pid: u32,
    observer: u64,
    facts: Arc<Mutex<Facts>>,
}

impl Tracer {
    /// Traces a process that is stopped by SIGSTOP, and calls `observe` whenever one of its threads
    /// stops. Tracing ends when `observe` returns false. Returns `None` if the kernel refuses to
    /// trace the process.
    pub(crate) fn attach(
        pid: u32,
        observe: impl FnMut(&Stop) -> bool + Send + 'static,
    ) -> Option<Self> {
        Self::begin(pid, None, Observer::new(observe))
    }

    /// Like [`attach`](Self::attach), for one thread of a running process. The thread is not
    /// interrupted.
    pub(crate) fn attach_to_thread(
        pid: u32,
        tid: u32,
        observe: impl FnMut(&Stop) -> bool + Send + 'static,
    ) -> Option<Self> {
        Self::begin(pid, Some(tid), Observer::new(observe))
    }

    fn begin(pid: u32, only: Option<u32>, observer: Observer) -> Option<Self> {
        let ((attached, outcome), id) = (mpsc::channel(), observer.id);
        let sent = family::send(pid, move |family| {
            if only.is_none() {
                // The thread that has followed the first `execve` may be about to exit.
                family::wait_for_other_tracer(pid, Deadline::after(CRASH_INSPECTION_TIMEOUT));
            }
            // The receiver waits for this.
            let _ = attached.send(family.session(pid).observe(only, observer));
        });
        sent.ok()?;
        Some(Self {
            pid,
            observer: id,
            facts: outcome.recv().ok()??,
        })
    }

    pub(crate) fn facts(&self) -> Facts {
        *self.facts.lock()
    }

    /// Waits until the `observe` callback has been called for all stops that have happened so far.
    pub(crate) fn catch_up(&self) {
        drop(halt_traced(self.pid, &[], Duration::ZERO));
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        let Self { pid, observer, .. } = *self;
        family::send_if_traced(pid, move |family| family.session(pid).dismiss(observer));
    }
}

/// Whether a tracer knows that a signal has stopped the process.
#[cfg_attr(
    not(exec),
    allow(unreachable_pub, reason = "only a clock asks from another crate")
)]
pub fn is_stopped(pid: u32) -> bool {
    family::facts(pid).is_some_and(|facts| facts.is_stopped)
}

/// Stops the threads `tids` until the result is dropped. This works whether or not the process has
/// a [`Tracer`].
///
/// A thread is omitted if it has exited, if the kernel refuses to trace it, or if it does not stop
/// within `limit`. A thread can be slow to stop while it waits for a disk or a processor.
pub(crate) fn halt(pid: u32, tids: &[u32], limit: Duration) -> Option<Halt> {
    halt_traced(pid, tids, limit).or_else(|| {
        let (request, answer) = HaltRequest::new(tids, limit);
        threads::spawn(NAME, move || {
            Session::new(pid, Arc::default()).halt(request)
        })
        .ok()?;
        answer.recv_timeout(limit + PENDING_INPUT_TIMEOUT).ok()
    })
}

/// Returns `None` if the process has no tracing thread.
fn halt_traced(pid: u32, tids: &[u32], limit: Duration) -> Option<Halt> {
    let (request, answer) = HaltRequest::new(tids, limit);
    family::send_if_traced(pid, move |family| family.session(pid).halt(request));
    answer.recv_timeout(limit + PENDING_INPUT_TIMEOUT).ok()
}
