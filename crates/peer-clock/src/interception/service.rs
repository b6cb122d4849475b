//! Answers the intercepted system calls of one start of a peer.

use std::io;
use std::sync::Arc;

use peer_base::os::processes;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::debugged_node;
use peer_inspect::RESTART_ALWAYS;
use peer_seccomp::{Answer, Listener, Notification, Rule, Service};
use tokio::sync::oneshot;

use super::calls::{self, Reading, Request};
use super::exec::{self, Start};
use crate::deadlines::timeouts::{Limit, TimedCall};
use crate::deadlines::timers;
use crate::deadlines::waits::{Need, Wait};
use crate::escapes;
use crate::formula::Formula;
use crate::interface::{Event, FirstExec};
use crate::os::caller::Caller;
use crate::os::time;
use crate::state::{Shared, State};

pub(crate) fn start(clock: Arc<Shared>) -> (Arc<dyn Service>, FirstExec) {
    let (first_exec, result) = oneshot::channel();
    (
        Arc::new(Server {
            rules: calls::rules(),
            clock,
            start: Arc::new(Mutex::new(Start::Awaited(first_exec))),
        }),
        result,
    )
}

struct Server {
    rules: Vec<Rule>,
    clock: Arc<Shared>,
    start: Arc<Mutex<Start>>,
}

impl Service for Server {
    fn rules(&self) -> &[Rule] {
        &self.rules
    }

    fn begin(&self, listener: &Arc<Listener>) {
        listener.receive_promptly();
        self.clock.state.lock().listener = Arc::downgrade(listener);
    }

    fn receive(&self, listener: &Arc<Listener>, call: Notification) {
        let caller = Caller {
            listener: Arc::clone(listener),
            call,
        };
        let request = calls::request(&caller);
        // The answer is given under the lock, so that no change of the clock finds a wait that is
        // still suspended.
        let state = &mut *self.clock.state.lock();
        let answer = self
            .serve(&caller, &request, state)
            .unwrap_or_else(|error| {
                self.report(&caller, &request, &state.formula, &error);
                Some(Answer::Continue)
            });
        answer.inspect(|answer| caller.answer(*answer));
    }

    fn fail(&self, error: &io::Error) {
        (self.clock.errands.observer)(Event::Missed {
            process: "its processes".to_owned(),
            why: format!("the seccomp listener has failed: {error}"),
        });
    }
}

impl Server {
    /// Returns `None` if the call is answered elsewhere.
    fn serve(
        &self,
        caller: &Caller,
        request: &Request,
        state: &mut State,
    ) -> io::Result<Option<Answer>> {
        let (pages, errands, tid) = (
            &self.clock.readers.pages,
            &self.clock.errands,
            caller.call.tid,
        );
        let (formula, now, thread) = (state.formula, time::monotonic(), state.members.note(tid));
        let errand = || errands.begin(tid, Some(caller));
        Ok(Some(match request {
            Request::Exec => {
                exec::follow(caller, errand(), &self.start);
                return Ok(None);
            }
            Request::Pages => {
                (thread.wait, thread.is_outdated) = (None, false); // It runs a new program.
                caller
                    .listener
                    .answer_with_descriptor(&caller.call, pages, true);
                return Ok(None);
            }
            // The guard would keep the user's debugger away.
            Request::InterruptingHandler if debugged_node().is_none() => {
                let errand = errand();
                peer_inspect::guard(tid, move || drop(errand));
                return Ok(None);
            }
            Request::Trace(target) => {
                let (mut errand, target) = (
                    errand(),
                    target.map_or(tid, |id| state.members.named_by(tid, id)),
                );
                peer_inspect::make_way(processes::pid_of_thread(target), tid, move |restarts| {
                    errand.answer(if restarts {
                        Answer::Value(RESTART_ALWAYS)
                    } else {
                        Answer::Continue
                    });
                });
                return Ok(None);
            }
            Request::Read(Reading::Monotonic) if formula.skipped == 0 => Answer::Continue,
            Request::Read(reading) if formula.differs() => {
                pages.mark_read(formula.error(now) != 0 && !matches!(reading, Reading::Monotonic));
                Answer::Value(read(caller, reading, &formula)?)
            }
            Request::Wait(timed) => {
                let (previous, wait) = (
                    thread.wait.take(),
                    Wait::read(caller, *timed, &formula, now)?,
                );
                let is_outdated = wait.length > 0 && std::mem::take(&mut thread.is_outdated);
                match (
                    previous.filter(|previous| previous.is_continued_by(&wait, tid)),
                    timed.spurious(),
                ) {
                    (Some(previous), _) => {
                        return self.begin_wait(caller, previous.resumed(Some(&wait)), state, now);
                    }
                    (None, Some(result)) if is_outdated => {
                        thread.wait = Some(wait.woken());
                        Answer::Value(result)
                    }
                    (None, _) => return self.begin_wait(caller, wait, state, now),
                }
            }
            Request::Resume => match thread
                .wait
                .take()
                .filter(|wait| wait.timed.args == caller.call.args)
            {
                Some(wait) => return self.begin_wait(caller, wait.resumed(None), state, now),
                None => Answer::Continue,
            },
            Request::SetTimer if timers::may_be_wall(caller) => {
                state.has_cancellable |=
                    caller.call.args[1] as i32 & libc::TFD_TIMER_CANCEL_ON_SET != 0;
                let unfollowed = |what| errands.unfollowed(tid, escapes::call(what, true));
                let is_set = state.timers.set(caller, &formula, now, unfollowed)?;
                pages.mark_read(is_set && !formula.is_true());
                if is_set {
                    Answer::Value(0)
                } else {
                    Answer::Continue
                }
            }
            Request::SetTimer if formula.skipped != 0 => {
                timers::set_monotonic(caller, formula.skipped).map(|()| Answer::Value(0))?
            }
            Request::SetAlarm => state.alarms.note(caller, now).map(|()| Answer::Continue)?,
            Request::SetClock => Answer::Error(rustix::io::Errno::PERM),
            Request::Unfollowed(escape) => {
                errands.unfollowed(tid, *escape);
                Answer::Continue
            }
            Request::InterruptingHandler
            | Request::Read(_)
            | Request::SetTimer
            | Request::Unrelated => Answer::Continue,
        }))
    }

