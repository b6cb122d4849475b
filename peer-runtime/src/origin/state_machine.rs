//! The life of one process of a peer, from its spawn to its exit, as a state machine without I/O.
//!
//! The control task feeds it [`Event`]s and performs the [`Action`]s that it returns. Every request waits in a queue
//! until an examination has shown that the process is not ending already. Only then is the request recorded and
//! delivered. So the [`Ending`] contains only requests that came before the end began.

use std::collections::VecDeque;
use std::time::Duration;

use crate::api::options::Signal;
use crate::api::verdict::{self, Ending, Requests, StopRequest};
use crate::diag::caveat::Escalation;
use crate::diag::reason::Reason;
use crate::protocol::wire::keeper::{Condition, Look};
use crate::util::timeouts::KILLED;

/// From a request to stop, or from SIGKILL, until the first check of a process that has not ended.
const FIRST_CHECK: Duration = Duration::from_millis(500);

/// What the options and the host of a peer decide about its life.
#[derive(Clone, Debug)]
pub(super) struct Rules {
    /// How many reports complete the boot: that the node has started, that `ready` holds, or both.
    pub(super) boot_reports: u8,
    /// How long a stop may take.
    pub(super) grace: Duration,
    /// Whether a stop by the test must end successfully and in time.
    pub(super) is_graceful: bool,
    /// From the loss of the control connection until the exit status that explains it.
    pub(super) exit_after_link: Duration,
    /// Whether that status may take much longer, although the origin sees no sign of an exit.
    pub(super) is_exit_slow: bool,
    /// The reason if a killed process is not reported as ended.
    pub(super) unknown_end: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Stop it as its option `shutdown` says, for this reason.
    Stop(Reason),
    /// Stop it by SIGKILL at once, for this reason: its start was dropped, or its scope has no time left.
    Abandon(Reason),
    Kill,
    Signal(Signal),
    /// Do nothing but answer, once all earlier requests are delivered and the process is not ending.
    Confirm,
    /// Kill it, since its stop has failed.
    Escalate(Escalation),
}

#[derive(Debug)]
pub(super) enum Event {
    /// One of the [`Rules::boot_reports`] has arrived.
    Booted,
    Requested(Request),
    /// The result of [`Action::Examine`].
    Examined(Condition),
    /// The result of [`Action::AskToStop`]: whether the request could be sent.
    Asked(bool),
    /// The time of [`Action::Wait`] is over.
    Waited {
        is_suspended: bool,
        is_ending: bool,
    },
    LinkLost,
    /// The origin gives the process up for this reason.
    Failed(Reason),
    Exited(Reason),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    ReportStart,
    /// Find out whether the process is ending, and wait a while for its exit if it seems to be.
    Examine(Look),
    /// Answer the oldest [`Request::Confirm`].
    Confirm,
    Signal(Signal),
    /// Replaces the current wait.
    AskToStop(Reason),
    /// Replaces the current wait.
    Wait(Duration),
    Kill,
    CloseLink,
    ReportEscalation(Escalation),
    /// The process has crashed, and does not end.
    ReportStuckCrash,
    /// The process has not ended after SIGKILL.
    ReportSurvivor,
    /// The last action. `is_orderly` says that the process exited by itself, and so had time to end its children.
    End {
        ending: Ending,
        is_orderly: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    /// Booting or running.
    Up,
    /// The process has been asked to stop. In each of these phases, `is_first_wait` says which of two waits runs.
    Stopping {
        is_first_wait: bool,
    },
    /// The control connection has closed. The exit status should follow.
    Disconnected {
        is_first_wait: bool,
    },
    /// SIGKILL is sent. `reason` replaces the exit status.
    Killing {
        reason: Option<Reason>,
        is_first_wait: bool,
    },
    Ended,
}

#[derive(Debug)]
pub(super) struct StateMachine {
    rules: Rules,
    phase: Phase,
    /// The requests that are not delivered yet. An examination runs for the first one.
    queue: VecDeque<Request>,
    delivered: Requests,
}

impl StateMachine {
    pub(super) fn new(rules: Rules) -> Self {
        Self { rules, phase: Phase::Up, queue: VecDeque::new(), delivered: Requests::default() }
    }

    pub(super) fn handle(&mut self, event: Event) -> Vec<Action> {
        match (event, &self.phase) {
            (_, Phase::Ended) => Vec::new(),
            (Event::Exited(exit), _) => self.exited(exit),
            (Event::Waited { is_suspended, is_ending }, _) => self.waited(is_suspended, is_ending),
            (Event::Booted, Phase::Up) if self.rules.boot_reports > 0 => {
                self.rules.boot_reports -= 1;
                Vec::from_iter((self.rules.boot_reports == 0).then_some(Action::ReportStart))
            }
            // There is no time for an examination.
            (Event::Requested(request @ Request::Abandon(_)), Phase::Up) => self.deliver(request),
            (Event::Requested(Request::Abandon(_)), Phase::Stopping { .. }) => {
                self.deliver(Request::Escalate(Escalation::ScopeDeadline))
            }
            (Event::Requested(Request::Abandon(_)), Phase::Disconnected { .. }) => {
                self.kill(Some(Reason::ConnectionClosed))
            }
            (Event::Requested(request), Phase::Up | Phase::Stopping { .. }) => self.enqueue(request),
            (Event::Examined(condition), Phase::Up | Phase::Stopping { .. }) => self.examined(condition),
            (Event::Asked(true), Phase::Stopping { .. }) => vec![Action::Wait(FIRST_CHECK.min(self.rules.grace))],
            (Event::Asked(false), Phase::Stopping { .. }) => {
                self.delivered.stop.iter_mut().for_each(|stop| stop.must_succeed = false);
                self.kill(None)
            }
            (Event::LinkLost, Phase::Up) => {
                self.phase = Phase::Disconnected { is_first_wait: true };
                vec![Action::Wait(self.rules.exit_after_link)]
            }
            (Event::Failed(reason), Phase::Up) => self.kill(Some(reason)),
            // The process is ending already, and nothing can change why.
            _ => Vec::new(),
        }
    }

