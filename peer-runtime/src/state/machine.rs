//! A state machine without I/O for the lifecycle of one peer process, from its spawn to its exit.
//!
//! The peer's control task feeds [`LifecycleEvent`]s to the machine and performs the [`LifecycleAction`]s that the
//! machine returns.
//!
//! A request, such as a stop or a kill, first waits in a queue. The machine records and delivers it
//! only after a check has shown that the process is not already exiting. As a result, the
//! [`Ending`] contains only requests that were made before the process began to exit, and a late
//! request cannot hide a crash.

use std::collections::VecDeque;
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::SIGKILL_TIMEOUT;
use peer_keeper::wire::{CheckDepth, Condition};

use crate::options::Signal;
use crate::verdicts::ending::{self, DeliveredRequests, ProcessEnding, StopRequest};
use crate::verdicts::pending_warning::StopEscalation;

/// Delay between a stop request or SIGKILL and the first check of a process that has not exited
/// yet.
const FIRST_CHECK_DELAY: Duration = Duration::from_millis(500);

/// Parameters of the state machine, derived from the peer's options and host.
#[derive(Clone, Debug)]
pub(crate) struct LifecycleConfig {
    /// Number of `Booted` events needed to complete the boot. One event comes when a node has
    /// started, and one when the `ready` condition holds. A peer needs either or both.
    pub(crate) boot_reports: u8,
    /// How long a stop may take.
    pub(crate) grace_period: Duration,
    /// Whether a stop requested by the test counts as failed unless the process exits successfully
    /// within `grace`.
    pub(crate) is_graceful: bool,
    /// Whether the test has chosen how the process stops.
    pub(crate) has_shutdown: bool,
    /// The exits of a healthy process after a stop, besides status 0 and SIGTERM.
    pub(crate) usual_stop_exits: Vec<Reason>,
    /// How long to wait, after the control connection is lost, for the exit status that explains
    /// the loss.
    pub(crate) exit_after_disconnect: Duration,
    /// Whether the exit status may arrive much later than `exit_after_link`, even if the origin
    /// sees no sign of an exit.
    pub(crate) is_exit_slow: bool,
    /// The exit reason to assume if no exit is reported for a killed process.
    pub(crate) fallback_exit: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LifecycleRequest {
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
    Escalate(StopEscalation),
}

#[derive(Debug)]
pub(crate) enum LifecycleEvent {
    /// One of the [`LifecycleConfig::boot_reports`] has arrived.
    Booted,
    Requested(LifecycleRequest),
    /// The result of [`LifecycleAction::Examine`].
    Examined(Condition),
    /// The result of [`LifecycleAction::AskToStop`]: whether the request could be sent.
    StopSent(bool),
    /// The duration of an [`LifecycleAction::Wait`] has elapsed.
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
pub(crate) enum LifecycleAction {
    ReportStart,
    /// Check whether the process is exiting. If it seems to be, wait a while for the exit.
    Examine(CheckDepth),
    /// Answer the oldest [`LifecycleRequest::Confirm`].
    Confirm,
    Signal(Signal),
    /// Ask the process to stop. This cancels any running `Wait` timer.
    AskToStop(Reason),
    /// Start a timer for the given duration. This cancels any running `Wait` timer.
    Wait(Duration),
    Kill,
    CloseLink,
    ReportEscalation(StopEscalation),
    /// Report that the process has crashed but does not exit.
    ReportStuckCrash,
    /// Report that the process has not exited after SIGKILL.
    ReportSurvivor,
    /// The last action. `is_orderly` is true if the process exited on its own, and therefore had
    /// time to stop its children.
    End {
        ending: ProcessEnding,
        is_orderly: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum LifecyclePhase {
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
    rules: LifecycleConfig,
    phase: LifecyclePhase,
    /// The requests that have not been delivered yet. While the queue is not empty, an
    /// `LifecycleAction::Examine` is in progress for its first request.
    queue: VecDeque<LifecycleRequest>,
    delivered: DeliveredRequests,
}

impl StateMachine {
    pub(crate) fn new(rules: LifecycleConfig) -> Self {
        Self {
            rules,
            phase: LifecyclePhase::Up,
            queue: VecDeque::new(),
            delivered: DeliveredRequests::default(),
        }
    }

    pub(crate) fn handle(&mut self, event: LifecycleEvent) -> Vec<LifecycleAction> {
        match (event, &self.phase) {
            // The signs of an exit can overtake a report that came before them.
            (
                LifecycleEvent::Booted,
                LifecyclePhase::Disconnected { .. } | LifecyclePhase::Ended,
            ) => {
                self.rules.boot_reports = self.rules.boot_reports.saturating_sub(1);
                Vec::new()
            }
            (_, LifecyclePhase::Ended) => Vec::new(),
            (LifecycleEvent::Exited(exit), _) => self.on_exited(exit),
            (
                LifecycleEvent::Waited {
                    is_suspended,
                    is_ending,
                },
                _,
            ) => self.on_waited(is_suspended, is_ending),
            (LifecycleEvent::Booted, LifecyclePhase::Up) if self.rules.boot_reports > 0 => {
                self.rules.boot_reports -= 1;
                Vec::from_iter(
                    (self.rules.boot_reports == 0).then_some(LifecycleAction::ReportStart),
                )
            }
            // Deliver `Abandon` immediately, because there is no time to examine the process first.
            (
                LifecycleEvent::Requested(request @ LifecycleRequest::Abandon(_)),
                LifecyclePhase::Up,
            ) => self.deliver(request),
            (
                LifecycleEvent::Requested(LifecycleRequest::Abandon(_)),
                LifecyclePhase::Stopping { .. },
            ) => self.deliver(LifecycleRequest::Escalate(StopEscalation::ScopeDeadline)),
            (
                LifecycleEvent::Requested(LifecycleRequest::Abandon(_)),
                LifecyclePhase::Disconnected { .. },
            ) => self.kill(Some(Reason::ConnectionClosed)),
            (
                LifecycleEvent::Requested(request),
                LifecyclePhase::Up | LifecyclePhase::Stopping { .. },
            ) => self.enqueue(request),
            (
                LifecycleEvent::Examined(condition),
                LifecyclePhase::Up | LifecyclePhase::Stopping { .. },
            ) => self.on_examined(condition),
            (LifecycleEvent::StopSent(true), LifecyclePhase::Stopping { .. }) => {
                vec![LifecycleAction::Wait(
                    FIRST_CHECK_DELAY.min(self.rules.grace_period),
                )]
            }
            (LifecycleEvent::StopSent(false), LifecyclePhase::Stopping { .. }) => {
                self.delivered
                    .stop
                    .iter_mut()
                    .for_each(|stop| stop.must_succeed = false);
                self.stop_by_kill()
            }
            (LifecycleEvent::LinkLost, LifecyclePhase::Up) => {
                self.phase = LifecyclePhase::Disconnected {
                    is_first_wait: true,
                };
                vec![LifecycleAction::Wait(self.rules.exit_after_disconnect)]
            }
            (LifecycleEvent::Failed(reason), LifecyclePhase::Up) => self.kill(Some(reason)),
            // Ignore all other events: the process is already exiting, and the cause of its exit
            // can no longer change.
            _ => Vec::new(),
        }
    }

    /// Whether all reports of the boot have arrived, even if the last one came too late for
    /// [`LifecycleAction::ReportStart`].
    pub(crate) fn has_booted(&self) -> bool {
        self.rules.boot_reports == 0
    }

    fn enqueue(&mut self, request: LifecycleRequest) -> Vec<LifecycleAction> {
        self.queue.push_back(request);
        Vec::from_iter(self.examine_next().filter(|_| self.queue.len() == 1))
    }

    fn examine_next(&self) -> Option<LifecycleAction> {
        Some(LifecycleAction::Examine(match self.queue.front()? {
            // A healthy server keeps running after these signals, so use the check that disturbs it
            // least.
            LifecycleRequest::Signal(Signal::Hup | Signal::Usr1 | Signal::Usr2) => {
                CheckDepth::Gentle
            }
            _ => CheckDepth::Thorough,
        }))
    }

    fn on_examined(&mut self, condition: Condition) -> Vec<LifecycleAction> {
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
                        .filter(|_| !matches!(self.phase, LifecyclePhase::Killing { .. })),
                );
                return actions;
            }
        };
        [LifecycleAction::ReportStuckCrash]
            .into_iter()
            .chain(self.kill(signal.map(Reason::Killed)))
            .collect()
    }