    fn begin_wait(
        &self,
        caller: &Caller,
        mut wait: Wait,
        state: &mut State,
        now: i64,
    ) -> io::Result<Option<Answer>> {
        let (
            TimedCall {
                limit,
                timed_out,
                args: [word, _, value, ..],
                ..
            },
            need,
        ) = (wait.timed, wait.need(now));
        if wait.timed.is_wall() {
            self.clock.readers.pages.mark_read(!state.formula.is_true());
        }
        match need {
            Need::EndNow if matches!(limit, Limit::At(_)) => {
                let has_changed = !wait.timed.is_sleep() && caller.read_word(word)? != value as u32;
                return Ok(Some(Answer::Value(if has_changed {
                    (-libc::EAGAIN).into()
                } else {
                    timed_out
                })));
            }
            Need::Prolong => wait.prolong(self.clock.errands.begin(caller.call.tid, Some(caller))),
            _ => {}
        }
        if need != Need::Nothing {
            self.clock.plan(state, wait.due);
        }
        state.members.note(caller.call.tid).wait = Some(wait);
        Ok((need != Need::Prolong).then_some(Answer::Continue))
    }

    /// Reports a call that is left to the kernel, unless that will refuse its arguments.
    fn report(&self, caller: &Caller, request: &Request, formula: &Formula, error: &io::Error) {
        let is_invalid = error.kind() == io::ErrorKind::InvalidInput
            || matches!(error.raw_os_error(), Some(libc::EFAULT | libc::EBADF));
        let (errands, tid) = (&self.clock.errands, caller.call.tid);
        let is_wall = match request {
            _ if is_invalid || !caller.is_waiting() => return,
            Request::SetTimer => {
                return errands.refused(tid, escapes::closed_timer(timers::may_be_wall(caller)));
            }
            Request::Wait(timed) => timed.is_wall(),
            _ => matches!(request, Request::Read(_)),
        };
        if is_wall && !processes::is_exiting(caller.pid()) {
            let why =
                "`peer` cannot access its memory, as after `PR_SET_DUMPABLE` or a change of user";
            errands.missed(caller.pid(), format!("{why}: {error}; {}", escapes::PERMIT));
        } else if formula.skipped != 0 {
            errands.refused(tid, escapes::closed_wait(false));
        }
    }
}

/// Performs a system call that reads the clock, and returns its result.
fn read(caller: &Caller, reading: &Reading, formula: &Formula) -> io::Result<i64> {
    let [first, second, ..] = caller.call.args;
    let now = |clock| {
        let base = if clock == libc::CLOCK_REALTIME_COARSE {
            libc::CLOCK_MONOTONIC_COARSE
        } else {
            libc::CLOCK_MONOTONIC
        };
        time::timespec(
            formula
                .at(time::read(base))
                .saturating_add(time::lead_of(clock)),
        )
    };
    match reading {
        Reading::Monotonic => caller
            .write(
                second,
                &time::timespec(time::read(first as i32) + formula.skipped),
            )
            .map(|()| 0),
        Reading::ClockGettime => caller.write(second, &now(first as i32)).map(|()| 0),
        Reading::Gettimeofday => {
            let [seconds, nanos] = now(libc::CLOCK_REALTIME);
            caller.write_unless_null(first, &[seconds, nanos / 1000])?;
            caller.write_unless_null(second, &[0]).map(|()| 0)
        }
        Reading::Time => {
            let [seconds, _] = now(libc::CLOCK_REALTIME_COARSE);
            caller
                .write_unless_null(first, &[seconds])
                .map(|()| seconds)
        }
    }
}
