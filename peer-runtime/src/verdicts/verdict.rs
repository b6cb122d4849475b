//! Decides how an incident affects the result of its test.
//!
//! This module has every rule that decides this, and it reads only recorded facts. An incident is
//! silent only if a rule here says that the test has asked for it. The book has the same rules as
//! tables, in `docs/src/crashes.md`.
//!
//! The facts are how the process ended, the test's requests and observations, how the peer is
//! linked, and the policy. The nemesis and an exploration use the same function, each with its own
//! `Context`.

use std::sync::Arc;

use peer_base::diag::reason::Reason;

use super::ending::{Cause, Ending};
use super::lost_error::{LostKind, Receipt};
use super::observation::Observation;
use super::warning::{Policy, Warning};
use crate::options::Crashes;

/// All facts about one incident.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Facts<'a> {
    End(End<'a>),
    /// A process printed the report of a panic, an exception or a crash.
    Printed(Printed),
    /// A descendant of a peer crashed. `crashes` is the peer's own option.
    Child {
        crashes: Option<Crashes>,
    },
    /// A peer that a node had started crashed, and that node did not notice. `crashes` is the
    /// option of that node.
    Inner {
        crashes: Option<Crashes>,
        exit: &'a Reason,
        is_late: bool,
        follows_teardown: bool,
    },
    /// An error that may not have reached the test. `crashes` is the peer's own option.
    Lost {
        kind: LostKind,
        receipt: Receipt,
        crashes: Option<Crashes>,
        /// Whether the end of the scope had failed a wait of this node at a barrier.
        follows_broken_barrier: bool,
    },
    /// Any other incident, which is a warning.
    Other(Concern),
}

/// The facts about the end of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End<'a> {
    pub(crate) ending: &'a Ending,
    pub(crate) peer: Traits,
    /// Whether the process began to exit after its scope had started to end.
    pub(crate) is_late: bool,
    /// Whether the process began to exit after a guard had ended another server, as the test
    /// returned.
    pub(crate) follows_teardown: bool,
    /// In the order of their first occurrence.
    pub(crate) observed: &'a [Observation],
}

/// What the options and the phase of a peer contribute to the verdict on its end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Traits {
    pub(crate) bond: Bond,
    /// Whether the peer is a tool, which means that it has the option `program` but not `ready`.
    /// The exit status of a tool is a result for the test to read.
    pub(crate) is_tool: bool,
    /// The peer's own option `crashes`.
    pub(crate) crashes: Option<Crashes>,
}

/// How the end of a peer reaches its scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bond {
    /// The peer was in its first boot, so its start returns an error.
    Starting,
    Unlinked,
    /// Linked, but with a value of OTP's option `peer_down` that lets the scope go on.
    Loose,
    Linked,
    /// Linked with `PeerDown::Crash`: the end of the peer takes its scope down at once.
    Fatal,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Printed {
    pub(crate) kind: Warning,
    /// Whether the test received this panic as the error of a call.
    pub(crate) is_received: bool,
    /// Whether the process died of it. That end is an incident of its own.
    pub(crate) is_fatal: bool,
    /// Whether the scope was ending, and had failed a wait of this node at a barrier.
    pub(crate) follows_broken_barrier: bool,
    /// Whether this is the first report since such a wait, even if the scope had ended long before.
    pub(crate) may_follow_broken_barrier: bool,
    /// Whether a Rust panic is what the process printed.
    pub(crate) is_rust_panic: bool,
    /// The peer's own option `crashes`.
    pub(crate) crashes: Option<Crashes>,
}

/// What was running when the incident happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Context {
    Test,
    /// A test that has skipped, or a run that has failed. Its checks may have been cut short.
    Unfinished,
    /// A nemesis that has the peer among its nodes.
    Nemesis,
    /// The check of a crash state, in an exploration.
    Recovery,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judgement {
    /// The test has requested, read or allowed the incident.
    Asked,
    Warns(Concern),
    /// The incident fails the test. If it does so only because the policy forbids a warning, this
    /// holds that warning.
    Fails(Option<Concern>),
}

