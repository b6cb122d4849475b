//! Answers the intercepted system calls of one start of a peer.

use std::io;
use std::sync::Arc;

use peer_base::os::processes;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::debugged_node;
use peer_inspect::RESTART_ALWAYS;
use peer_seccomp::{Answer, Listener, Notification, Rule, Service};
use tokio::sync::oneshot;

use super::calls::{self, Request};
use super::exec::{self, FirstExecState};
use super::reads::ClockRead;
use crate::deadlines::absolute_timers;
use crate::deadlines::alarms::AlarmCall;
use crate::deadlines::timed_calls::TimedCall;
use crate::deadlines::waits::{TimedWait, WaitAction};
use crate::escapes;
use crate::formula::Nanos;
use crate::interface::FirstExec;
use crate::os::caller::Caller;
use crate::os::time;
use crate::state::{ClockState, SharedClock};
use crate::tracer_requests::TracerRequest;

pub(crate) fn start(clock: Arc<SharedClock>) -> (Arc<dyn Service>, FirstExec) {
    let (result_sender, result) = oneshot::channel();
    let service = ClockService {
        rules: calls::rules(),
        clock,
        first_exec: Arc::new(Mutex::new(FirstExecState::Awaited(result_sender))),
    };
    (Arc::new(service), result)
}

struct ClockService {
    rules: Vec<Rule>,
    clock: Arc<SharedClock>,
    first_exec: Arc<Mutex<FirstExecState>>,
}

impl Service for ClockService {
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
        let request = calls::classify(&caller);

        // The answer is given under the lock, so that no change of the clock finds a wait that is
        // still suspended.
        let mut state = self.clock.state.lock();
        let mut suspended = SuspendedCall {
            caller: &caller,
            clock: &self.clock,
            state: &mut state,
            now: time::monotonic(),
        };
        match suspended.serve(&request, &self.first_exec) {
            Ok(Some(answer)) => caller.answer(answer),
            Ok(None) => {}
            Err(error) => {
                suspended.report_failure(&request, &error);
                caller.answer(Answer::Continue);
            }
        }
    }

    fn fail(&self, error: &io::Error) {
        self.clock.escapes.report_missed(
            "its processes".to_owned(),
            format!("the seccomp listener has failed: {error}"),
        );
    }
}

/// The answer to a call, or `None` if the call is answered elsewhere. After an error, the kernel
/// runs the call.
type Served = io::Result<Option<Answer>>;

/// One call, and the locked state of the clock with which it is served.
struct SuspendedCall<'a> {
    caller: &'a Caller,
    clock: &'a SharedClock,
    state: &'a mut ClockState,
    now: Nanos,
}

