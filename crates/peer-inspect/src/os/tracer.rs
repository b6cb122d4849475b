//! Traces the threads of a process, either for the lifetime of the process or just long enough to read their registers
//! or to prepare a new program.
//!
//! The kernel accepts ptrace requests only from the thread that attached, so each [`Session`] has its own thread. If a
//! process is traced already, that same thread stops it when its stacks are sampled. The keeper must not be the tracer,
//! because it would mistake the stops of traced threads for exits of its children.
//!
//! A healthy program must behave the same with and without a tracer, which `tests/differential/` checks. Where the
//! tracer cannot hide its effects, it detaches. It records each possible effect as a `Difference` for the report.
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

mod alarm;
mod blocking;
#[cfg(exec)]
mod program;
mod repeat;
mod rounds;
mod session;
mod shared;
mod sleeps;

use std::io;
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

use alarm::Alarm;
#[cfg(exec)]
pub use program::{Execution, NewProgram};
use session::{Observer, Session};
pub(crate) use shared::{Difference, Facts, Halt};
use shared::{HaltRequest, Request, TracerState};

use super::ptrace::Stop;
use peer_base::os::procfs::Proc;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, LOOK_AT_CRASH, READ, STOP_POLL};

/// The name of each tracing thread.
const NAME: &str = "peer-tracer";

static ALL: Mutex<Vec<Weak<Tracer>>> = Mutex::new(Vec::new());

/// The handle to a thread that traces a process. Tracing ends soon after the handle is dropped.
pub(crate) struct Tracer {
    pid: u32,
    shared: Arc<TracerState>,
    requests: mpsc::Sender<Request>,
}

/// A new tracer, with the session and the requests that its thread must follow.
type Attached = (Arc<Tracer>, Session, mpsc::Receiver<Request>);

impl Tracer {
    /// Traces a process that is stopped by SIGSTOP, and calls `observe` whenever one of its threads stops. Tracing ends
    /// when `observe` returns false. Returns `None` if the kernel refuses to trace the process.
    pub(crate) fn attach(pid: u32, observe: impl FnMut(&Stop) -> bool + Send + 'static) -> Option<Arc<Self>> {
        // The thread that has followed the first `execve` may still be attached.
        wait_for_own_tracer(pid, Deadline::after(LOOK_AT_CRASH));
        Self::begin(pid, None, Box::new(observe))
    }

    /// Like [`attach`](Self::attach), for one thread of a running process. The thread is not interrupted.
    pub(crate) fn attach_to_thread(
        pid: u32,
        tid: u32,
        observe: impl FnMut(&Stop) -> bool + Send + 'static,
    ) -> Option<Arc<Self>> {
        Self::begin(pid, Some(tid), Box::new(observe))
    }

    fn begin(pid: u32, only: Option<u32>, observe: Observer) -> Option<Arc<Self>> {
        let (attached, outcome) = mpsc::channel();
        let trace = move || {
            if let Ok(Some((tracer, session, inbox))) = Self::on_this_thread(pid, only, observe) {
                let shared = Arc::clone(&tracer.shared);
                let _ = attached.send(tracer); // The receiver waits for this.
                session.follow(&shared.alarm, &inbox);
            }
        };
        threads::spawn(NAME, trace).ok()?;
        outcome.recv().ok()
    }

    /// Makes the calling thread the tracer. Returns `None` if the kernel refuses.
    fn on_this_thread(pid: u32, only: Option<u32>, observe: Observer) -> io::Result<Option<Attached>> {
        let shared = Arc::new(TracerState { alarm: Alarm::for_this_thread()?, facts: Mutex::default() });
        let Some(session) = Session::lasting(pid, only, Arc::clone(&shared), observe) else { return Ok(None) };
        let (requests, inbox) = mpsc::channel();
        let (tracer, mut all) = (Arc::new(Self { pid, shared, requests }), ALL.lock());
        all.retain(|tracer| tracer.strong_count() > 0);
        all.push(Arc::downgrade(&tracer));
        Ok(Some((tracer, session, inbox)))
    }

    pub(crate) fn facts(&self) -> Facts {
        *self.shared.facts.lock()
    }

    /// Waits until the `observe` callback has been called for all stops that have happened so far.
    pub(crate) fn catch_up(&self) {
        drop(self.halt(&[], Duration::ZERO));
    }

