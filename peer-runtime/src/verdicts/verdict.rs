//! Decides how an incident affects the result of its test.
//!
//! This module has every rule that decides this, and it reads only recorded facts. An incident is
//! silent only if a rule here says that the test has asked for it. The book has the same rules as
//! tables, in `docs/src/crashes.md`.
//!
//! The facts are how the process ended, the test's requests and observations, how the peer is
//! linked, and the policy. The nemesis and an exploration use the same function, each with its own
//! `VerdictContext`.

use std::sync::Arc;

use peer_base::diag::reason::Reason;

use super::ending::{ExitCause, ProcessEnding};
use super::lost_error::{ErrorReceipt, LostErrorKind};
use super::observation::Observation;
use super::warning::{IncidentPolicy, Warning};
use crate::options::Crashes;

/// All facts about one incident.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IncidentFacts<'a> {
    Exit(ExitFacts<'a>),
    /// A process printed the report of a panic, an exception or a crash.
    Printed(PrintedCrashFacts),
    /// A descendant of a peer crashed. `crashes` is the peer's own option.
    ChildCrash {
        crashes: Option<Crashes>,
    },
    /// A peer that a node had started crashed, and that node did not notice. `crashes` is the
    /// option of that node.
    NestedCrash {
        crashes: Option<Crashes>,
        exit: &'a Reason,
        is_late: bool,
        follows_teardown: bool,
    },
    /// An error that may not have reached the test. `crashes` is the peer's own option.
    Lost {
        kind: LostErrorKind,
        receipt: ErrorReceipt,
        crashes: Option<Crashes>,
        /// Whether the end of the scope had failed a wait of this node at a barrier.
        follows_broken_barrier: bool,
    },
    /// Any other incident, which is a warning.
    Other(WarningReason),
}

/// The facts about the end of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExitFacts<'a> {
    pub(crate) ending: &'a ProcessEnding,
    pub(crate) peer: PeerVerdictOptions,
    /// Whether the process began to exit after its scope had started to end.
    pub(crate) follows_scope_end: bool,
    /// Whether the process began to exit after a guard had ended another server, as the test
    /// returned.
    pub(crate) follows_teardown: bool,
    /// In the order of their first occurrence.
    pub(crate) observed: &'a [Observation],
}

/// What the options and the phase of a peer contribute to the verdict on its end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerVerdictOptions {
    pub(crate) linkage: ScopeLinkage,
    /// Whether the peer is a tool, which means that it has the option `program` but not `ready`.
    /// The exit status of a tool is a result for the test to read.
    pub(crate) is_tool: bool,
    /// The peer's own option `crashes`.
    pub(crate) crashes: Option<Crashes>,
}