impl SuspendedCall<'_> {
    fn serve(&mut self, request: &Request, first_exec: &Arc<Mutex<FirstExecState>>) -> Served {
        let tid = self.tid();
        let thread = self.state.threads.entry(tid);

        match request {
            Request::Exec => {
                exec::follow(self.caller, self.tracer_request(), first_exec);
                Ok(None)
            }
            Request::SharedPages => {
                thread.begin_program();

                let Caller { listener, call } = self.caller;
                listener.answer_with_descriptor(call, &self.clock.reads.pages, true);
                Ok(None)
            }
            // The guard would keep the user's debugger away.
            Request::InterruptingHandler if debugged_node().is_some() => Ok(Some(Answer::Continue)),
            Request::InterruptingHandler => {
                let request = self.tracer_request();
                peer_inspect::guard_suspended_calls(tid, move || drop(request));
                Ok(None)
            }
            Request::Trace(target) => {
                self.make_way_for_tracer(*target);
                Ok(None)
            }
            Request::Read(read) => self.read_clock(*read).map(Some),
            Request::Wait(call) => self.serve_wait(*call),
            Request::ResumeWait => match thread.wait.take() {
                Some(wait) if wait.call.args == self.caller.call.args => {
                    self.begin_wait(wait.resumed(None))
                }
                _ => Ok(Some(Answer::Continue)),
            },
            Request::SetTimerfd => self.set_timerfd().map(Some),
            Request::Alarm(call) => Ok(Some(self.serve_alarm(*call))),
            Request::SetPosixTimer => {
                self.state
                    .signal_timers
                    .record_posix_timer(self.caller, self.now)?;
                Ok(Some(Answer::Continue))
            }
            Request::SetClock => Ok(Some(Answer::Error(rustix::io::Errno::PERM))),
            Request::Unfollowed(escape) => {
                self.clock.escapes.report(tid, *escape);
                Ok(Some(Answer::Continue))
            }
            Request::Unrelated => Ok(Some(Answer::Continue)),
        }
    }

    fn tid(&self) -> u32 {
        self.caller.call.tid
    }

    /// Returns a request that answers this call when it ends.
    fn tracer_request(&self) -> TracerRequest {
        self.clock
            .tracer_requests
            .begin(self.tid(), Some(self.caller))
    }

    /// Detaches our tracer from the thread that the caller wants to trace, or else from the caller.
    fn make_way_for_tracer(&mut self, target: Option<u32>) {
        let tid = self.tid();
        let mut request = self.tracer_request();
        let target_tid = match target {
            Some(id) => self.state.threads.resolve_id(tid, id),
            None => tid,
        };

        let answer = move |must_restart| {
            if must_restart {
                request.answer(Answer::Value(RESTART_ALWAYS));
            } else {
                request.answer(Answer::Continue);
            }
        };
        peer_inspect::detach_for_other_tracer(processes::pid_of_thread(target_tid), tid, answer);
    }

    fn read_clock(&self, read: ClockRead) -> io::Result<Answer> {
        let formula = &self.state.formula;
        let is_wall = read != ClockRead::Monotonic;
        let differs_from_machine = formula.skipped != 0 || (is_wall && formula.has_wall_fault());
        if !differs_from_machine {
            return Ok(Answer::Continue);
        }

        let is_wrong_time = is_wall && formula.error(self.now) != 0;
        self.clock.reads.pages.mark_read(is_wrong_time);
        Ok(Answer::Value(read.perform(self.caller, formula)?))
    }

    fn serve_wait(&mut self, call: TimedCall) -> Served {
        let tid = self.tid();
        let thread = self.state.threads.entry(tid);
        let previous = thread.wait.take();
        let wait = TimedWait::read(self.caller, call, &self.state.formula, self.now)?;

        // A thread that ran during a skip may have computed this time-out from the earlier time.
        let is_timeout_outdated = wait.length > 0 && thread.ran_during_skip;
        if is_timeout_outdated {
            thread.ran_during_skip = false;
        }

        if let Some(previous) = previous
            && previous.is_continued_by(&wait, tid)
        {
            return self.begin_wait(previous.resumed(Some(&wait)));
        }
        if is_timeout_outdated && let Some(result) = call.spurious_result() {
            thread.wait = Some(wait.woken());
            return Ok(Some(Answer::Value(result)));
        }
        self.begin_wait(wait)
    }

    fn begin_wait(&mut self, mut wait: TimedWait) -> Served {
        if wait.call.is_wall() {
            let is_wrong_time = self.state.formula.has_wall_fault();
            self.clock.reads.pages.mark_read(is_wrong_time);
        }

        let action = wait.action(self.now);
        if action == WaitAction::EndNow && wait.call.is_absolute() {
            let result = self.result_of_expired_wait(&wait.call)?;
            return Ok(Some(Answer::Value(result)));
        }

        let mut answer = Some(Answer::Continue);
        if action == WaitAction::Prolong {
            wait.prolong(self.tracer_request());
            answer = None;
        }
        if action != WaitAction::Nothing {
            self.clock.wake_up_at(self.state, wait.due);
        }
        self.state.threads.entry(self.tid()).wait = Some(wait);
        Ok(answer)
    }

    /// Returns what the kernel would return for a sleep or a futex whose deadline has passed.
    fn result_of_expired_wait(&self, call: &TimedCall) -> io::Result<i64> {
        if call.is_sleep() {
            return Ok(call.timeout_result);
        }

        let [word_address, _, expected_value, ..] = call.args;
        if self.caller.read_word(word_address)? == expected_value as u32 {
            Ok(call.timeout_result)
        } else {
            Ok((-libc::EAGAIN).into())
        }
    }

    fn set_timerfd(&mut self) -> io::Result<Answer> {
        let formula = self.state.formula;

        if absolute_timers::may_be_wall_timer(self.caller) {
            let flags = self.caller.call.args[1] as i32;
            if flags & libc::TFD_TIMER_CANCEL_ON_SET != 0 {
                self.state.has_cancellable_timer = true;
            }

            let timers = &mut self.state.wall_timers;
            let is_set = timers.set(self.caller, &formula, self.now, &self.clock.escapes)?;
            let is_wrong_time = is_set && formula.has_wall_fault();
            self.clock.reads.pages.mark_read(is_wrong_time);
            if is_set {
                return Ok(Answer::Value(0));
            }
        } else if formula.skipped != 0 {
            absolute_timers::set_monotonic_timer(self.caller, formula.skipped)?;
            return Ok(Answer::Value(0));
        }
        Ok(Answer::Continue)
    }

    fn serve_alarm(&mut self, call: AlarmCall) -> Answer {
        if self.state.signal_timers.has_alarm_of(self.caller) {
            return Answer::Continue;
        }

        let skipped = self.state.formula.skipped;
        match self
            .state
            .alarms
            .perform(call, self.caller, self.now + skipped)
        {
            Ok(result) => {
                if let Some(deadline) = self.state.alarms.next_deadline() {
                    self.clock.wake_up_at(self.state, deadline - skipped);
                }
                Answer::Value(result)
            }
            Err(error) if self.will_kernel_refuse(&error) => Answer::Continue,
            Err(_) => {
                // The process has only one timer, so the kernel keeps it from now on.
                let pid = self.caller.pid();
                self.state.alarms.forget(pid);
                self.state.signal_timers.record_unknown_alarm(pid);
                Answer::Continue
            }
        }
    }

    /// Whether the clock has failed to serve the call only because its arguments are invalid, or
    /// because its thread has been killed.
    fn will_kernel_refuse(&self, error: &io::Error) -> bool {
        error.kind() == io::ErrorKind::InvalidInput
            || matches!(error.raw_os_error(), Some(libc::EFAULT | libc::EBADF))
            || !self.caller.is_waiting()
    }

    /// Reports a call that is left to the kernel, unless that will refuse its arguments.
    fn report_failure(&self, request: &Request, error: &io::Error) {
        if self.will_kernel_refuse(error) {
            return;
        }

        let reporter = &self.clock.escapes;
        let has_missed_clock = match request {
            Request::SetTimerfd => {
                let is_wall = absolute_timers::may_be_wall_timer(self.caller);
                reporter.report_refused_access(self.tid(), escapes::inaccessible_timer(is_wall));
                return;
            }
            Request::Wait(call) => call.is_wall(),
            Request::Read(_) => true,
            _ => false,
        };

        if has_missed_clock && !processes::is_exiting(self.caller.pid()) {
            let why = format!(
                "`peer` cannot access its memory, as after `PR_SET_DUMPABLE` or a change of user: \
                 {error}; {}",
                escapes::ACCESS_REMEDY
            );
            reporter.report_missed_pid(self.caller.pid(), why);
        } else if self.state.formula.skipped != 0 {
            reporter.report_refused_access(self.tid(), escapes::inaccessible_wait(false));
        }
    }
}
