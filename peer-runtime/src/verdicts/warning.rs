//! The kinds of warnings, and what a test has decided about them.

use std::fmt;

use peer_base::util::setting;
use serde::{Deserialize, Serialize};

use super::pending_warning::WarningMessage;
use crate::options::Crashes;
use crate::output::crashes::PrintedCrashKind;

/// A kind of warning: a line such as `warning (panic): ..` that a passing test prints. In strict
/// mode, a warning fails its test.
///
/// A test expects a kind of warning with [`allow`](crate::allow), or with
/// `#[peer_test(allow = ["panic"])]`. The attribute takes the name of the kind in lower case. An
/// allowed warning is silent. A group passes `strict` and `allow` on to its tests.
///
/// Warnings appear under libtest, nextest and `peer::main!()`. JSON and JUnit reports have them as
/// the comments of the test. In strict mode under a nemesis, a warning about one of its nodes fails
/// the test at once, so the workload must already be waiting for an exit that it expects.
///
/// [`Crashes`] has the rules for crashes and for peers that several tests share, and
/// [`PeerGuard`](crate::PeerGuard) those for guards.
///
/// ```
/// assert_eq!(peer::Warning::Panic.to_string(), "panic");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Warning {
    /// A server exited with status 0, or a tool with another status, and the test neither requested
    /// nor read that.
    ///
    /// This kind also says that the node of a custom fault went down after that fault had ended,
    /// because another fault may have delayed the exit.
    Exit,
    /// A peer ended in an unusual way while it was being stopped, or its stop needed SIGKILL.
    /// [`Shutdown`](crate::Shutdown) lists the usual ends. At the end of the test, they include a
    /// program's ordinary exit status, unless that program has the option `shutdown`.
    ///
    /// This kind also covers a peer that fails while the peers stop at the end of the test, or
    /// after a guard has ended another server as the test returned.
    Stop,
    /// A peer crashed, but that does not fail the test, for one of these reasons:
    /// - The peer is not linked, or the option `crashes` or `peer_down` tolerates its crash.
    /// - The test has seen the crash only as the error of a call, a barrier or a wait for a line.
    /// - The peer crashed during its first boot, and the test has handled the error of the start.
    /// - The test has read the crash only after it had tried to end the peer in another way.
    Crash,
    /// A peer printed a panic or an uncaught exception, and survived it. An exception that the peer
    /// has caught and logged is silent.
    ///
    /// A panic is silent if the test receives it as the error of a call. It is also silent in a
    /// node that was waiting at a barrier when the test ended. If that node outlives the test, its
    /// first panic before another wait is printed, but does not fail a strict run.
    Panic,
    /// A child process of a peer crashed.
    Child,
    /// A sanitizer reported an error. This warns even if the test expects the exit.
    Sanitizer,
    /// A peer leaked a process, a container, a pod or a job.
    ///
    /// A peer that was killed by a signal had no time to end its children. For such a node, only
    /// the processes outside its process group count. For such a program, only those count that
    /// cannot be killed. The same holds for a peer with the option
    /// [`keep_children`](crate::StartOptions::keep_children), however it ends.
    Leak,
    /// This library could not find out whether a peer was already crashing when the test ended it,
    /// or could not fetch its newest output when the test read that.
    Inspection,
    /// [`eventually`](crate::eventually) or [`Ready::Check`](crate::Ready::Check) accepted an
    /// answer that may mean "not yet", such as `Ok(None)`, or the answers of
    /// [`call_all`](crate::Nodes::call_all) with a `false` among them.
    Answer,
    /// A history proves less than it seems to:
    /// - It has operations that no `check` or `verdict` has seen.
    /// - A client had no success after the last fault of the nemesis, or in the second half of
    ///   `lasting`, and none later.
    /// - Most operations failed during a whole recovery time of the nemesis, and fewer than 20
    ///   succeeded.
    /// - Between two faults of the nemesis, or after the last one, all requests or all changes
    ///   began to fail or to hang, and still did so 3 s later. In strict mode, that limit is the
    ///   recovery time.
    /// - A client's last read of a set or a log was incomplete, and did not count.
    /// - `finally` did not restart a peer that the test had killed, because another peer has taken
    ///   its name.
    /// - Every read of the transactions returned an empty list.
    /// - It is valid only if a request took effect that failed at once, with a call that was never
    ///   sent.
    ///
    /// If requests have waited for each other in [`Remote::with`](crate::Remote::with), the line
    /// begins with `note (history)`, and fails no strict test. So does the line about a kind of
    /// request that hardly succeeded, because the clients sent it after other requests had failed,
    /// and the line about reads or single clients that had no success between two faults.
    History,
    /// A fault never ran, or had no effect:
    /// - The workload of the nemesis ended before the fault, or the fault's nodes were down or
    ///   silenced by another fault each time.
    /// - The event for which a fault waited never occurred.
    /// - A role of the default faults or of a schedule with `repeat`, or any role in a campaign,
    ///   never had a node.
    /// - The default faults had no power loss, because only some nodes have disks.
    /// - Faults that were to overlap did not.
    /// - A network fault met no traffic, or a disk fault met no sync or no write.
    /// - No process read a clock during its fault, or noticed a skip.
    /// - The simulated network was overloaded, and lost frames that no fault had dropped.
    /// - A power loss met an empty directory, or no node had synced a file in its directory.
    /// - A power loss did not test a file that the node syncs outside its directory, or opens with
    ///   `O_SYNC` or `O_DSYNC`.
    /// - No torn power loss of a node met an unsynced change.
    /// - No page of a file stayed dropped, because the node shifted that file's data before or
    ///   after a sync failed.
    ///
    /// If a schedule of the nemesis has the line `allow_idle_faults`, the line about a fault
    /// without an effect begins with `note (fault)`, and fails no strict test.
    Fault,
    /// An exploration proves less than it seems to:
    /// - It skipped crash states, usually because its budget ended.
    /// - Its workload never called `acks.record`.
    /// - A file in the test's `priv_dir()` changed during the workload, and is in no peer's
    ///   directory.
    Exploration,
    /// The option `files` left out a symbolic link, or a restart did not copy a changed file.
    Files,
    /// The program of a peer is older than its sources, or [`cargo_bin`](crate::cargo_bin) cannot
    /// build it with the features of the run.
    Outdated,
    /// After a clock was changed, a process or a kind of timer did not follow it, or a run went
    /// ahead of work in progress. Allowing [`Fault`](Self::Fault) also allows this kind.
    ///
    /// Where `peer` cannot tell whether that matters, the line begins with `note (clock)`, and
    /// fails no strict test.
    Clock,
    /// No code of the test received an error, or a message or a part of a value was lost:
    /// - A cast could not run, or its function returned an `Err`.
    /// - A call failed or returned an `Err` after its time-out, or its future was dropped without
    ///   the result.
    /// - A call that was passed to `tokio::spawn` failed, and nothing took the error from its
    ///   `JoinHandle`. Its time-out does not count, because the function runs on.
    /// - A message could not be encoded, exceeded `frame_limit`, was replaced in a full mailbox, or
    ///   went to a test that was over.
    /// - A cast or a message went to a node that was booting, or that had gone down by itself.
    /// - A field of an argument, a result or a message [has changed](crate::Peer::call) on its way.
    ///
    /// The line begins with `note (lost)`, and fails no strict test, if the change of a value may
    /// be intended. So does the line about a receive that timed out while a message waited for a
    /// mailbox that the test never opened.
    ///
    /// A spawned call warns only with tokio 1.41 or newer. There is no warning if a detached
    /// `async` block returns or ignores the error, unless the call has panicked. So write
    /// `tokio::spawn(node.call(..))`, or use `cast`. Nor is there one if the function of a spawned
    /// call returns an `Err` of another type than that of `peer::Result`. In both cases, the report
    /// still shows the error if the test fails.
    ///
    /// If a node that several tests share loses an error, the warning applies to all tests that are
    /// running at that time, whichever of them has caused it.
    ///
    /// A node causes no such warning once the test has killed or stopped it, or sent it a signal
    /// other than SIGHUP, SIGUSR1 and SIGUSR2. Neither does a call that `eventually` or a history
    /// has given up.
    Lost,
    /// The helper that has prepared the test may not have done what the test expects, and has
    /// called `peer::warn`. `peer::servers` does so in these cases:
    /// - `fixtures` is written between two migration steps, but runs after both.
    /// - A migration function has returned a value that may hold a failure, and that `peer` cannot
    ///   examine.
    ///
    /// This kind also says that an option of an Erlang node does not do what it does in OTP: `args`
    /// has a word that looks like a flag of `erl`, or a node that is not distributed has `host` or
    /// `longnames: true`.
    Setup,
    /// A call has tested nothing, because of how the test is written. This warns even if the test
    /// has received the error:
    /// - A closure or a plain function was refused, because it captures a variable, is a pointer,
    ///   or went to a node that runs another executable.
    /// - Another call was refused: its function is unknown, its arguments cannot be sent or do not
    ///   fit, or its object has been released. That is silent if the test asks the error for its
    ///   `kind`, or calls the method for that kind, such as `is_undef`.
    /// - The test has restarted a node, and then used an object from before that. It is silent if
    ///   the test asks the error `is_noconnection`, or goes on with `hold_again`. A request of a
    ///   history warns unless the requests go on with a new object.
    /// - A call was made before the test killed, stopped or restarted its node, but was not awaited
    ///   before that. [`Call::begin`](crate::Call::begin) starts a function that the test can
    ///   interrupt. This warning needs one thread that makes the call and then ends the node. A
    ///   call inside an `async` block or function is made only when that runs, so it counts as an
    ///   ordinary call to a node that is down.
    /// - A call timed out before it had begun, because another call was using its object. Or the
    ///   test dropped a call that was waiting behind an abandoned one, or for a destructor.
    /// - A call got no result, just after an abandoned call of the same object or function had
    ///   succeeded. That call may have taken the awaited event.
    /// - A method such as `call_all` or `agree` was given no node or object, or the function of
    ///   `agree` returns nothing.
    ///
    /// A call to a node that is already down is an ordinary error, and a time-out in a paused node
    /// is one, too.
    Call,
    /// An [object](crate::Remote) has not ended when the test's code suggests:
    /// - The test discarded a handle of `hold_all` at once, and went on.
    /// - A destructor did not return within 5 s.
    /// - An abandoned call kept its object for 5 s after the drop of the last handle.
    Object,
    /// [`signal`](crate::Peer::signal) ended only the process of a peer, and this library then
    /// killed children that had not followed it. So the test could not see what they hold, such as an
    /// inherited lock. Use the option [`keep_children`](crate::StartOptions::keep_children), or end
    /// the peer with `kill` or `stop`. A child that counts as a [`Leak`](Self::Leak) has that kind.
    Orphan,
}