/// How the end of a peer reaches its scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScopeLinkage {
    /// The peer was in its first boot, so its start returns an error.
    Starting,
    Unlinked,
    /// Linked, but with a value of OTP's option `peer_down` that lets the scope go on.
    Tolerant,
    Linked,
    /// Linked with `PeerDown::Crash`: the end of the peer takes its scope down at once.
    Fatal,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PrintedCrashFacts {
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
pub enum VerdictContext {
    Test,
    /// A test that has skipped, or a run that has failed. Its checks may have been cut short.
    Unfinished,
    /// A nemesis that has the peer among its nodes.
    Nemesis,
    /// The check of a crash state, in an exploration.
    Recovery,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IncidentJudgement {
    /// The test has requested, read or allowed the incident.
    Expected,
    Warns(WarningReason),
    /// The incident fails the test. If it does so only because the policy forbids a warning, this
    /// holds that warning.
    Fails(Option<WarningReason>),
}

/// Why an incident is a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningReason {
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

impl WarningReason {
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
pub(crate) struct SharingTest {
    /// It may be empty if the policy is the default.
    pub(crate) test: Arc<str>,
    pub(crate) policy: IncidentPolicy,
}

/// The user that has decided the verdict on an incident of a shared peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DecidingTest {
    Strict(Arc<str>),
    /// This test expects the warning, but other users do not.
    Excusing(Arc<str>),
}

/// Whether the end of a process must be recorded and judged.
pub(crate) fn is_incident(ending: &ProcessEnding) -> bool {
    ending.cause() != ExitCause::Requested
}

/// Combines the verdicts of all `users` on one incident. Nothing shows which of them has caused it,
/// so it is silent only if the `owner` or every user expects it.
pub(crate) fn judge_for_sharing_tests(
    judge: impl Fn(IncidentPolicy) -> IncidentJudgement,
    owner: IncidentPolicy,
    users: &[SharingTest],
) -> (IncidentJudgement, Option<DecidingTest>) {
    let verdicts: Vec<_> = users
        .iter()
        .map(|user| (judge(owner.merge(user.policy)), user))
        .collect();
    let excusing = verdicts
        .iter()
        .find(|(verdict, _)| *verdict == IncidentJudgement::Expected);
    let failing = verdicts
        .iter()
        .find(|(verdict, _)| matches!(verdict, IncidentJudgement::Fails(_)));
    let worst = failing.or_else(|| {
        verdicts
            .iter()
            .find(|(verdict, _)| *verdict != IncidentJudgement::Expected)
    });
    match (worst, excusing) {
        (None, None) => (judge(owner), None),
        (None, Some(_)) => (IncidentJudgement::Expected, None),
        (
            Some((IncidentJudgement::Warns(concern) | IncidentJudgement::Fails(Some(concern)), _)),
            Some((_, user)),
        ) => (
            IncidentJudgement::Warns(*concern),
            Some(DecidingTest::Excusing(Arc::clone(&user.test))),
        ),
        (Some((verdict @ IncidentJudgement::Fails(Some(_)), user)), None)
            if user.policy.is_strict =>
        {
            (*verdict, Some(DecidingTest::Strict(Arc::clone(&user.test))))
        }
        (Some((verdict, _)), _) => (*verdict, None),
    }
}

pub(crate) fn judge(
    facts: IncidentFacts<'_>,
    context: VerdictContext,
    policy: IncidentPolicy,
) -> IncidentJudgement {
    let verdict = match facts {
        IncidentFacts::Exit(end) => {
            // A teardown is guessed from symbols and pauses, on which no strict verdict may depend.
            let end = ExitFacts {
                follows_teardown: end.follows_teardown && !policy.is_strict,
                ..end
            };
            judge_exit(end, context, end.peer.crashes.unwrap_or(policy.crashes))
        }
        // The node may be about to read the crash, so only the end of the test decides.
        IncidentFacts::NestedCrash { .. } if context == VerdictContext::Nemesis => {
            IncidentJudgement::Expected
        }
        IncidentFacts::NestedCrash {
            crashes,
            exit,
            is_late,
            follows_teardown,
        } => match crashes.unwrap_or(policy.crashes) {
            Crashes::Fail if is_late && !exit.is_trap() => {
                IncidentJudgement::Warns(WarningReason::InFinalStop)
            }
            Crashes::Fail
                if follows_teardown && !policy.is_strict && !exit.shows_crash_signal() =>
            {
                IncidentJudgement::Warns(WarningReason::InTeardown)
            }
            Crashes::Fail => FAILS,
            Crashes::Report => IncidentJudgement::Warns(WarningReason::Tolerated),
            Crashes::Ignore => IncidentJudgement::Expected,
        },
        IncidentFacts::Printed(printed) => {
            judge_printed_crash(printed, context, printed.crashes.unwrap_or(policy.crashes))
        }
        IncidentFacts::ChildCrash { crashes }
            if crashes.unwrap_or(policy.crashes) == Crashes::Ignore =>
        {
            IncidentJudgement::Expected
        }
        IncidentFacts::ChildCrash { .. } => {
            IncidentJudgement::Warns(WarningReason::Other(Warning::Child))
        }
        IncidentFacts::Lost {
            kind,
            receipt: ErrorReceipt::Lost,
            crashes,
            follows_broken_barrier: false,
        } => judge_lost_error(kind, crashes.unwrap_or(policy.crashes)),
        IncidentFacts::Lost { .. } => IncidentJudgement::Expected,
        IncidentFacts::Other(concern) => IncidentJudgement::Warns(concern),
    };
    let IncidentJudgement::Warns(concern) = verdict else {
        return verdict;
    };
    match concern.kind() {
        Warning::Leak if policy.forbids_leaks => IncidentJudgement::Fails(Some(concern)),
        kind if policy.allows(kind)
            || context == VerdictContext::Unfinished && kind.is_about_pass() =>
        {
            IncidentJudgement::Expected
        }
        _ if policy.is_strict && concern != WarningReason::AfterBrokenBarrier => {
            IncidentJudgement::Fails(Some(concern))
        }
        _ => verdict,
    }
}

const FAILS: IncidentJudgement = IncidentJudgement::Fails(None);

/// The first matching rule wins.
fn judge_exit(end: ExitFacts<'_>, context: VerdictContext, crashes: Crashes) -> IncidentJudgement {
    let (cause, unread) = (end.ending.cause(), end.verdict_if_unread());
    match (end.reading(), unread) {
        _ if context == VerdictContext::Nemesis && cause == ExitCause::Crash => FAILS,
        _ if end.takes_scope_down() => FAILS,
        // A check may read an exit status and judge it itself, as for a repair tool. Nothing
        // excuses death by a signal.
        (Some(_), FAILS)
            if context == VerdictContext::Recovery && end.ending.exit.is_own_status() =>
        {
            IncidentJudgement::Expected
        }
        (_, FAILS) if context == VerdictContext::Recovery => FAILS,
        (Some(ExitReading::Expected), _) => IncidentJudgement::Expected,
        _ if crashes == Crashes::Ignore => IncidentJudgement::Expected,
        (Some(ExitReading::AfterOwnAttempt), _) => {
            IncidentJudgement::Warns(WarningReason::NotAsRequested)
        }
        (_, FAILS) if cause == ExitCause::Crash && end.has_observed(Observation::Error) => {
            IncidentJudgement::Warns(WarningReason::SeenOnlyAsError)
        }
        (_, FAILS) if crashes == Crashes::Report => {
            IncidentJudgement::Warns(WarningReason::Tolerated)
        }
        (_, FAILS) if end.peer.linkage == ScopeLinkage::Tolerant && end.peer.crashes.is_none() => {
            IncidentJudgement::Warns(WarningReason::Tolerated)
        }
        (None, unread) => unread,
    }
}

fn judge_printed_crash(
    printed: PrintedCrashFacts,
    context: VerdictContext,
    crashes: Crashes,
) -> IncidentJudgement {
    match printed.kind {
        // No test expects a memory error by expecting an exit.
        Warning::Sanitizer => IncidentJudgement::Warns(WarningReason::Other(Warning::Sanitizer)),
        // The test itself has caused this panic, by ending without arriving at the barrier.
        _ if printed.is_rust_panic && printed.follows_broken_barrier => IncidentJudgement::Expected,
        _ if context == VerdictContext::Recovery && printed.is_rust_panic => FAILS,
        _ if printed.is_received || printed.is_fatal || crashes == Crashes::Ignore => {
            IncidentJudgement::Expected
        }
        _ if printed.is_rust_panic && printed.may_follow_broken_barrier => {
            IncidentJudgement::Warns(WarningReason::AfterBrokenBarrier)
        }
        kind => IncidentJudgement::Warns(WarningReason::Other(kind)),
    }
}

fn judge_lost_error(kind: LostErrorKind, crashes: Crashes) -> IncidentJudgement {
    match kind {
        LostErrorKind::Panic | LostErrorKind::ListedPanic | LostErrorKind::NodeDown
            if crashes == Crashes::Ignore =>
        {
            IncidentJudgement::Expected
        }
        LostErrorKind::Panic | LostErrorKind::ListedPanic => {
            IncidentJudgement::Warns(WarningReason::Other(Warning::Panic))
        }
        LostErrorKind::Error | LostErrorKind::NodeDown => {
            IncidentJudgement::Warns(WarningReason::Other(Warning::Lost))
        }
    }
}

/// How the test has read the end of a process.
#[derive(Clone, Copy)]
enum ExitReading {
    Expected,
    /// The test had tried to end the process, so it expected the effect of that attempt, and not a
    /// crash.
    AfterOwnAttempt,
}

impl ExitFacts<'_> {
    /// The verdict if the test has not read the end, and has set no policy. The first matching rule
    /// wins.
    fn verdict_if_unread(&self) -> IncidentJudgement {
        let (
            ProcessEnding {
                exit, is_announced, ..
            },
            PeerVerdictOptions {
                linkage: bond,
                is_tool,
                ..
            },
        ) = (self.ending, self.peer);
        match self.ending.cause() {
            ExitCause::Requested => IncidentJudgement::Expected,
            ExitCause::Finished if is_tool || self.follows_scope_end || self.follows_teardown => {
                IncidentJudgement::Expected
            }
            // The error of the start has told the test. A test may expect that error, but hardly a
            // crash behind it.
            _ if bond == ScopeLinkage::Starting => {
                match *is_announced
                    || matches!(exit, Reason::Killed(_))
                    || exit.shows_crash_signal()
                {
                    true => IncidentJudgement::Warns(WarningReason::InFirstBoot),
                    false => IncidentJudgement::Expected,
                }
            }
            ExitCause::Finished => IncidentJudgement::Warns(WarningReason::UnreadExit),
            ExitCause::UnusualStop => IncidentJudgement::Warns(WarningReason::UnusualStop),
            _ if self.may_follow_final_stop() => {
                IncidentJudgement::Warns(WarningReason::InFinalStop)
            }
            _ if self.follows_teardown && !exit.shows_crash_signal() => {
                IncidentJudgement::Warns(WarningReason::InTeardown)
            }
            _ if self.is_tool_result() => IncidentJudgement::Warns(WarningReason::UnreadExit),
            _ if bond == ScopeLinkage::Unlinked => {
                IncidentJudgement::Warns(WarningReason::Unlinked)
            }
            ExitCause::Crash | ExitCause::FailedStop => FAILS,
        }
    }

    fn reading(&self) -> Option<ExitReading> {
        let (cause, attempt) = (
            self.ending.cause(),
            self.observed
                .iter()
                .position(|it| *it == Observation::EndAttempt),
        );
        // After a stop, the reason says only that the peer was stopped.
        let shows_exit = matches!(cause, ExitCause::Crash | ExitCause::Finished);
        let mut readings =
            self.observed
                .iter()
                .enumerate()
                .filter(|(_, observation)| match observation {
                    Observation::ExitStatus => true,
                    Observation::Reason | Observation::State => shows_exit,
                    Observation::Output | Observation::Error | Observation::EndAttempt => false,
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
        Some(if cause != ExitCause::Crash || readings.any(is_expected) {
            ExitReading::Expected
        } else {
            ExitReading::AfterOwnAttempt
        })
    }

    fn has_observed(&self, observation: Observation) -> bool {
        self.observed.contains(&observation)
    }

    /// Whether the end may be just a consequence of the stop of other peers.
    fn may_follow_final_stop(&self) -> bool {
        let is_in_final_stop = self
            .ending
            .requests
            .stop
            .as_ref()
            .is_some_and(|stop| stop.reason == Reason::ScopeEnded);
        (self.follows_scope_end || is_in_final_stop)
            && !self.ending.exit.is_trap()
            && !self.ending.is_announced
    }

    /// Whether this is the exit status of a tool whose output the test reads.
    pub(crate) fn is_tool_result(&self) -> bool {
        let ProcessEnding {
            exit, is_announced, ..
        } = self.ending;
        self.peer.is_tool
            && self.has_observed(Observation::Output)
            && exit.is_own_status()
            && !is_announced
    }

    pub(crate) fn takes_scope_down(&self) -> bool {
        let is_unasked = matches!(self.ending.cause(), ExitCause::Crash | ExitCause::Finished);
        self.peer.linkage == ScopeLinkage::Fatal && is_unasked && !self.may_follow_final_stop()
    }
}

#[cfg(test)]
mod tests;