/// Why an incident is a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concern {
    UnreadExit,
    UnusualStop,
    /// All peers stop at the end of a scope, so one may fail just because another one has gone.
    InFinalStop,
    /// Guards end their servers one after the other, so one may fail just because another one has
    /// gone.
    InTeardown,
    InFirstBoot,
    Unlinked,
    SeenOnlyAsError,
    /// The test read the end only after it had tried to cause another one.
    NotAsRequested,
    /// The option `crashes` or `peer_down` keeps the crash from failing the test.
    Tolerated,
    /// The panic may be about a wait that the end of an earlier test has failed. It does not fail a
    /// strict test.
    AfterBrokenBarrier,
    Other(Warning),
}

impl Concern {
    pub(crate) fn kind(self) -> Warning {
        match self {
            Self::UnreadExit => Warning::Exit,
            Self::UnusualStop | Self::InFinalStop | Self::InTeardown => Warning::Stop,
            Self::InFirstBoot
            | Self::Unlinked
            | Self::SeenOnlyAsError
            | Self::NotAsRequested
            | Self::Tolerated => Warning::Crash,
            Self::AfterBrokenBarrier => Warning::Panic,
            Self::Other(kind) => kind,
        }
    }
}

/// A test that could use a peer which it does not own, at the time of an incident.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sharer {
    /// It may be empty if the policy is the default.
    pub(crate) test: Arc<str>,
    pub(crate) policy: Policy,
}

/// The user that has decided the verdict on an incident of a shared peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DecidedBy {
    Strict(Arc<str>),
    /// This test expects the warning, but other users do not.
    Excusing(Arc<str>),
}

/// Whether the end of a process must be recorded and judged.
pub(crate) fn is_incident(ending: &Ending) -> bool {
    ending.cause() != Cause::Requested
}

/// Combines the verdicts of all `users` on one incident. Nothing shows which of them has caused it,
/// so it is silent only if the `owner` or every user expects it.
pub(crate) fn of_users(
    judge: impl Fn(Policy) -> Judgement,
    owner: Policy,
    users: &[Sharer],
) -> (Judgement, Option<DecidedBy>) {
    let verdicts: Vec<_> = users
        .iter()
        .map(|user| (judge(owner.and(user.policy)), user))
        .collect();
    let excusing = verdicts
        .iter()
        .find(|(verdict, _)| *verdict == Judgement::Asked);
    let failing = verdicts
        .iter()
        .find(|(verdict, _)| matches!(verdict, Judgement::Fails(_)));
    let worst = failing.or_else(|| {
        verdicts
            .iter()
            .find(|(verdict, _)| *verdict != Judgement::Asked)
    });
    match (worst, excusing) {
        (None, None) => (judge(owner), None),
        (None, Some(_)) => (Judgement::Asked, None),
        (
            Some((Judgement::Warns(concern) | Judgement::Fails(Some(concern)), _)),
            Some((_, user)),
        ) => (
            Judgement::Warns(*concern),
            Some(DecidedBy::Excusing(Arc::clone(&user.test))),
        ),
        (Some((verdict @ Judgement::Fails(Some(_)), user)), None) if user.policy.is_strict => {
            (*verdict, Some(DecidedBy::Strict(Arc::clone(&user.test))))
        }
        (Some((verdict, _)), _) => (*verdict, None),
    }
}