    /// Asks the tracing thread to stop the threads `tids`. Returns `None` if tracing has ended.
    fn halt(&self, tids: &[u32], limit: Duration) -> Option<Halt> {
        let (request, answer) = HaltRequest::new(tids, limit);
        self.send(Request::Halt(request));
        answer.recv_timeout(limit + READ).ok()
    }

    /// If tracing has ended, the request is dropped together with the sender of its answer.
    fn send(&self, request: Request) {
        if self.requests.send(request).is_ok() {
            self.shared.alarm.set(Duration::ZERO);
        }
    }

    pub(crate) fn of(pid: u32) -> Option<Arc<Self>> {
        // The pid of an exited process may have been reused, so use the newest tracer with this pid.
        ALL.lock().iter().rev().filter_map(Weak::upgrade).find(|tracer| tracer.pid == pid)
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        // Close the channel, and then wake the tracing thread so that it notices.
        self.requests = mpsc::channel().0;
        self.shared.alarm.set(Duration::ZERO);
    }
}

/// Stops the threads `tids` until the result is dropped. This works whether or not the process has a [`Tracer`].
///
/// A thread is omitted if it has exited, if the kernel refuses to trace it, or if it does not stop within `limit`. A
/// thread can be slow to stop while it waits for a disk or a processor.
pub(crate) fn halt(pid: u32, tids: &[u32], limit: Duration) -> Option<Halt> {
    Tracer::of(pid).and_then(|tracer| tracer.halt(tids, limit)).or_else(|| {
        let (request, answer) = HaltRequest::new(tids, limit);
        threads::spawn(NAME, move || Session::brief(pid).halt(request)).ok()?;
        answer.recv_timeout(limit + READ).ok()
    })
}

/// Follows the thread `tid` through an `execve` that a seccomp filter has suspended, whether or not its process has a
/// tracer of this library. Returns at once. If the thread cannot be traced, `refused` gets the reason, and the `execve`
/// stays suspended.
#[cfg(exec)]
pub fn follow_exec(
    tid: u32,
    execution: Arc<dyn Execution>,
    refused: impl FnOnce(io::Error) + Send + 'static,
) -> io::Result<()> {
    /// Each stack sample that is taken at the same moment can make one attempt fail.
    const ATTEMPTS: usize = 5;
    let follow = move || {
        let pid = Proc::Id(tid).status()?.number("Tgid").map_or(tid, |pid| pid as u32);
        let deadline = Deadline::after(LOOK_AT_CRASH);
        for _ in 0..ATTEMPTS {
            let (sender, answer) = mpsc::channel();
            let request = Request::Exec(tid, Arc::clone(&execution), sender);
            Tracer::of(pid).inspect(|tracer| tracer.send(request));
            // The answer comes when `execve` or the process has ended.
            if answer.recv() == Ok(true) {
                return Ok(());
            }
            if let Some((tracer, mut session, inbox)) =
                Tracer::on_this_thread(pid, Some(tid), Box::new(move |_| is_shell(pid)))?
                && session.exec(tid, &*execution, &tracer.shared.alarm)
            {
                drop(execution);
                session.follow(&tracer.shared.alarm, &inbox);
                return Ok(());
            }
            wait_for_own_tracer(tid, deadline);
        }
        let why = match tracer_of(tid) {
            Some(tracer) => format!("`{tracer}` is tracing it already"),
            None => "the kernel refuses `ptrace`".to_owned(),
        };
        Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
    };
    threads::spawn(NAME, move || follow().unwrap_or_else(refused))
}

/// Whether the process is a shell that must stay traced. These shells handle SIGCHLD without `SA_RESTART`, so in
/// `job & exec server`, the end of the job would make the suspended `execve` fail. Only a tracer can restart that call.
#[cfg(exec)]
fn is_shell(pid: u32) -> bool {
    let path = Proc::Id(pid).executable_name().unwrap_or_default();
    ["/dash", "/busybox", "/zsh"].iter().any(|name| path.ends_with(name))
}

/// Waits until no thread of this library traces `tid`. It polls, because the kernel does not report a detach.
fn wait_for_own_tracer(tid: u32, deadline: Deadline) {
    while tracer_of(tid).is_some_and(|name| name == NAME) && !deadline.left().is_zero() {
        std::thread::park_timeout(STOP_POLL);
    }
}

/// Returns the name of the thread that traces `tid`.
fn tracer_of(tid: u32) -> Option<String> {
    let tracer = Proc::Id(tid).status().ok()?.number("TracerPid").filter(|tracer| *tracer != 0)?;
    Some(Proc::Id(tracer as u32).text("comm").ok()?.trim_end().to_owned())
}
