//! A state machine without I/O for the lifecycle of one peer process, from its spawn to its exit.
//!
//! The peer's control task feeds [`Event`]s to the machine and performs the [`Action`]s that the
//! machine returns.
//!
//! A request, such as a stop or a kill, first waits in a queue. The machine records and delivers it
//! only after a check has shown that the process is not already exiting. As a result, the
//! [`Ending`] contains only requests that were made before the process began to exit, and a late
//! request cannot hide a crash.

use std::collections::VecDeque;
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::KILLED;
use peer_keeper::wire::{CheckDepth, Condition};

use crate::options::Signal;
use crate::verdicts::caveat::Escalation;
use crate::verdicts::ending::{self, Ending, Requests, StopRequest};

/// Delay between a stop request or SIGKILL and the first check of a process that has not exited
/// yet.
const FIRST_CHECK: Duration = Duration::from_millis(500);

/// Parameters of the state machine, derived from the peer's options and host.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// Number of `Booted` events needed to complete the boot. One event comes when a node has
    /// started, and one when the `ready` condition holds. A peer needs either or both.
    pub(crate) boot_reports: u8,
    /// How long a stop may take.
    pub(crate) grace: Duration,
    /// Whether a stop requested by the test counts as failed unless the process exits successfully
    /// within `grace`.
    pub(crate) is_graceful: bool,
    /// Whether the test has chosen how the process stops.
    pub(crate) has_shutdown: bool,
    /// The exits of a healthy process after a stop, besides status 0 and SIGTERM.
    pub(crate) usual_stops: Vec<Reason>,
    /// How long to wait, after the control connection is lost, for the exit status that explains
    /// the loss.
    pub(crate) exit_after_link: Duration,
    /// Whether the exit status may arrive much later than `exit_after_link`, even if the origin
    /// sees no sign of an exit.
    pub(crate) is_exit_slow: bool,
    /// The exit reason to assume if no exit is reported for a killed process.
    pub(crate) unknown_end: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// Stop the process as specified by the option `shutdown`, and report the given reason.
    Stop(Reason),
    /// Kill the process immediately with SIGKILL, and report the given reason. Used when the
    /// `Start` future was dropped, or when the scope has no time left.
    Abandon(Reason),
    Kill,
    Signal(Signal),
    /// Leave the process alone, and only answer the requester. The answer confirms that all earlier
    /// requests have been delivered and that the process is not exiting.
    Confirm,
    /// Kill the process because a normal stop has failed.
    Escalate(Escalation),
}

#[derive(Debug)]
pub(crate) enum Event {
    /// One of the [`Rules::boot_reports`] has arrived.
    Booted,
    Requested(Request),
    /// The result of [`Action::Examine`].
    Examined(Condition),
    /// The result of [`Action::AskToStop`]: whether the request could be sent.
    Asked(bool),
    /// The duration of an [`Action::Wait`] has elapsed.
    Waited {
        is_suspended: bool,
        is_ending: bool,
    },
    LinkLost,
    /// The origin has given up on the process for the given reason.
    Failed(Reason),
    Exited(Reason),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    ReportStart,
    /// Check whether the process is exiting. If it seems to be, wait a while for the exit.
    Examine(CheckDepth),
    /// Answer the oldest [`Request::Confirm`].
    Confirm,
    Signal(Signal),
    /// Ask the process to stop. This cancels any running `Wait` timer.
    AskToStop(Reason),
    /// Start a timer for the given duration. This cancels any running `Wait` timer.
    Wait(Duration),
    Kill,
    CloseLink,
    ReportEscalation(Escalation),
    /// Report that the process has crashed but does not exit.
    ReportStuckCrash,
    /// Report that the process has not exited after SIGKILL.
    ReportSurvivor,
    /// The last action. `is_orderly` is true if the process exited on its own, and therefore had
    /// time to stop its children.
    End {
        ending: Ending,
        is_orderly: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    /// Booting or running.
    Up,
    /// The process has been asked to stop. In this phase and the next two, the machine waits for
    /// the exit up to twice. `is_first_wait` is true during the first wait.
    Stopping {
        is_first_wait: bool,
    },
    /// The control connection has closed. The exit status should follow.
    Disconnected {
        is_first_wait: bool,
    },
    /// SIGKILL has been sent. If `reason` is set, it is reported instead of the exit status.
    Killing {
        reason: Option<Reason>,
        is_first_wait: bool,
    },
    Ended,
}

#[derive(Debug)]
pub(crate) struct StateMachine {
    rules: Rules,
    phase: Phase,
    /// The requests that have not been delivered yet. While the queue is not empty, an
    /// `Action::Examine` is in progress for its first request.
    queue: VecDeque<Request>,
    delivered: Requests,
}

impl StateMachine {
    pub(crate) fn new(rules: Rules) -> Self {
        Self {
            rules,
            phase: Phase::Up,
            queue: VecDeque::new(),
            delivered: Requests::default(),
        }
    }

