//! What the tracer does for a process whose system calls the seccomp filter of a clock suspends.
//!
//! Each function returns at once. If no tracing thread can be started, it drops its callback.

use std::io;
use std::time::Duration;

use peer_base::util::timeouts::{
    CONDITION_POLL_INTERVAL, CRASH_INSPECTION_TIMEOUT, Deadline, THREAD_STOP_TIMEOUT,
};

use super::editor::Editor;
use super::family::{self, Family};
use super::program::{self, Execution, NewProgram};
use super::repeat;
use super::session::Session;
use crate::os::ptrace::{self, Stop, StopCause, Waited};
use crate::os::{RunState, processes, run_state};

/// Keeps the process of `tid` and its future forks traced until they execute a program, and then
/// calls `done`.
///
/// A signal can interrupt a suspended call until the listener has received it. After a handler
/// without `SA_RESTART`, the call fails with `EINTR`, even if it is one that never does so, such as
/// `execve`. Only a tracer can restart it.
pub fn guard(tid: u32, done: impl FnOnce() + Send + 'static) {
    let pid = processes::pid_of_thread(tid);
    let _ = family::send(pid, move |family| {
        if !family.session(pid).is_guarded() {
            family::wait_for_other_tracer(tid, Deadline::after(THREAD_STOP_TIMEOUT));
            family.session(pid).guard(tid);
        }
        done();
    });
}

/// Detaches from a process that its own debugger or sanitizer is about to trace, unless a crash
/// watch needs it. `done` learns whether the suspended thread `caller` must restart its call,
/// because it can be detached only then.
pub fn make_way(pid: u32, caller: u32, done: impl FnOnce(bool) + Send + 'static) {
    family::send_if_traced(pid, move |family| {
        let session = family.session(pid);
        done(
            session.detach_all_but(caller) && session.traces(caller) && interrupt_suspended(caller),
        );
    });
}

/// Interrupts a thread, and shows its stops to `editor`. The thread does not notice an interruption
/// that the editor leaves alone.
pub fn edit_calls(tid: u32, mut editor: Box<dyn Editor>) {
    let pid = processes::pid_of_thread(tid);
    let _ = family::send(pid, move |family| {
        let attached = interrupt(
            family.session(pid),
            tid,
            THREAD_STOP_TIMEOUT,
            ptrace::interrupt,
        );
        let is_attached = attached.is_ok();
        editor.begin(attached);
        if is_attached {
            family.session(pid).add_editor(tid, editor);
        }
    });
}

/// Whether the present system call of a thread is the tracer's repetition of an interrupted one.
pub fn is_repeating(tid: u32) -> bool {
    repeat::REPEATING.lock().contains(&tid)
}

/// Follows the thread `tid` through its suspended `execve`.
pub fn follow_exec(tid: u32, mut execution: Box<dyn Execution>) {
    let pid = processes::pid_of_thread(tid);
    let _ = family::send(pid, move |family| {
        family.session(pid).handle_pending();
        // If `execve` fails, the interruption stops the thread on its way back.
        let attached = interrupt(
            family.session(pid),
            tid,
            CRASH_INSPECTION_TIMEOUT,
            interrupt_suspended,
        );
        let is_attached = attached.is_ok();
        execution.release(attached);
        if is_attached {
            await_program(family, pid, tid, &*execution);
        }
    });
}

fn await_program(family: &mut Family<'_>, pid: u32, tid: u32, execution: &dyn Execution) {
    family.alarm.set(CONDITION_POLL_INTERVAL);
    // `execve` waits until the tracer has handled the exits of the other threads, and gives this
    // thread the id `pid`.
    while let Some(waited) = program::next_event(&[family.session(pid).tids(), vec![pid]].concat())
    {
        let (waited, is_over) = match waited {
            Waited::Stopped(Stop {
                cause: StopCause::Exec,
                tid,
            }) if tid == pid => (NewProgram::prepare(pid, execution), true),
            Waited::Stopped(Stop { tid: other, .. }) | Waited::Gone(other) => {
                (waited, other == tid)
            }
        };
        family.handle(waited);
        if is_over || family.session(pid).is_refused() {
            break;
        }
    }
}

/// Attaches to a thread, and interrupts it by `how`. Waits at most `limit` for stack samples to
/// end.
fn interrupt(
    session: &mut Session,
    tid: u32,
    limit: Duration,
    how: fn(u32) -> bool,
) -> io::Result<()> {
    /// Each stack sample that is taken at the same moment can make one attempt fail.
    const ATTEMPTS: usize = 5;
    let deadline = Deadline::after(limit);
    for _ in 0..ATTEMPTS {
        session.seize(tid);
        if how(tid) {
            return Ok(());
        }
        session.forget(tid);
        family::wait_for_other_tracer(tid, deadline);
    }
    let why = match family::other_tracer(tid) {
        Some(tracer) => format!("`{tracer}` is tracing it already"),
        None => "the kernel refuses `ptrace`".to_owned(),
    };
    Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
}

/// The interruption wakes a suspended thread for a moment. Some kernels discard an answer that
/// arrives in that moment.
fn interrupt_suspended(tid: u32) -> bool {
    let (is_traced, deadline) = (ptrace::interrupt(tid), Deadline::after(THREAD_STOP_TIMEOUT));
    while is_traced && run_state(tid) == Some(RunState::Runnable) && !deadline.remaining().is_zero()
    {
        std::thread::park_timeout(Duration::from_micros(10));
    }
    is_traced
}