    fn deliver(&mut self, request: LifecycleRequest) -> Vec<LifecycleAction> {
        match request {
            LifecycleRequest::Confirm => vec![LifecycleAction::Confirm],
            LifecycleRequest::Signal(signal) => {
                if !self.delivered.signals.contains(&signal) {
                    self.delivered.signals.push(signal);
                }
                vec![LifecycleAction::Signal(signal)]
            }
            LifecycleRequest::Kill => {
                self.delivered.kill = true;
                self.kill(None)
            }
            // Ask for a stop only after the boot is complete. A booting process is killed instead:
            // it has no work to finish, and may not read the request.
            LifecycleRequest::Stop(why) if self.rules.boot_reports == 0 => {
                self.record_stop(
                    why.clone(),
                    self.rules.is_graceful && why == Reason::Stopped,
                );
                self.phase = LifecyclePhase::Stopping {
                    is_first_wait: true,
                };
                vec![LifecycleAction::AskToStop(why)]
            }
            LifecycleRequest::Stop(why) | LifecycleRequest::Abandon(why) => {
                self.record_stop(why, false);
                self.stop_by_kill()
            }
            LifecycleRequest::Escalate(why) => {
                if let (Some(stop), StopEscalation::Overdue(grace)) =
                    (&mut self.delivered.stop, why)
                {
                    stop.exceeded_limit = Some(grace);
                }
                [LifecycleAction::ReportEscalation(why)]
                    .into_iter()
                    .chain(self.stop_by_kill())
                    .collect()
            }
        }
    }