    pub(crate) fn handle(&mut self, event: Event) -> Vec<Action> {
        match (event, &self.phase) {
            // The signs of an exit can overtake a report that came before them.
            (Event::Booted, Phase::Disconnected { .. } | Phase::Ended) => {
                self.rules.boot_reports = self.rules.boot_reports.saturating_sub(1);
                Vec::new()
            }
            (_, Phase::Ended) => Vec::new(),
            (Event::Exited(exit), _) => self.exited(exit),
            (
                Event::Waited {
                    is_suspended,
                    is_ending,
                },
                _,
            ) => self.waited(is_suspended, is_ending),
            (Event::Booted, Phase::Up) if self.rules.boot_reports > 0 => {
                self.rules.boot_reports -= 1;
                Vec::from_iter((self.rules.boot_reports == 0).then_some(Action::ReportStart))
            }
            // Deliver `Abandon` immediately, because there is no time to examine the process first.
            (Event::Requested(request @ Request::Abandon(_)), Phase::Up) => self.deliver(request),
            (Event::Requested(Request::Abandon(_)), Phase::Stopping { .. }) => {
                self.deliver(Request::Escalate(Escalation::ScopeDeadline))
            }
            (Event::Requested(Request::Abandon(_)), Phase::Disconnected { .. }) => {
                self.kill(Some(Reason::ConnectionClosed))
            }
            (Event::Requested(request), Phase::Up | Phase::Stopping { .. }) => {
                self.enqueue(request)
            }
            (Event::Examined(condition), Phase::Up | Phase::Stopping { .. }) => {
                self.examined(condition)
            }
            (Event::Asked(true), Phase::Stopping { .. }) => {
                vec![Action::Wait(FIRST_CHECK.min(self.rules.grace))]
            }
            (Event::Asked(false), Phase::Stopping { .. }) => {
                self.delivered
                    .stop
                    .iter_mut()
                    .for_each(|stop| stop.must_succeed = false);
                self.stop_by_kill()
            }
            (Event::LinkLost, Phase::Up) => {
                self.phase = Phase::Disconnected {
                    is_first_wait: true,
                };
                vec![Action::Wait(self.rules.exit_after_link)]
            }
            (Event::Failed(reason), Phase::Up) => self.kill(Some(reason)),
            // Ignore all other events: the process is already exiting, and the cause of its exit
            // can no longer change.
            _ => Vec::new(),
        }
    }

    /// Whether all reports of the boot have arrived, even if the last one came too late for
    /// [`Action::ReportStart`].
    pub(crate) fn has_booted(&self) -> bool {
        self.rules.boot_reports == 0
    }

    fn enqueue(&mut self, request: Request) -> Vec<Action> {
        self.queue.push_back(request);
        Vec::from_iter(self.examine_next().filter(|_| self.queue.len() == 1))
    }

    fn examine_next(&self) -> Option<Action> {
        Some(Action::Examine(match self.queue.front()? {
            // A healthy server keeps running after these signals, so use the check that disturbs it
            // least.
            Request::Signal(Signal::Hup | Signal::Usr1 | Signal::Usr2) => CheckDepth::Gentle,
            _ => CheckDepth::Thorough,
        }))
    }

    fn examined(&mut self, condition: Condition) -> Vec<Action> {
        let signal = match condition {
            Condition::Ending => None,
            Condition::InCrashHandler(signal) => Some(signal),
            // `Suspect` means that the process showed signs of a crash. It has not exited during
            // the check, so deliver the request. The signs, or the failure of the check, are
            // incidents of their own.
            Condition::Healthy | Condition::Suspect | Condition::Unknown => {
                let mut actions = self
                    .queue
                    .pop_front()
                    .map(|request| self.deliver(request))
                    .unwrap_or_default();
                actions.extend(
                    self.examine_next()
                        .filter(|_| !matches!(self.phase, Phase::Killing { .. })),
                );
                return actions;
            }
        };
        [Action::ReportStuckCrash]
            .into_iter()
            .chain(self.kill(signal.map(Reason::Killed)))
            .collect()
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
            // Ask for a stop only after the boot is complete. A booting process is killed instead:
            // it has no work to finish, and may not read the request.
            Request::Stop(why) if self.rules.boot_reports == 0 => {
                self.record_stop(
                    why.clone(),
                    self.rules.is_graceful && why == Reason::Stopped,
                );
                self.phase = Phase::Stopping {
                    is_first_wait: true,
                };
                vec![Action::AskToStop(why)]
            }
            Request::Stop(why) | Request::Abandon(why) => {
                self.record_stop(why, false);
                self.stop_by_kill()
            }
            Request::Escalate(why) => {
                if let (Some(stop), Escalation::Overdue(grace)) = (&mut self.delivered.stop, why) {
                    stop.exceeded = Some(grace);
                }
                [Action::ReportEscalation(why)]
                    .into_iter()
                    .chain(self.stop_by_kill())
                    .collect()
            }
        }
    }

