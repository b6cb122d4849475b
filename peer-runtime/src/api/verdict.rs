//! Decides what the end of a peer means for its test.
//!
//! [`judge`] is the only place that decides this, and it reads only recorded facts. The book has the same rules as a
//! table, in `docs/src/crashes.md`.

use std::time::Duration;

use crate::api::options::{Crashes, Signal};
use crate::diag::reason::Reason;

/// The end of a process by SIGKILL.
pub(crate) const KILLED: Reason = Reason::Killed(9);

/// How a process may end after a request to stop gracefully, which may be SIGTERM.
const GRACEFUL: [Reason; 3] = [Reason::Exited(0), Reason::Killed(15), Reason::Exited(128 + 15)];

/// How a process ended, and what had been requested of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ending {
    /// The exit status, or the failure for which the origin gave the process up.
    pub(crate) exit: Reason,
    pub(crate) requests: Requests,
}

/// The requests that reached a process before it began to end. A later request is not recorded, so it excuses nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Requests {
    /// The signals that the test sent, each once.
    pub(crate) signals: Vec<Signal>,
    /// Whether the test killed the process, or cut its power.
    pub(crate) kill: bool,
    pub(crate) stop: Option<StopRequest>,
}

/// A stop by the test, or by the end of the scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StopRequest {
    /// `Reason::Stopped` or `Reason::ScopeEnded`.
    pub(crate) why: Reason,
    /// Whether the process must end successfully and in time.
    pub(crate) must_succeed: bool,
    /// Whether the node announced that it follows the request by calling `exit`.
    pub(crate) has_halted: bool,
    /// The time that the process had, if it was killed afterwards.
    pub(crate) exceeded: Option<Duration>,
}

/// What ended a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Requested,
    /// It exited with status 0, without a request.
    Finished,
    Crash,
    /// It was asked to stop, and failed while it did so.
    FailedStop,
}

impl Ending {
    pub(crate) fn cause(&self) -> Cause {
        match (&self.requests.stop, &self.exit) {
            _ if self.is_by_kill() || self.is_by_signal() => Cause::Requested,
            // The origin has stopped a program whose readiness probe cannot run.
            (_, Reason::Stopped) => Cause::Requested,
            (None, Reason::Exited(0)) => Cause::Finished,
            (None, _) | (Some(_), Reason::HostLost(_)) => Cause::Crash,
            // A halt runs the destructors of C libraries beside the threads that use them, which is no fault of the server.
            (Some(stop), exit) if exit.is_trap() && !stop.has_halted => Cause::FailedStop,
            (Some(stop), exit) if stop.must_succeed && !GRACEFUL.contains(exit) => Cause::FailedStop,
            (Some(_), _) => Cause::Requested,
        }
    }

    /// The reason that the state of the peer shows.
    pub(crate) fn reason(&self) -> &Reason {
        match &self.requests.stop {
            Some(stop) if !self.is_by_kill() && !matches!(self.exit, Reason::HostLost(_)) => &stop.why,
            _ => &self.exit,
        }
    }

    pub(crate) fn is_by_kill(&self) -> bool {
        self.requests.kill && self.exit == KILLED
    }

    fn is_by_signal(&self) -> bool {
        self.requests.signals.iter().any(|signal| {
            let number = signal.native().as_raw();
            match self.exit {
                Reason::Killed(by) => by == number,
                // The process caught a signal that asks it to end.
                Reason::Exited(0) | Reason::ConnectionClosed => {
                    matches!(signal, Signal::Int | Signal::Quit | Signal::Term)
                }
                // A shell reports a signal in this way.
                Reason::Exited(status) => status == 128 + number,
                _ => false,
            }
        })
    }
}

/// Something that the test's own code received from a peer. Stopping, killing, signalling, pausing, restarting and
/// writing to a peer are not in this list, whatever they return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Observation {
    /// `gone()` or `state()` returned why the peer is down.
    Reason,
    /// `exit_status()` was called after the end.
    ExitStatus,
    /// The test read the output of the peer, or ended its input.
    Output,
    /// A call, a wait for a line or a barrier failed because the peer is down.
    Error,
}

/// Everything that decides the verdict on the end of one process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts<'a> {
    pub(crate) ending: &'a Ending,
    /// Whether the peer is a program without `ready`, whose exit status is a result.
    pub(crate) is_tool: bool,
    /// Whether the process began to end when its scope was ending already.
    pub(crate) is_late: bool,
    pub(crate) observed: &'a [Observation],
    pub(crate) policy: Crashes,
}

/// What the end of a peer means for a test that otherwise passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    NoCrash,
    /// The test has read the crash from the peer.
    Expected,
    /// Only a failed call or wait excuses the crash. The test passes, and prints a line.
    Excused,
    /// The policy lets the test pass without a line.
    Ignored,
    /// The policy lets the test pass with a line.
    Reported,
    Fails,
}

/// Applies the first rule that fits.
pub(crate) fn judge(facts: Facts<'_>) -> Verdict {
    let Facts { ending, is_tool, is_late, observed, policy } = facts;
    let (cause, has) = (ending.cause(), |observation| observed.contains(&observation));
    match cause {
        Cause::Requested | Cause::Finished => Verdict::NoCrash,
        // At the end of a scope all peers stop at once, so one may fail because another one has gone.
        _ if is_late && !ending.exit.is_trap() => Verdict::NoCrash,
        _ if is_tool && has(Observation::Output) && matches!(ending.exit, Reason::Exited(_)) => Verdict::NoCrash,
        _ if has(Observation::ExitStatus) => Verdict::Expected,
        // After a failed stop, the reason says only that the peer was stopped.
        Cause::Crash if has(Observation::Reason) => Verdict::Expected,
        _ if policy == Crashes::Ignore => Verdict::Ignored,
        Cause::Crash if has(Observation::Error) => Verdict::Excused,
        _ if policy == Crashes::Report => Verdict::Reported,
        Cause::Crash | Cause::FailedStop => Verdict::Fails,
    }
}

#[cfg(test)]
mod tests;