impl Warning {
    /// The warning about a crash report in a peer's output. Except for a sanitizer's report, it is
    /// used only if the peer survives, because a fatal crash is reported as the peer's exit.
    pub(crate) fn for_crash_report(kind: PrintedCrashKind) -> Self {
        match kind {
            PrintedCrashKind::Panic | PrintedCrashKind::Exception => Self::Panic,
            PrintedCrashKind::Sanitizer => Self::Sanitizer,
            // The peer has survived the abort, so one of its children has printed the message.
            PrintedCrashKind::Abort | PrintedCrashKind::Child => Self::Child,
        }
    }

    #[doc(hidden)]
    pub fn for_message(message: &WarningMessage) -> Self {
        use WarningMessage::*;
        match message {
            LateExit { .. } => Self::Exit,
            Killed { .. } => Self::Stop,
            OrphansKilled(_) => Self::Orphan,
            NotInspected { .. } | OutputNotRead { .. } => Self::Inspection,
            UnclearAnswer { .. } => Self::Answer,
            UncheckedHistory { .. }
            | InHistory(_)
            | HistoryNote(_)
            | RequestsTookTurns(_)
            | SilentClient { .. }
            | PoorRecovery { .. }
            | Outage { .. }
            | NotRestarted(_) => Self::History,
            FaultNotRun(_)
            | FaultIdle(_)
            | FaultNote(_)
            | TriggerNotFired(_)
            | LaneNeverOverlapped(_)
            | OverlapMissed { .. } => Self::Fault,
            RoleNotFound(_) | PowerLossLeftOut(_) | NoTraffic(_) | Overload { .. } => Self::Fault,
            NoSync { .. } | NoWrite(_) | NoFile(_) | NoTear(_) | NothingSynced => Self::Fault,
            FileOutside { .. } | ExemptFile { .. } | SparedPages { .. } => Self::Fault,
            ClockNotRead(_) | SkipNotRead(_) => Self::Fault,
            ClockMissed { .. } | ClockNotFollowed { .. } | SkipWentAhead(_) | ClockNote(_) => {
                Self::Clock
            }
            NothingAcknowledged | StrayFile(_) | StatesSkipped { .. } => Self::Exploration,
            FileNotCopied { .. } | LinkNotCopied { .. } => Self::Files,
            Outdated(_) => Self::Outdated,
            Setup(_) => Self::Setup,
            Call(_) => Self::Call,
            Object(_) => Self::Object,
            ChangedValue(_) | UnopenedMailbox { .. } => Self::Lost,
        }
    }

