//! Decides how an incident affects the result of its test.
//!
//! This module has every rule that decides this, and it reads only recorded facts. An incident is
//! silent only if a rule here says that the test has asked for it. The book has the same rules as
//! tables, in `docs/src/crashes.md`.
//!
//! The facts are how the process ended, the test's requests and observations, how the peer is
//! linked, and the policy. The nemesis and an exploration use the same function, each with its own
//! `VerdictContext`.
//!
//! `judge` works in two steps. The rules for the kind of incident say whether it is expected,
//! warns or fails. For a warning, the policy then decides whether it is allowed or forbidden.
//!
//! A test has *read* an exit if it has received its status or its reason. An exit is *announced* if
//! the process showed its failure, such as a panic, before any request to end it. A *trap* is a
//! processor fault such as SIGSEGV; the *crash signals* also include SIGABRT. The *final stop* is
//! the stop of all peers at the end of their scope. The *users* of a shared peer are the tests that
//! could use it at the time of an incident.

use std::sync::Arc;

use peer_base::diag::reason::Reason;

use super::ending::{ExitCause, ProcessEnding};
use super::lost_error::{ErrorReceipt, LostErrorKind};
use super::observation::Observation;
use super::warning::{IncidentPolicy, Warning};
use crate::options::Crashes;

/// A failure that no test can allow.
const FAILS: IncidentJudgement = IncidentJudgement::Fails(None);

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
    /// A peer that a node had started crashed, and that node did not notice.
    NestedCrash(NestedCrashFacts<'a>),
    /// A node has a warning about a peer that it had started. `crashes` is the node's own option.
    NestedWarning {
        kind: Warning,
        crashes: Option<Crashes>,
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
    /// What the test has observed of the process, in the order of the first occurrences.
    pub(crate) observed: &'a [Observation],
}

/// The facts about the crash of a peer that a node had started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NestedCrashFacts<'a> {
    /// The option `crashes` of that node.
    pub(crate) crashes: Option<Crashes>,
    pub(crate) exit: &'a Reason,
    /// As in [`ExitFacts`].
    pub(crate) follows_scope_end: bool,
    /// As in [`ExitFacts`].
    pub(crate) follows_teardown: bool,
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

impl IncidentJudgement {
    /// Whether the incident fails the test as a crash, and not as a forbidden warning.
    pub fn fails_as_crash(self) -> bool {
        self == FAILS
    }

    /// Returns the reason for a warning, even if the policy has turned it into a failure.
    pub(super) fn warning_reason(self) -> Option<WarningReason> {
        match self {
            Self::Warns(reason) => Some(reason),
            Self::Fails(reason) => reason,
            Self::Expected => None,
        }
    }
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
    /// A fact that a test which is right can have, too. It fails no strict test.
    Note(Warning),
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
            Self::Note(kind) | Self::Other(kind) => kind,
        }
    }

    fn fails_strict_test(self) -> bool {
        !matches!(self, Self::AfterBrokenBarrier | Self::Note(_))
    }
}

/// A test that could use a peer which it does not own, at the time of an incident.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharingTest {
    /// The name of the test. It may be empty if the policy is the default.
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
/// so it is silent only if the owner or every user expects it. `judge` gives the verdict under one
/// policy. Also returns the user that the report should name, if any.
pub(crate) fn judge_for_sharing_tests(
    judge: impl Fn(IncidentPolicy) -> IncidentJudgement,
    owner_policy: IncidentPolicy,
    users: &[SharingTest],
) -> (IncidentJudgement, Option<DecidingTest>) {
    if users.is_empty() {
        return (judge(owner_policy), None);
    }

    let mut first_excusing = None;
    let mut first_warning = None;
    let mut first_failure = None;
    for user in users {
        let verdict = judge(owner_policy.merge(user.policy));
        match verdict {
            IncidentJudgement::Expected => {
                first_excusing.get_or_insert(user);
            }
            IncidentJudgement::Warns(_) => {
                first_warning.get_or_insert((verdict, user));
            }
            IncidentJudgement::Fails(_) => {
                first_failure.get_or_insert((verdict, user));
            }
        }
    }
    let Some((worst, worst_user)) = first_failure.or(first_warning) else {
        return (IncidentJudgement::Expected, None);
    };

    // A warning that one user expects is still shown, but it does not fail a strict user.
    if let Some(user) = first_excusing
        && let Some(reason) = worst.warning_reason()
    {
        let decided_by = DecidingTest::Excusing(Arc::clone(&user.test));
        return (IncidentJudgement::Warns(reason), Some(decided_by));
    }

    let is_forbidden_warning = matches!(worst, IncidentJudgement::Fails(Some(_)));
    if is_forbidden_warning && worst_user.policy.is_strict {
        let decided_by = DecidingTest::Strict(Arc::clone(&worst_user.test));
        return (worst, Some(decided_by));
    }

    (worst, None)
}