    fn record_stop(&mut self, why: Reason, must_succeed: bool) {
        let usual = self.rules.usual_stop_exits.clone();
        self.delivered.stop = Some(StopRequest {
            reason: why,
            must_succeed,
            usual_exits: usual,
            has_halted: false,
            exceeded_limit: None,
        });
    }

    fn stop_by_kill(&mut self) -> Vec<LifecycleAction> {
        self.delivered
            .stop
            .iter_mut()
            .for_each(|stop| stop.usual_exits.push(ending::KILLED_BY_SIGKILL));
        self.kill(None)
    }

    fn kill(&mut self, reason: Option<Reason>) -> Vec<LifecycleAction> {
        self.phase = LifecyclePhase::Killing {
            reason,
            is_first_wait: true,
        };
        vec![
            LifecycleAction::Kill,
            LifecycleAction::Wait(FIRST_CHECK_DELAY),
        ]
    }

    fn on_waited(&mut self, is_suspended: bool, is_ending: bool) -> Vec<LifecycleAction> {
        let is_final_stop = self
            .delivered
            .stop
            .as_ref()
            .is_some_and(|stop| stop.reason == Reason::ScopeEnded);
        match &mut self.phase {
            // Kill a suspended process without further waiting, because nothing will resume it once
            // its test has ended.
            LifecyclePhase::Stopping {
                is_first_wait: true,
            } if is_suspended && is_final_stop => {
                self.enqueue(LifecycleRequest::Escalate(StopEscalation::Suspended))
            }
            LifecyclePhase::Stopping {
                is_first_wait: first @ true,
            } => {
                *first = false;
                vec![LifecycleAction::Wait(
                    self.rules.grace_period.saturating_sub(FIRST_CHECK_DELAY),
                )]
            }
            // The test has asked only that nothing survives it, so this kill is a part of its
            // request.
            LifecyclePhase::Stopping { .. } if is_final_stop && !self.rules.has_shutdown => {
                self.enqueue(LifecycleRequest::Abandon(Reason::ScopeEnded))
            }
            LifecyclePhase::Stopping { .. } => self.enqueue(LifecycleRequest::Escalate(
                StopEscalation::Overdue(self.rules.grace_period),
            )),
            LifecyclePhase::Disconnected {
                is_first_wait: first @ true,
            } if is_ending || self.rules.is_exit_slow => {
                *first = false;
                vec![LifecycleAction::Wait(SIGKILL_TIMEOUT)]
            }
            LifecyclePhase::Disconnected { .. } => self.kill(Some(Reason::ConnectionClosed)),
            // Close the control connection only now that SIGKILL has had time to act. If it were
            // closed earlier, the peer could see the end of its input and exit by itself. The close
            // is still useful now, because it can end a process that the signal could not kill.
            LifecyclePhase::Killing {
                is_first_wait: first @ true,
                ..
            } => {
                *first = false;
                vec![
                    LifecycleAction::CloseLink,
                    LifecycleAction::Wait(SIGKILL_TIMEOUT - FIRST_CHECK_DELAY),
                ]
            }
            LifecyclePhase::Killing { .. } => [LifecycleAction::ReportSurvivor]
                .into_iter()
                .chain(self.on_exited(self.rules.fallback_exit.clone()))
                .collect(),
            LifecyclePhase::Up | LifecyclePhase::Ended => Vec::new(),
        }
    }

    fn on_exited(&mut self, exit: Reason) -> Vec<LifecycleAction> {
        // The process exited with status 0 while a stop request was still in the queue. Count that
        // stop as successful.
        if let (Reason::Exited(0), Some(LifecycleRequest::Stop(why))) = (&exit, self.queue.front())
        {
            self.record_stop(why.clone(), false);
        }
        let (exit, is_orderly) = match std::mem::replace(&mut self.phase, LifecyclePhase::Ended) {
            LifecyclePhase::Killing {
                reason: Some(Reason::Killed(_)),
                ..
            } if exit != ending::KILLED_BY_SIGKILL => (exit, false),
            LifecyclePhase::Killing { reason, .. } => (reason.unwrap_or(exit), false),
            _ => (exit.clone(), matches!(exit, Reason::Exited(_))),
        };
        let ending = ProcessEnding {
            exit,
            requests: std::mem::take(&mut self.delivered),
            is_announced: false,
        };
        vec![LifecycleAction::End { ending, is_orderly }]
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod verdict_tests;