    /// The bit of this kind in [`IncidentPolicy::allowed`].
    fn bit(self) -> u32 {
        1 << (self as u32)
    }

    /// Tells the user of a strict test how to expect these kinds.
    #[doc(hidden)]
    pub fn hint(kinds: &[Self]) -> String {
        let names: Vec<_> = kinds.iter().map(|kind| format!("\"{kind}\"")).collect();
        let calls: Vec<_> = kinds
            .iter()
            .map(|kind| format!("`peer::allow(peer::Warning::{kind:?})`"))
            .collect();

        let names = names.join(", ");
        let calls = calls.join(" and ");
        format!(
            "strict mode forbids warnings; to expect this, call {calls}, or write \
             `#[peer_test(allow = [{names}])]`"
        )
    }

    /// Whether this kind says that a pass proves less than it seems to. Without a pass, it says
    /// nothing.
    #[doc(hidden)]
    pub fn is_about_pass(self) -> bool {
        matches!(
            self,
            Self::Answer
                | Self::History
                | Self::Fault
                | Self::Exploration
                | Self::Files
                | Self::Clock
                | Self::Call
        )
    }
}

/// Shows the name that the argument `allow` takes.
impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// What a test or a group has decided about its incidents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncidentPolicy {
    /// Applies to the peers that have no option `crashes` of their own.
    #[serde(with = "CrashesOnWire")]
    pub crashes: Crashes,
    /// Whether warnings fail the test.
    pub is_strict: bool,
    /// Whether leaks fail the test, even if it is not strict.
    pub forbids_leaks: bool,
    /// One bit for each allowed kind of warning.
    pub allowed: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Crashes")]