    fn enqueue(&mut self, request: Request) -> Vec<Action> {
        self.queue.push_back(request);
        Vec::from_iter(self.examine_next().filter(|_| self.queue.len() == 1))
    }

    fn examine_next(&self) -> Option<Action> {
        Some(Action::Examine(match self.queue.front()? {
            // A healthy server goes on after these signals.
            Request::Signal(Signal::Hup | Signal::Usr1 | Signal::Usr2) => Look::Gentle,
            _ => Look::Thorough,
        }))
    }

    fn examined(&mut self, condition: Condition) -> Vec<Action> {
        let signal = match condition {
            Condition::Ending => None,
            Condition::InCrashHandler(signal) => Some(signal),
            // A suspicion that has led to no exit is not a crash.
            Condition::Healthy | Condition::Suspect => {
                let mut actions = self.queue.pop_front().map(|request| self.deliver(request)).unwrap_or_default();
                actions.extend(self.examine_next().filter(|_| !matches!(self.phase, Phase::Killing { .. })));
                return actions;
            }
        };
        [Action::ReportStuckCrash].into_iter().chain(self.kill(signal.map(Reason::Killed))).collect()
    }

    fn deliver(&mut self, request: Request) -> Vec<Action> {
        match request {
            Request::Confirm => vec![Action::Confirm],
            Request::Signal(signal) => {
                if !self.delivered.signals.contains(&signal) {
                    self.delivered.signals.push(signal);
                }
                vec![Action::Signal(signal)]
            }
            Request::Kill => {
                self.delivered.kill = true;
                self.kill(None)
            }
            // A process that has not started has nothing to finish, and may not even read.
            Request::Stop(why) if self.rules.boot_reports == 0 => {
                self.record_stop(why.clone(), self.rules.is_graceful && why == Reason::Stopped);
                self.phase = Phase::Stopping { is_first_wait: true };
                vec![Action::AskToStop(why)]
            }
            Request::Stop(why) | Request::Abandon(why) => {
                self.record_stop(why, false);
                self.kill(None)
            }
            Request::Escalate(why) => {
                if let (Some(stop), Escalation::Overdue(grace)) = (&mut self.delivered.stop, why) {
                    stop.exceeded = Some(grace);
                }
                [Action::ReportEscalation(why)].into_iter().chain(self.kill(None)).collect()
            }
        }
    }

    fn record_stop(&mut self, why: Reason, must_succeed: bool) {
        self.delivered.stop = Some(StopRequest { why, must_succeed, has_halted: false, exceeded: None });
    }

    fn kill(&mut self, reason: Option<Reason>) -> Vec<Action> {
        self.phase = Phase::Killing { reason, is_first_wait: true };
        vec![Action::Kill, Action::Wait(FIRST_CHECK)]
    }

    fn waited(&mut self, is_suspended: bool, is_ending: bool) -> Vec<Action> {
        let is_final_stop = self.delivered.stop.as_ref().is_some_and(|stop| stop.why == Reason::ScopeEnded);
        match &mut self.phase {
            // Nothing resumes a suspended process after its test.
            Phase::Stopping { is_first_wait: true } if is_suspended && is_final_stop => {
                self.enqueue(Request::Escalate(Escalation::Suspended))
            }
            Phase::Stopping { is_first_wait: first @ true } => {
                *first = false;
                vec![Action::Wait(self.rules.grace.saturating_sub(FIRST_CHECK))]
            }
            Phase::Stopping { .. } => self.enqueue(Request::Escalate(Escalation::Overdue(self.rules.grace))),
            Phase::Disconnected { is_first_wait: first @ true } if is_ending || self.rules.is_exit_slow => {
                *first = false;
                vec![Action::Wait(KILLED)]
            }
            Phase::Disconnected { .. } => self.kill(Some(Reason::ConnectionClosed)),
            // Not earlier: a program may exit by itself when its input ends. One that cannot be killed still notices it.
            Phase::Killing { is_first_wait: first @ true, .. } => {
                *first = false;
                vec![Action::CloseLink, Action::Wait(KILLED - FIRST_CHECK)]
            }
            Phase::Killing { .. } => {
                [Action::ReportSurvivor].into_iter().chain(self.exited(self.rules.unknown_end.clone())).collect()
            }
            Phase::Up | Phase::Ended => Vec::new(),
        }
    }

    fn exited(&mut self, exit: Reason) -> Vec<Action> {
        // A stop succeeds if the process was finishing anyway.
        if let (Reason::Exited(0), Some(Request::Stop(why))) = (&exit, self.queue.front()) {
            self.record_stop(why.clone(), false);
        }
        let (exit, is_orderly) = match std::mem::replace(&mut self.phase, Phase::Ended) {
            Phase::Killing { reason: Some(Reason::Killed(_)), .. } if exit != verdict::KILLED => (exit, false),
            Phase::Killing { reason, .. } => (reason.unwrap_or(exit), false),
            _ => (exit.clone(), matches!(exit, Reason::Exited(_))),
        };
        vec![Action::End { ending: Ending { exit, requests: std::mem::take(&mut self.delivered) }, is_orderly }]
    }
}

#[cfg(test)]
mod tests;