pub(crate) fn judge(facts: Facts<'_>, context: Context, policy: Policy) -> Judgement {
    let verdict = match facts {
        Facts::End(end) => {
            // A teardown is guessed from symbols and pauses, on which no strict verdict may depend.
            let end = End {
                follows_teardown: end.follows_teardown && !policy.is_strict,
                ..end
            };
            of_end(end, context, end.peer.crashes.unwrap_or(policy.crashes))
        }
        // The node may be about to read the crash, so only the end of the test decides.
        Facts::Inner { .. } if context == Context::Nemesis => Judgement::Asked,
        Facts::Inner {
            crashes,
            exit,
            is_late,
            follows_teardown,
        } => match crashes.unwrap_or(policy.crashes) {
            Crashes::Fail if is_late && !exit.is_trap() => Judgement::Warns(Concern::InFinalStop),
            Crashes::Fail
                if follows_teardown && !policy.is_strict && !exit.shows_crash_signal() =>
            {
                Judgement::Warns(Concern::InTeardown)
            }
            Crashes::Fail => FAILS,
            Crashes::Report => Judgement::Warns(Concern::Tolerated),
            Crashes::Ignore => Judgement::Asked,
        },
        Facts::Printed(printed) => {
            of_printed(printed, context, printed.crashes.unwrap_or(policy.crashes))
        }
        Facts::Child { crashes } if crashes.unwrap_or(policy.crashes) == Crashes::Ignore => {
            Judgement::Asked
        }
        Facts::Child { .. } => Judgement::Warns(Concern::Other(Warning::Child)),
        Facts::Lost {
            kind,
            receipt: Receipt::Lost,
            crashes,
            follows_broken_barrier: false,
        } => of_lost(kind, crashes.unwrap_or(policy.crashes)),
        Facts::Lost { .. } => Judgement::Asked,
        Facts::Other(concern) => Judgement::Warns(concern),
    };
    let Judgement::Warns(concern) = verdict else {
        return verdict;
    };
    match concern.kind() {
        Warning::Leak if policy.forbids_leaks => Judgement::Fails(Some(concern)),
        kind if policy.allows(kind) || context == Context::Unfinished && kind.is_about_pass() => {
            Judgement::Asked
        }
        _ if policy.is_strict && concern != Concern::AfterBrokenBarrier => {
            Judgement::Fails(Some(concern))
        }
        _ => verdict,
    }
}

const FAILS: Judgement = Judgement::Fails(None);

/// The first matching rule wins.
fn of_end(end: End<'_>, context: Context, crashes: Crashes) -> Judgement {
    let (cause, unread) = (end.ending.cause(), end.if_unread());
    match (end.reading(), unread) {
        _ if context == Context::Nemesis && cause == Cause::Crash => FAILS,
        _ if end.takes_scope_down() => FAILS,
        // A check may read an exit status and judge it itself, as for a repair tool. Nothing
        // excuses death by a signal.
        (Some(_), FAILS) if context == Context::Recovery && end.ending.exit.is_own_status() => {
            Judgement::Asked
        }
        (_, FAILS) if context == Context::Recovery => FAILS,
        (Some(Reading::Expected), _) => Judgement::Asked,
        _ if crashes == Crashes::Ignore => Judgement::Asked,
        (Some(Reading::AfterOwnAttempt), _) => Judgement::Warns(Concern::NotAsRequested),
        (_, FAILS) if cause == Cause::Crash && end.has(Observation::Error) => {
            Judgement::Warns(Concern::SeenOnlyAsError)
        }
        (_, FAILS) if crashes == Crashes::Report => Judgement::Warns(Concern::Tolerated),
        (_, FAILS) if end.peer.bond == Bond::Loose && end.peer.crashes.is_none() => {
            Judgement::Warns(Concern::Tolerated)
        }
        (None, unread) => unread,
    }
}

fn of_printed(printed: Printed, context: Context, crashes: Crashes) -> Judgement {
    match printed.kind {
        // No test expects a memory error by expecting an exit.
        Warning::Sanitizer => Judgement::Warns(Concern::Other(Warning::Sanitizer)),
        // The test itself has caused this panic, by ending without arriving at the barrier.
        _ if printed.is_rust_panic && printed.follows_broken_barrier => Judgement::Asked,
        _ if context == Context::Recovery && printed.is_rust_panic => FAILS,
        _ if printed.is_received || printed.is_fatal || crashes == Crashes::Ignore => {
            Judgement::Asked
        }
        _ if printed.is_rust_panic && printed.may_follow_broken_barrier => {
            Judgement::Warns(Concern::AfterBrokenBarrier)
        }
        kind => Judgement::Warns(Concern::Other(kind)),
    }
}

fn of_lost(kind: LostKind, crashes: Crashes) -> Judgement {
    match kind {
        LostKind::Panic | LostKind::ListedPanic | LostKind::NodeDown
            if crashes == Crashes::Ignore =>
        {
            Judgement::Asked
        }
        LostKind::Panic | LostKind::ListedPanic => Judgement::Warns(Concern::Other(Warning::Panic)),
        LostKind::Error | LostKind::NodeDown => Judgement::Warns(Concern::Other(Warning::Lost)),
    }
}