enum CrashesOnWire {
    Fail,
    Report,
    Ignore,
}

impl Default for IncidentPolicy {
    fn default() -> Self {
        Self {
            crashes: Crashes::Fail,
            is_strict: false,
            forbids_leaks: false,
            allowed: 0,
        }
    }
}

impl IncidentPolicy {
    pub(crate) fn from_environment() -> Self {
        Self {
            is_strict: setting::is_on("PEER_STRICT"),
            ..Self::default()
        }
    }

    /// Adds these kinds to the allowed warnings.
    pub fn allowing(mut self, kinds: &[Warning]) -> Self {
        for kind in kinds {
            self.allowed |= kind.bit();
        }
        self
    }

    /// Whether this kind of warning is expected. Allowing `Fault` also allows `Clock`.
    pub fn allows(self, kind: Warning) -> bool {
        let is_listed = (self.allowed & kind.bit()) != 0;
        is_listed || (kind == Warning::Clock && self.allows(Warning::Fault))
    }

    /// The part of a group's policy that the scopes inside it start with.
    pub fn inherited(self) -> Self {
        Self {
            is_strict: self.is_strict,
            allowed: self.allowed,
            ..Self::default()
        }
    }

    /// Combines two policies. What either one has set applies.
    pub fn merge(self, other: Self) -> Self {
        Self {
            // `Fail` is the default, so it does not count as set.
            crashes: if other.crashes == Crashes::Fail {
                self.crashes
            } else {
                other.crashes
            },
            is_strict: self.is_strict || other.is_strict,
            forbids_leaks: self.forbids_leaks || other.forbids_leaks,
            allowed: self.allowed | other.allowed,
        }
    }
}
