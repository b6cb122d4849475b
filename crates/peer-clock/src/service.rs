//! Answers the intercepted system calls of one start of a peer, on a thread of its own.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use peer_base::os::processes;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_inspect::{Execution, NewProgram, follow_exec};
use peer_seccomp::{Answer, Listener, Notification, Rule, Service};
use rustix::io::Errno;
use tokio::sync::oneshot;

use crate::calls::{self, Reading, Request};
use crate::formula::Formula;
use crate::interface::{Event, FirstExec};
use crate::os::caller::Caller;
use crate::os::time;
use crate::state::{Shared, State};
use crate::waits::Wait;
use crate::{exec, timers};

pub(crate) fn start(clock: Arc<Shared>) -> io::Result<(Arc<dyn Service>, FirstExec)> {
    let ((callers, inbox), (first_exec, result)) = (mpsc::channel(), oneshot::channel());
    let server = Arc::new(Server {
        clock: Arc::clone(&clock),
        first_exec: Mutex::new(Some(first_exec)),
        is_refused: false.into(),
    });
    threads::spawn("peer-clock", move || server.run(&inbox))?;
    Ok((Arc::new(Forwarder { rules: calls::rules(), callers, clock }), result))
}

struct Forwarder {
    rules: Vec<Rule>,
    callers: mpsc::Sender<Caller>,
    clock: Arc<Shared>,
}

impl Service for Forwarder {
    fn rules(&self) -> &[Rule] {
        &self.rules
    }

    fn begin(&self, listener: &Listener) {
        listener.receive_promptly();
    }

    fn receive(&self, listener: &Arc<Listener>, call: Notification) {
        // The server receives until this sender is dropped.
        let _ = self.callers.send(Caller { listener: Arc::clone(listener), call });
    }

    fn fail(&self, error: &io::Error) {
        (self.clock.observer)(Event::Missed {
            process: "its processes".to_owned(),
            why: format!("the seccomp listener has failed: {error}"),
        });
    }
}

struct Server {
    clock: Arc<Shared>,
    first_exec: Mutex<Option<oneshot::Sender<io::Result<()>>>>,
    /// Whether the first `execve` could not be followed. The start then fails, and needs no warning about later ones.
    is_refused: AtomicBool,
}

impl Server {
    fn run(self: Arc<Self>, callers: &mpsc::Receiver<Caller>) {
        let mut pause = Duration::MAX;
        loop {
            let received = callers.recv_timeout(pause);
            let (state, now) = (&mut *self.clock.state.lock(), time::monotonic());
            match received {
                Ok(caller) => self.serve(&caller, state, now).unwrap_or_else(|error| self.give_up(&caller, &error)),
                Err(RecvTimeoutError::Timeout) => {}
                // The next start of the peer may have waits already.
                Err(RecvTimeoutError::Disconnected) => return state.waits.retain(Wait::has_caller),
            }
            state.waits.retain_mut(|wait| wait.poll(now));
            let next = state.waits.iter().map(Wait::next_look).min();
            pause = next.map_or(Duration::MAX, |next| Duration::from_nanos(next.abs_diff(now)));
        }
    }

    fn serve(self: &Arc<Self>, caller: &Caller, state: &mut State, now: i64) -> io::Result<()> {
        let (pages, unfollowed) = (&self.clock.readers.pages, |call| self.clock.unfollowed(caller.pid(), call));
        match calls::request(caller) {
            Request::Exec => Arc::new(Exec { server: Arc::clone(self), caller: caller.clone() }).follow(),
            Request::Pages => _ = caller.listener.answer_with_descriptor(&caller.call, pages, true),
            Request::Read(reading) => {
                if state.formula.error(now) != 0 {
                    pages.mark_read();
                }
                caller.answer(Answer::Value(read(caller, &reading, &state.formula)?));
            }
            Request::Wait { clock, deadline, futex } => {
                let deadline = time::of_timespec(caller.read_timespec(deadline)?)? - time::lead_of(clock);
                self.clock.has_deadline(&state.formula);
                state.waits.push(Wait::new(caller.clone(), futex, deadline, &state.formula, now));
            }
            Request::SetTimer if timers::may_be_wall(caller) => {
                if state.timers.set(caller, &state.formula, now, unfollowed)? {
                    self.clock.has_deadline(&state.formula);
                    caller.answer(Answer::Value(0));
                } else {
                    caller.answer(Answer::Continue);
                }
            }
            Request::SetClock => caller.answer(Answer::Error(Errno::PERM)),
            Request::Unfollowed(call) => {
                unfollowed(call);
                caller.answer(Answer::Continue);
            }
            Request::SetTimer | Request::Unrelated => caller.answer(Answer::Continue),
        }
        Ok(())
    }