/// Decides whether an incident is expected, is a warning, or fails the test. A peer's own option
/// `crashes` overrides that of `policy`.
pub(crate) fn judge(
    facts: IncidentFacts<'_>,
    context: VerdictContext,
    policy: IncidentPolicy,
) -> IncidentJudgement {
    let verdict = match facts {
        IncidentFacts::Exit(mut exit) => {
            // `follows_teardown` makes the verdict milder, but it is guessed from timing and often
            // from a stack's symbols, on which no strict verdict may depend.
            if policy.is_strict {
                exit.follows_teardown = false;
            }
            judge_exit(exit, context, exit.peer.crashes.unwrap_or(policy.crashes))
        }
        IncidentFacts::NestedCrash(crash) => judge_nested_crash(crash, context, policy),
        IncidentFacts::NestedWarning { kind, crashes } => {
            judge_nested_warning(kind, crashes.unwrap_or(policy.crashes))
        }
        IncidentFacts::Printed(printed) => {
            judge_printed_crash(printed, context, printed.crashes.unwrap_or(policy.crashes))
        }
        IncidentFacts::ChildCrash { crashes } => {
            judge_child_crash(crashes.unwrap_or(policy.crashes))
        }
        IncidentFacts::Lost {
            kind,
            receipt: ErrorReceipt::Lost,
            crashes,
            follows_broken_barrier: false,
        } => judge_lost_error(kind, crashes.unwrap_or(policy.crashes)),
        // Either the test may have received the error after all, or it caused the error itself, by
        // ending without arriving at a barrier at which the node waited.
        IncidentFacts::Lost { .. } => IncidentJudgement::Expected,
        IncidentFacts::Other(reason) => IncidentJudgement::Warns(reason),
    };

    match verdict {
        IncidentJudgement::Warns(reason) => judge_warning(reason, context, policy),
        IncidentJudgement::Expected | IncidentJudgement::Fails(_) => verdict,
    }
}

/// Judges a warning that no scope has recorded, such as one about all rounds of a campaign.
pub fn judge_warning_of_test(kind: Warning, policy: IncidentPolicy) -> IncidentJudgement {
    judge_warning(WarningReason::Other(kind), VerdictContext::Test, policy)
}

/// Decides whether a warning is silent, is printed, or fails the test.
fn judge_warning(
    reason: WarningReason,
    context: VerdictContext,
    policy: IncidentPolicy,
) -> IncidentJudgement {
    let kind = reason.kind();
    if kind == Warning::Leak && policy.forbids_leaks {
        return IncidentJudgement::Fails(Some(reason));
    }

    let is_irrelevant = context == VerdictContext::Unfinished && kind.is_about_pass();
    if policy.allows(kind) || is_irrelevant {
        IncidentJudgement::Expected
    } else if policy.is_strict && reason.fails_strict_test() {
        IncidentJudgement::Fails(Some(reason))
    } else {
        IncidentJudgement::Warns(reason)
    }
}

/// Judges the end of a process. The first matching rule wins.
fn judge_exit(
    facts: ExitFacts<'_>,
    context: VerdictContext,
    crashes: Crashes,
) -> IncidentJudgement {
    let is_crash = facts.ending.cause() == ExitCause::Crash;
    let is_crash_under_nemesis = context == VerdictContext::Nemesis && is_crash;
    // These fail even if the test has read the exit, or has set the option `crashes`.
    if is_crash_under_nemesis || facts.takes_scope_down() {
        return FAILS;
    }

    let reading = facts.reading();
    let verdict_if_unread = facts.verdict_if_unread();
    if context == VerdictContext::Recovery && verdict_if_unread == FAILS {
        // A check may read an exit status and judge it itself, as for a repair tool. Nothing
        // excuses death by a signal.
        if reading.is_some() && facts.ending.exit.is_own_status() {
            return IncidentJudgement::Expected;
        }
        return FAILS;
    }

    if crashes == Crashes::Ignore {
        return IncidentJudgement::Expected;
    }
    match reading {
        Some(ExitReading::Expected) => IncidentJudgement::Expected,
        Some(ExitReading::AfterEndAttempt) => {
            IncidentJudgement::Warns(WarningReason::NotAsRequested)
        }
        None if verdict_if_unread == FAILS => judge_unread_failure(facts, crashes),
        None => verdict_if_unread,
    }
}

