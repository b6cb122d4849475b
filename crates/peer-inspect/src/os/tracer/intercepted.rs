//! What the tracer does for a process whose system calls the seccomp filter of a clock suspends.
//!
//! A function that takes a callback sends a job to the tracing thread, and returns at once. If no
//! tracing thread can be started, the function drops its callback. That is how the caller learns of
//! the failure, so the result of sending is ignored.

use std::io;
use std::time::Duration;

use peer_base::util::timeouts::{
    CONDITION_POLL_INTERVAL, CRASH_INSPECTION_TIMEOUT, Deadline, THREAD_STOP_TIMEOUT,
};

use super::editor::SyscallEditor;
use super::new_program::{self, ExecHandler, NewProgram};
use super::repeat;
use super::session::Session;
use super::tracing_thread::{self, TracingThread};
use crate::os::ptrace::{self, StopCause};
use crate::os::{RunState, processes, run_state};

/// How often the tracer tries to attach to a thread. Each stack sample that is taken at the same
/// moment can make one attempt fail.
const MAX_ATTACH_ATTEMPTS: usize = 5;
/// The pause between two checks whether an interrupted thread is asleep again.
const SLEEP_POLL_INTERVAL: Duration = Duration::from_micros(10);

/// Keeps the process of `tid` and its future forks traced until they execute a program. Calls
/// `done` as soon as this guard is in place.
///
/// A signal can interrupt a suspended call until the listener has received it. After a handler
/// without `SA_RESTART`, the call fails with `EINTR`, even if it is one that never does so, such as
/// `execve`. Only a tracer can restart it.
pub fn guard_suspended_calls(tid: u32, done: impl FnOnce() + Send + 'static) {
    let pid = processes::pid_of_thread(tid);
    let _ = tracing_thread::send(pid, move |tracer| {
        let session = tracer.session(pid);
        if !session.is_guarded() {
            tracing_thread::wait_for_other_tracer(tid, Deadline::after(THREAD_STOP_TIMEOUT));
            session.begin_guard(tid);
        }
        done();
    });
}

/// Detaches from a process that its own debugger or sanitizer is about to trace, unless a crash
/// watch needs it.
///
/// `caller` is the suspended thread that has asked for this. The argument of `done` says whether
/// that thread must restart its call, because the tracer can detach from it only then.
pub fn detach_for_other_tracer(pid: u32, caller: u32, done: impl FnOnce(bool) + Send + 'static) {
    tracing_thread::send_if_traced(pid, move |tracer| {
        let session = tracer.session(pid);
        let is_detaching = session.detach_all_except(caller);

        let must_restart = if is_detaching && session.traces(caller) {
            interrupt_suspended_thread(caller)
        } else {
            false
        };
        done(must_restart);
    });
}

/// Interrupts a thread, and shows its stops to `editor`. If the editor changes nothing, the thread
/// does not notice the interruption.
pub fn edit_calls(tid: u32, mut editor: Box<dyn SyscallEditor>) {
    let pid = processes::pid_of_thread(tid);
    let _ = tracing_thread::send(pid, move |tracer| {
        let session = tracer.session(pid);
        let attached = attach_and_interrupt(session, tid, THREAD_STOP_TIMEOUT, ptrace::interrupt);

        let is_attached = attached.is_ok();
        editor.begin(attached);
        if is_attached {
            session.add_editor(tid, editor);
        }
    });
}

/// Whether the present system call of a thread is the tracer's repetition of an interrupted one.
pub fn is_repeating(tid: u32) -> bool {
    repeat::REPEATING_TIDS.lock().contains(&tid)
}

/// Follows the thread `tid` through its suspended `execve`.
pub fn follow_exec(tid: u32, mut handler: Box<dyn ExecHandler>) {
    let pid = processes::pid_of_thread(tid);
    let _ = tracing_thread::send(pid, move |tracer| {
        let session = tracer.session(pid);
        session.handle_pending_events();
        // If `execve` fails, the interruption stops the thread on its way back.
        let attached = attach_and_interrupt(
            session,
            tid,
            CRASH_INSPECTION_TIMEOUT,
            interrupt_suspended_thread,
        );

        let is_attached = attached.is_ok();
        handler.release(attached);
        if is_attached {
            wait_for_exec(tracer, pid, tid, &*handler);
        }
    });
}

/// Handles events until the `execve` of the thread `caller` has ended. If the call succeeds,
/// `handler` prepares the new program.
fn wait_for_exec(tracer: &mut TracingThread<'_>, pid: u32, caller: u32, handler: &dyn ExecHandler) {
    // `wait_for_event` needs a ringing alarm.
    tracer.alarm.set(CONDITION_POLL_INTERVAL);

    loop {
        // `execve` waits until the tracer has handled the exits of the other threads, and gives the
        // caller the id `pid`.
        let mut tids = tracer.session(pid).tids();
        tids.push(pid);
        let Some(event) = new_program::wait_for_event(&tids) else {
            return;
        };

        let has_succeeded = event.tid() == pid && event.stop_cause() == Some(StopCause::Exec);
        let has_ended = has_succeeded || event.tid() == caller;
        if has_succeeded {
            tracer.handle_event(NewProgram::prepare(pid, handler));
        } else {
            tracer.handle_event(event);
        }

        if has_ended || tracer.session(pid).is_refused() {
            return;
        }
    }
}

/// Attaches to a thread, and calls `interrupt` for it. Waits at most `timeout` for stack samples to
/// end, because a thread can have only one tracer.
fn attach_and_interrupt(
    session: &mut Session,
    tid: u32,
    timeout: Duration,
    interrupt: fn(u32) -> bool,
) -> io::Result<()> {
    let deadline = Deadline::after(timeout);
    for _ in 0..MAX_ATTACH_ATTEMPTS {
        session.attach(tid);
        let is_traced = interrupt(tid);
        if is_traced {
            return Ok(());
        }

        session.forget_thread(tid);
        tracing_thread::wait_for_other_tracer(tid, deadline);
    }

    let reason = match tracing_thread::other_tracer_name(tid) {
        Some(tracer) => format!("`{tracer}` is tracing it already"),
        None => "the kernel refuses `ptrace`".to_owned(),
    };
    Err(io::Error::new(io::ErrorKind::PermissionDenied, reason))
}

/// Interrupts a suspended thread, and waits until it sleeps again. Returns whether it is traced.
///
/// The interruption wakes the thread for a moment. Some kernels discard an answer to the suspended
/// call that arrives in that moment.
fn interrupt_suspended_thread(tid: u32) -> bool {
    let is_traced = ptrace::interrupt(tid);
    if !is_traced {
        return false;
    }

    let deadline = Deadline::after(THREAD_STOP_TIMEOUT);
    while run_state(tid) == Some(RunState::Runnable) && !deadline.remaining().is_zero() {
        std::thread::park_timeout(SLEEP_POLL_INTERVAL);
    }
    true
}