    /// Leaves a call to the kernel, which reports an invalid argument by itself.
    fn give_up(&self, caller: &Caller, error: &io::Error) {
        let is_invalid =
            error.kind() == io::ErrorKind::InvalidInput || Errno::from_io_error(error) == Some(Errno::FAULT);
        if !is_invalid && caller.is_waiting() {
            match calls::request(caller) {
                _ if processes::is_exiting(caller.pid()) => {}
                Request::SetTimer => self.clock.unfollowed(caller.pid(), timers::INACCESSIBLE),
                _ => self.clock.missed(
                    caller.pid(),
                    format!("`peer` cannot access its memory, as after `PR_SET_DUMPABLE` or a change of user: {error}"),
                ),
            }
        }
        caller.answer(Answer::Continue);
    }
}

/// Performs a system call that reads the clock, and returns its result.
fn read(caller: &Caller, reading: &Reading, formula: &Formula) -> io::Result<i64> {
    let [first, second, ..] = caller.call.args;
    let now = |clock| {
        let base =
            if clock == libc::CLOCK_REALTIME_COARSE { libc::CLOCK_MONOTONIC_COARSE } else { libc::CLOCK_MONOTONIC };
        time::timespec(formula.at(time::read(base)).saturating_add(time::lead_of(clock)))
    };
    match reading {
        Reading::ClockGettime => caller.write(second, &now(first as i32)).map(|()| 0),
        Reading::Gettimeofday => {
            let [seconds, nanos] = now(libc::CLOCK_REALTIME);
            caller.write_unless_null(first, &[seconds, nanos / 1000])?;
            caller.write_unless_null(second, &[0]).map(|()| 0)
        }
        Reading::Time => {
            let [seconds, _] = now(libc::CLOCK_REALTIME_COARSE);
            caller.write_unless_null(first, &[seconds]).map(|()| seconds)
        }
    }
}

/// A suspended `execve`.
struct Exec {
    server: Arc<Server>,
    caller: Caller,
}

impl Exec {
    fn follow(self: Arc<Self>) {
        let this = Arc::clone(&self);
        let followed = follow_exec(self.caller.call.tid, self.clone(), move |error| this.refused(error));
        followed.unwrap_or_else(|error| self.refused(error));
    }

    fn refused(&self, error: io::Error) {
        if self.caller.is_waiting() && !self.server.is_refused.load(Ordering::Acquire) {
            match self.server.first_exec.lock().take() {
                Some(first_exec) => {
                    self.server.is_refused.store(true, Ordering::Release);
                    // The send fails if the spawn has timed out.
                    let _ = first_exec.send(Err(error));
                }
                None => {
                    let pid = self.caller.pid();
                    let process = format!("{}, which `{}` (pid {pid}) executed,", self.program(), processes::name(pid));
                    let why = format!("`peer` must trace it for a moment, but {error}");
                    (self.server.clock.observer)(Event::Missed { process, why });
                }
            }
        }
        self.release();
    }

    fn program(&self) -> String {
        let Notification { call, args, .. } = self.caller.call;
        let path = self.caller.read_text(args[usize::from(call == Some(libc::SYS_execveat))]);
        if path.is_empty() { "a program".to_owned() } else { format!("{path:?}") }
    }
}

impl Execution for Exec {
    fn release(&self) {
        self.caller.answer(Answer::Continue);
    }

    fn prepare(&self, program: &mut NewProgram) {
        if let Some(why) = exec::give_clock(program).err().filter(|_| !program.is_killed()) {
            self.server.clock.missed(program.pid(), why);
        }
        // The send fails if the spawn has timed out.
        let _ = self.server.first_exec.lock().take().map(|first_exec| first_exec.send(Ok(())));
    }
}