/// Judges a crash or a failed stop that the test has not read, and that fails it by default.
fn judge_unread_failure(facts: ExitFacts<'_>, crashes: Crashes) -> IncidentJudgement {
    if facts.ending.cause() == ExitCause::Crash && facts.has_observed(Observation::Error) {
        return IncidentJudgement::Warns(WarningReason::SeenOnlyAsError);
    }

    // The peer's own option `crashes` takes precedence over its option `peer_down`.
    let is_tolerant = facts.peer.linkage == ScopeLinkage::Tolerant && facts.peer.crashes.is_none();
    if crashes == Crashes::Report || is_tolerant {
        IncidentJudgement::Warns(WarningReason::Tolerated)
    } else {
        FAILS
    }
}

/// Judges the crash of a peer that a node has started.
fn judge_nested_crash(
    crash: NestedCrashFacts<'_>,
    context: VerdictContext,
    policy: IncidentPolicy,
) -> IncidentJudgement {
    // The node may be about to read the crash, so only the end of the test decides.
    if context == VerdictContext::Nemesis {
        return IncidentJudgement::Expected;
    }

    // The end of the test may itself have caused the exit, but it does not excuse a processor trap
    // such as SIGSEGV. `follows_teardown` comes from a heuristic, so strict mode ignores it.
    let may_follow_stop = crash.follows_scope_end && !crash.exit.is_trap();
    let may_follow_teardown =
        crash.follows_teardown && !policy.is_strict && !crash.exit.shows_crash_signal();
    match crash.crashes.unwrap_or(policy.crashes) {
        Crashes::Fail if may_follow_stop => IncidentJudgement::Warns(WarningReason::InFinalStop),
        Crashes::Fail if may_follow_teardown => IncidentJudgement::Warns(WarningReason::InTeardown),
        Crashes::Fail => FAILS,
        Crashes::Report => IncidentJudgement::Warns(WarningReason::Tolerated),
        Crashes::Ignore => IncidentJudgement::Expected,
    }
}

/// `Crashes::Ignore` covers the same kinds as it does for the test's own peers.
fn judge_nested_warning(kind: Warning, crashes: Crashes) -> IncidentJudgement {
    if crashes == Crashes::Ignore && !matches!(kind, Warning::Sanitizer | Warning::Leak) {
        IncidentJudgement::Expected
    } else {
        IncidentJudgement::Warns(WarningReason::Other(kind))
    }
}

fn judge_child_crash(crashes: Crashes) -> IncidentJudgement {
    if crashes == Crashes::Ignore {
        IncidentJudgement::Expected
    } else {
        IncidentJudgement::Warns(WarningReason::Other(Warning::Child))
    }
}

fn judge_printed_crash(
    printed: PrintedCrashFacts,
    context: VerdictContext,
    crashes: Crashes,
) -> IncidentJudgement {
    // A test that expects an exit does not thereby expect a memory error.
    if printed.kind == Warning::Sanitizer {
        return IncidentJudgement::Warns(WarningReason::Other(Warning::Sanitizer));
    }

    // The test itself has caused this panic, by ending without arriving at the barrier.
    if printed.is_rust_panic && printed.follows_broken_barrier {
        return IncidentJudgement::Expected;
    }
    // A panic in the check of a crash state fails that check, even if the check has received it.
    if printed.is_rust_panic && context == VerdictContext::Recovery {
        return FAILS;
    }

    // If the process died of this crash, its exit is judged as a separate incident.
    if printed.is_fatal {
        return IncidentJudgement::Expected;
    }

    if printed.is_received || crashes == Crashes::Ignore {
        IncidentJudgement::Expected
    } else if printed.is_rust_panic && printed.may_follow_broken_barrier {
        IncidentJudgement::Warns(WarningReason::AfterBrokenBarrier)
    } else {
        IncidentJudgement::Warns(WarningReason::Other(printed.kind))
    }
}

/// Judges an error that the test has certainly missed. `Crashes::Ignore` excuses only the errors
/// that come from a panic or an exit.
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
    AfterEndAttempt,
}

