//! How a process ended, and whether a request of the test explains that end.

use std::time::Duration;

use peer_base::diag::reason::Reason;

use crate::options::Signal;

/// The exit reason of a process that SIGKILL killed.
pub(crate) const KILLED_BY_SIGKILL: Reason = Reason::Killed(9);

/// The exit reasons that count as success after any stop request. Death by SIGTERM is included,
/// because the request may have been sent as SIGTERM.
const GRACEFUL_EXITS: [Reason; 3] = [
    Reason::Exited(0),
    Reason::Killed(15),
    Reason::Exited(128 + 15),
];

/// How a process exited, and which requests (signal, kill or stop) it had received before it
/// exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessEnding {
    /// The exit status, or the failure that made the origin give up on the process.
    pub exit: Reason,
    pub(crate) requests: DeliveredRequests,
    /// Whether the process had announced this end before any request to end it, for example with an
    /// uncaught exception.
    pub(crate) is_announced: bool,
}

/// The requests that reached a process before it began to exit. Later requests are not recorded, so
/// they cannot excuse a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeliveredRequests {
    /// The signals that the test sent, each once.
    pub(crate) signals: Vec<Signal>,
    /// Whether the test killed the process, or cut its power.
    pub(crate) kill: bool,
    pub(crate) stop: Option<StopRequest>,
    /// Whether a fault allowed the process to end in any way but by a crash signal.
    pub(crate) is_exit_allowed: bool,
}

/// A request to stop a peer, made by the test or because the scope ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StopRequest {
    /// `Reason::Stopped` or `Reason::ScopeEnded`.
    pub(crate) reason: Reason,
    /// Whether the process must end successfully and in time.
    pub(crate) must_succeed: bool,
    /// The exits of a healthy process after this request, besides status 0 and SIGTERM.
    pub(crate) usual_exits: Vec<Reason>,
    /// Whether the node announced that it is calling `exit` in response to the request.
    pub(crate) has_halted: bool,
    /// The time limit that the process exceeded, if it was killed for not stopping in time.
    pub(crate) exceeded_limit: Option<Duration>,
}

/// The cause of a process exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitCause {
    Requested,
    /// The process exited with status 0 without being asked to.
    Finished,
    Crash,
    /// The process was asked to stop, and failed while stopping.
    FailedStop,
    /// The process was asked to stop, and ended in a way that may be a failure or just its habit.
    UnusualStop,
}

impl ProcessEnding {
    pub(crate) fn cause(&self) -> ExitCause {
        match (&self.requests.stop, &self.exit) {
            // The origin itself stopped the process, because the command that checks its readiness
            // could not run.
            (_, Reason::Stopped) => ExitCause::Requested,
            (_, exit) if self.requests.is_exit_allowed && !exit.shows_crash_signal() => {
                ExitCause::Requested
            }
            _ if self.overtook_requests() => ExitCause::Crash,
            _ if self.is_by_kill() || self.is_by_signal() => ExitCause::Requested,
            (None, Reason::Exited(0)) => ExitCause::Finished,
            (None, _) | (Some(_), Reason::HostLost(_)) => ExitCause::Crash,
            // `exit` runs the destructors of C libraries while other threads still use those
            // libraries. So a crash signal after the node has begun to halt may not be the node's
            // fault.
            (Some(stop), exit) if exit.shows_crash_signal() && !stop.has_halted => {
                ExitCause::FailedStop
            }
            (Some(_), exit) if GRACEFUL_EXITS.contains(exit) => ExitCause::Requested,
            (Some(stop), _) if stop.must_succeed => ExitCause::FailedStop,
            (Some(stop), exit) if stop.usual_exits.contains(exit) => ExitCause::Requested,
            (Some(_), _) => ExitCause::UnusualStop,
        }
    }

    /// The reason to report in the peer's `Down` state.
    pub(crate) fn reason(&self) -> &Reason {
        match &self.requests.stop {
            Some(stop) if !self.is_by_kill() && self.cause() != ExitCause::Crash => &stop.reason,
            _ => &self.exit,
        }
    }

    /// Forgets a stop of the test that never reached the process, if the process has crashed
    /// meanwhile. SIGKILL may have come from the stop itself.
    pub(crate) fn withdraw_stop(&mut self) {
        let may_be_crash = matches!(self.exit, Reason::Exited(_) | Reason::Killed(_))
            && self.exit != KILLED_BY_SIGKILL;
        let Some(stop) = self
            .requests
            .stop
            .take_if(|stop| may_be_crash && stop.reason == Reason::Stopped)
        else {
            return;
        };
        if self.cause() != ExitCause::Crash {
            self.requests.stop = Some(stop);
        }
    }

    pub(crate) fn is_by_kill(&self) -> bool {
        self.requests.kill && self.exit == KILLED_BY_SIGKILL
    }

    fn overtook_requests(&self) -> bool {
        self.is_announced && self.exit != Reason::Exited(0)
    }

    fn is_by_signal(&self) -> bool {
        self.requests.signals.iter().any(|signal| match self.exit {
            // The process handled a termination signal, and exited by itself.
            Reason::Exited(0) | Reason::ConnectionClosed => {
                matches!(signal, Signal::Int | Signal::Quit | Signal::Term)
            }
            _ => exits_for_signal(*signal).contains(&self.exit),
        })
    }
}

/// The exits that show a death by `signal`. A shell reports it as exit status 128 plus the signal's
/// number.
pub(crate) fn exits_for_signal(signal: Signal) -> [Reason; 2] {
    let number = signal.number();
    [Reason::Killed(number), Reason::Exited(128 + number)]
}