/// How the test has read the end of a process.
#[derive(Clone, Copy)]
enum Reading {
    Expected,
    /// The test had tried to end the process, so it expected the effect of that attempt, and not a
    /// crash.
    AfterOwnAttempt,
}

impl End<'_> {
    /// The verdict if the test has not read the end, and has set no policy. The first matching rule
    /// wins.
    fn if_unread(&self) -> Judgement {
        let (
            Ending {
                exit, is_announced, ..
            },
            Traits { bond, is_tool, .. },
        ) = (self.ending, self.peer);
        match self.ending.cause() {
            Cause::Requested => Judgement::Asked,
            Cause::Finished if is_tool || self.is_late || self.follows_teardown => Judgement::Asked,
            // The error of the start has told the test. A test may expect that error, but hardly a
            // crash behind it.
            _ if bond == Bond::Starting => {
                match *is_announced
                    || matches!(exit, Reason::Killed(_))
                    || exit.shows_crash_signal()
                {
                    true => Judgement::Warns(Concern::InFirstBoot),
                    false => Judgement::Asked,
                }
            }
            Cause::Finished => Judgement::Warns(Concern::UnreadExit),
            Cause::UnusualStop => Judgement::Warns(Concern::UnusualStop),
            _ if self.may_follow_final_stop() => Judgement::Warns(Concern::InFinalStop),
            _ if self.follows_teardown && !exit.shows_crash_signal() => {
                Judgement::Warns(Concern::InTeardown)
            }
            _ if self.is_result() => Judgement::Warns(Concern::UnreadExit),
            _ if bond == Bond::Unlinked => Judgement::Warns(Concern::Unlinked),
            Cause::Crash | Cause::FailedStop => FAILS,
        }
    }

    fn reading(&self) -> Option<Reading> {
        let (cause, attempt) = (
            self.ending.cause(),
            self.observed
                .iter()
                .position(|it| *it == Observation::Attempt),
        );
        // After a stop, the reason says only that the peer was stopped.
        let shows_exit = matches!(cause, Cause::Crash | Cause::Finished);
        let mut readings =
            self.observed
                .iter()
                .enumerate()
                .filter(|(_, observation)| match observation {
                    Observation::ExitStatus => true,
                    Observation::Reason | Observation::State => shows_exit,
                    Observation::Output | Observation::Error | Observation::Attempt => false,
                });
        // Code that restarts whatever is down also reads the state first, and expects no crash
        // signal.
        let is_expected = |(at, observation): (usize, &Observation)| match attempt {
            Some(_)
                if *observation == Observation::State && self.ending.exit.shows_crash_signal() =>
            {
                false
            }
            attempt => attempt.is_none_or(|attempt| at < attempt),
        };
        readings.clone().next()?;
        Some(if cause != Cause::Crash || readings.any(is_expected) {
            Reading::Expected
        } else {
            Reading::AfterOwnAttempt
        })
    }

    fn has(&self, observation: Observation) -> bool {
        self.observed.contains(&observation)
    }

    /// Whether the end may be just a consequence of the stop of other peers.
    fn may_follow_final_stop(&self) -> bool {
        let is_in_final_stop = self
            .ending
            .requests
            .stop
            .as_ref()
            .is_some_and(|stop| stop.why == Reason::ScopeEnded);
        (self.is_late || is_in_final_stop)
            && !self.ending.exit.is_trap()
            && !self.ending.is_announced
    }

    /// Whether this is the exit status of a tool whose output the test reads.
    pub(crate) fn is_result(&self) -> bool {
        let Ending {
            exit, is_announced, ..
        } = self.ending;
        self.peer.is_tool && self.has(Observation::Output) && exit.is_own_status() && !is_announced
    }

    pub(crate) fn takes_scope_down(&self) -> bool {
        let is_unasked = matches!(self.ending.cause(), Cause::Crash | Cause::Finished);
        self.peer.bond == Bond::Fatal && is_unasked && !self.may_follow_final_stop()
    }
}

#[cfg(test)]
mod tests;