impl ExitFacts<'_> {
    /// The verdict if the test has not read the end, and has set no policy. The first matching rule
    /// wins.
    fn verdict_if_unread(&self) -> IncidentJudgement {
        // Exit status 0 needs no request from a tool, or once the end of the test has begun.
        let may_finish_unasked =
            self.peer.is_tool || self.follows_scope_end || self.follows_teardown;
        match self.ending.cause() {
            ExitCause::Requested => IncidentJudgement::Expected,
            ExitCause::Finished if may_finish_unasked => IncidentJudgement::Expected,
            _ if self.peer.linkage == ScopeLinkage::Starting => self.verdict_in_first_boot(),
            ExitCause::Finished => IncidentJudgement::Warns(WarningReason::UnreadExit),
            ExitCause::UnusualStop => IncidentJudgement::Warns(WarningReason::UnusualStop),
            ExitCause::Crash | ExitCause::FailedStop => match self.mitigating_reason() {
                Some(reason) => IncidentJudgement::Warns(reason),
                None => FAILS,
            },
        }
    }

    /// Judges an end during the first boot, of which the test learns through the error of the
    /// start. A test may expect that error, but hardly a crash behind it.
    fn verdict_in_first_boot(&self) -> IncidentJudgement {
        let exit = &self.ending.exit;
        let has_crashed = self.ending.is_announced
            || matches!(exit, Reason::Killed(_))
            || exit.shows_crash_signal();

        if has_crashed {
            IncidentJudgement::Warns(WarningReason::InFirstBoot)
        } else {
            IncidentJudgement::Expected
        }
    }

    /// Returns the circumstance that makes a crash or a failed stop only a warning, if any.
    fn mitigating_reason(&self) -> Option<WarningReason> {
        if self.may_follow_final_stop() {
            Some(WarningReason::InFinalStop)
        } else if self.follows_teardown && !self.ending.exit.shows_crash_signal() {
            Some(WarningReason::InTeardown)
        } else if self.is_tool_result() {
            Some(WarningReason::UnreadExit)
        } else if self.peer.linkage == ScopeLinkage::Unlinked {
            Some(WarningReason::Unlinked)
        } else {
            None
        }
    }

    /// Returns how the test has read the end, or `None` if it has not read it.
    fn reading(&self) -> Option<ExitReading> {
        let is_read = self
            .observed
            .iter()
            .any(|observation| self.is_shown_by(*observation));
        if !is_read {
            return None;
        }

        let is_crash = self.ending.cause() == ExitCause::Crash;
        if is_crash
            && self.has_observed(Observation::EndAttempt)
            && !self.was_read_before_end_attempt()
        {
            Some(ExitReading::AfterEndAttempt)
        } else {
            Some(ExitReading::Expected)
        }
    }

    /// Whether `observation` tells the test how the process has ended.
    fn is_shown_by(&self, observation: Observation) -> bool {
        match observation {
            Observation::ExitStatus => true,
            // After a stop, the reason says only that the peer was stopped.
            Observation::Reason | Observation::State => self.has_ended_by_itself(),
            Observation::Output | Observation::Error | Observation::EndAttempt => false,
        }
    }

    /// Whether the test had read the end before it tried to end the process itself.
    fn was_read_before_end_attempt(&self) -> bool {
        self.observed
            .iter()
            .take_while(|observation| **observation != Observation::EndAttempt)
            .any(|observation| match observation {
                // Code that restarts every peer that is down reads `state()` first. That does not
                // show that the test expects a death by a crash signal.
                Observation::State if self.ending.exit.shows_crash_signal() => false,
                _ => self.is_shown_by(*observation),
            })
    }

    /// Whether the process has ended by itself, and not in response to a request.
    fn has_ended_by_itself(&self) -> bool {
        matches!(self.ending.cause(), ExitCause::Crash | ExitCause::Finished)
    }

    fn has_observed(&self, observation: Observation) -> bool {
        self.observed.contains(&observation)
    }

    /// Whether the end may be just a consequence of the stop of other peers.
    fn may_follow_final_stop(&self) -> bool {
        let is_in_final_stop = self.follows_scope_end || self.ending.requests.has_final_stop();
        is_in_final_stop && !self.ending.exit.is_trap() && !self.ending.is_announced
    }

    /// Whether this is the exit status of a tool whose output the test reads.
    pub(crate) fn is_tool_result(&self) -> bool {
        self.peer.is_tool
            && self.has_observed(Observation::Output)
            && self.ending.exit.is_own_status()
            && !self.ending.is_announced
    }

    /// Whether this exit fails the test at once, as `PeerDown::Crash` demands.
    pub(crate) fn takes_scope_down(&self) -> bool {
        self.peer.linkage == ScopeLinkage::Fatal
            && self.has_ended_by_itself()
            && !self.may_follow_final_stop()
    }
}

#[cfg(test)]
mod tests;