    fn record_stop(&mut self, why: Reason, must_succeed: bool) {
        let usual = self.rules.usual_stops.clone();
        self.delivered.stop = Some(StopRequest {
            why,
            must_succeed,
            usual,
            has_halted: false,
            exceeded: None,
        });
    }

    fn stop_by_kill(&mut self) -> Vec<Action> {
        self.delivered
            .stop
            .iter_mut()
            .for_each(|stop| stop.usual.push(ending::KILLED));
        self.kill(None)
    }

    fn kill(&mut self, reason: Option<Reason>) -> Vec<Action> {
        self.phase = Phase::Killing {
            reason,
            is_first_wait: true,
        };
        vec![Action::Kill, Action::Wait(FIRST_CHECK)]
    }

    fn waited(&mut self, is_suspended: bool, is_ending: bool) -> Vec<Action> {
        let is_final_stop = self
            .delivered
            .stop
            .as_ref()
            .is_some_and(|stop| stop.why == Reason::ScopeEnded);
        match &mut self.phase {
            // Kill a suspended process without further waiting, because nothing will resume it once
            // its test has ended.
            Phase::Stopping {
                is_first_wait: true,
            } if is_suspended && is_final_stop => {
                self.enqueue(Request::Escalate(Escalation::Suspended))
            }
            Phase::Stopping {
                is_first_wait: first @ true,
            } => {
                *first = false;
                vec![Action::Wait(self.rules.grace.saturating_sub(FIRST_CHECK))]
            }
            // The test has asked only that nothing survives it, so this kill is a part of its
            // request.
            Phase::Stopping { .. } if is_final_stop && !self.rules.has_shutdown => {
                self.enqueue(Request::Abandon(Reason::ScopeEnded))
            }
            Phase::Stopping { .. } => {
                self.enqueue(Request::Escalate(Escalation::Overdue(self.rules.grace)))
            }
            Phase::Disconnected {
                is_first_wait: first @ true,
            } if is_ending || self.rules.is_exit_slow => {
                *first = false;
                vec![Action::Wait(KILLED)]
            }
            Phase::Disconnected { .. } => self.kill(Some(Reason::ConnectionClosed)),
            // Close the control connection only now that SIGKILL has had time to act. If it were
            // closed earlier, the peer could see the end of its input and exit by itself. The close
            // is still useful now, because it can end a process that the signal could not kill.
            Phase::Killing {
                is_first_wait: first @ true,
                ..
            } => {
                *first = false;
                vec![Action::CloseLink, Action::Wait(KILLED - FIRST_CHECK)]
            }
            Phase::Killing { .. } => [Action::ReportSurvivor]
                .into_iter()
                .chain(self.exited(self.rules.unknown_end.clone()))
                .collect(),
            Phase::Up | Phase::Ended => Vec::new(),
        }
    }

    fn exited(&mut self, exit: Reason) -> Vec<Action> {
        // The process exited with status 0 while a stop request was still in the queue. Count that
        // stop as successful.
        if let (Reason::Exited(0), Some(Request::Stop(why))) = (&exit, self.queue.front()) {
            self.record_stop(why.clone(), false);
        }
        let (exit, is_orderly) = match std::mem::replace(&mut self.phase, Phase::Ended) {
            Phase::Killing {
                reason: Some(Reason::Killed(_)),
                ..
            } if exit != ending::KILLED => (exit, false),
            Phase::Killing { reason, .. } => (reason.unwrap_or(exit), false),
            _ => (exit.clone(), matches!(exit, Reason::Exited(_))),
        };
        let ending = Ending {
            exit,
            requests: std::mem::take(&mut self.delivered),
            is_announced: false,
        };
        vec![Action::End { ending, is_orderly }]
    }
}

#[cfg(test)]
mod silence;
#[cfg(test)]
mod tests;
