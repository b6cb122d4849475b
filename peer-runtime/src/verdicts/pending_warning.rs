//! Pending warnings: reasons why a passing test proves less than it seems to. A passing test prints
//! a line for each of them.
//!
//! An injected fault, for example, may turn out to have no effect. So the code that injects the
//! fault raises a [`PendingWarning`] immediately, and withdraws it when the fault takes effect.
//! Because the warning is raised first, an early return or a dropped future cannot lose it.
//!
//! A history, a fault of a disk or a clock, and each fault in the list of a nemesis raise such a
//! warning when they begin. A warning that is not withdrawn is an incident.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::os::exit_reason;
use peer_base::util::timeouts::format_duration;
use peer_node::protocol::wire::change_report::ChangeReport;

use super::call_warning::{CallWarning, ObjectWarning};
use super::lost_error::one_line;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WarningMessage {
    /// A history contains operations that were never checked.
    UncheckedHistory { was_checked_before: bool },
    /// A history is valid, but the checker has found this gap in what it covers.
    InHistory(String),
    /// A gap in what a history covers, or an outage, that a test that is right can have.
    HistoryNote(String),
    /// The requests of a history have waited for each other, because this call does not share its
    /// object.
    RequestsTookTurns(String),
    /// A client of a workload had no success at its end. `last` describes the client's last error.
    SilentClient {
        client: usize,
        what: String,
        last: Option<String>,
    },
    /// Without any fault in effect, the clients had only a few successes within the time of a
    /// recovery.
    PoorRecovery {
        successes: usize,
        operations: usize,
        within: Duration,
    },
    /// Between two faults of a nemesis, the clients stopped succeeding, as `what` says.
    Outage { what: String, last_attempt: String },
    /// The final phase of a history left this killed node down, because another node has its name.
    NotRestarted(String),
    /// The nemesis ended before it injected this fault.
    FaultNotRun(String),
    /// The nemesis injected this fault, but it never found anything to act on.
    FaultIdle(String),
    /// The nemesis never injected this fault, because its event did not occur while it was armed.
    TriggerNotFired(String),
    /// A fault has had no effect, as this text says, in a schedule that allows that.
    FaultNote(String),
    /// The nemesis asked for this role, and never got a node.
    RoleNotFound(String),
    /// The default faults of the nemesis had no power loss, because only some nodes have disks, and
    /// this one has none.
    PowerLossLeftOut(String),
    /// No fault of the nemesis's lane with these faults overlapped a fault of another lane.
    LaneNeverOverlapped(String),
    /// A schedule file has `fault` begin during the faults `during`, but they were not in effect
    /// then.
    OverlapMissed { fault: String, during: String },
    /// A node went down after the end of a custom fault that allowed it to, while another fault
    /// could have delayed it.
    LateExit {
        node: String,
        fault: String,
        reason: String,
    },
    /// This network fault did not affect any traffic.
    NoTraffic(String),
    /// The network lost this many frames through overload, not through an injected fault.
    Overload { frames: u64, are_buffers_full: bool },
    /// This disk fault did not affect any sync call.
    NoSync { node: String, fault: String },
    /// This disk fault did not make any write fail.
    NoWrite(String),
    /// No process read a wrong time during this clock fault.
    ClockNotRead(String),
    /// No process had a timer during this skip, or read a clock after it.
    SkipNotRead(String),
    /// A process of a node reads the true time, as `what` says.
    ClockMissed { node: String, what: String },
    /// A program of a node whose clock had a fault made a system call that uses the true time.
    ClockNotFollowed {
        node: String,
        program: String,
        call: &'static str,
        remedy: &'static str,
    },
    /// A run has let time pass ahead of work in progress, or in too long steps, as this text says.
    SkipWentAhead(String),
    /// Something has not followed a skip, which may or may not matter to the test.
    ClockNote(String),
    /// A power loss found no file in the directory of this node.
    NoFile(String),
    /// No torn power loss of this node found an unsynced change.
    NoTear(String),
    /// The workload of an exploration recorded no acknowledgement.
    NothingAcknowledged,
    /// This file in the test's directory changed during the workload of an exploration, and is on
    /// no disk.
    StrayFile(PathBuf),
    /// An exploration skipped this many crash states, including all states of `whole_syncs` syncs.
    StatesSkipped { states: usize, whole_syncs: usize },
    /// The nemesis injected power losses, but each one happened before any node had synced a file
    /// in its directory.
    NothingSynced,
    /// A power loss did not affect a file that the node syncs, because the file is outside the
    /// node's directory.
    FileOutside { node: String, path: PathBuf },
    /// A power loss did not affect a file, because the node opened that file for synchronous
    /// writes.
    ExemptFile { node: String, path: PathBuf },
    /// No page of this file stayed dropped, because the node shifted the file's data before or
    /// after a failed sync.
    SparedPages { node: String, path: PathBuf },
    /// A node was restarted with a changed version of a file in its start option `files`. The new
    /// version was not copied, because that option never overwrites a file.
    FileNotCopied { node: String, path: PathBuf },
    /// The start option `files` has left out a symbolic link.
    LinkNotCopied { node: String, path: PathBuf },
    /// The program of a peer is older than its sources, as this text says.
    Outdated(String),
    /// A node did not stop when asked, and was killed with SIGKILL. `place` says where it hung.
    Killed {
        node: String,
        why: StopEscalation,
        place: Option<String>,
    },
    /// The test has signalled only the process of a peer, and the keeper has killed its children.
    OrphansKilled(KilledOrphans),
    /// The origin could not find out whether a node was crashing, for the reason `why`.
    NotInspected { node: String, why: &'static str },
    /// The test has read the output of a peer, and the newest part of it may be missing.
    OutputNotRead { node: String, why: &'static str },
    /// A wait ended with an answer that may mean "not yet".
    UnclearAnswer { wait: String, answer: String },
    /// A helper of the test has passed this text to `peer::warn`, or it describes an option of an
    /// Erlang node that means something else in OTP.
    Setup(String),
    /// A call has tested nothing.
    Call(CallWarning),
    /// An object has ended earlier or later than the test's code suggests.
    Object(ObjectWarning),
    /// A value has not arrived as it was sent.
    ChangedValue(ChangeReport),
    /// A receive from the mailbox `awaited` has timed out. `unopened` describes another mailbox.
    UnopenedMailbox { awaited: String, unopened: String },
}

impl WarningMessage {
    /// Whether this is a *note*: a test that is right can have it, so it fails no strict test.
    pub fn is_note(&self) -> bool {
        matches!(
            self,
            Self::ClockNote(_)
                | Self::FaultNote(_)
                | Self::HistoryNote(_)
                | Self::RequestsTookTurns(_)
        ) || self.is_note_about_traffic()
    }

    /// Whether this is a note that each call or receive of a loop can repeat.
    pub(super) fn is_note_about_traffic(&self) -> bool {
        match self {
            Self::ChangedValue(report) => !report.is_mistake,
            Self::UnopenedMailbox { .. } => true,
            _ => false,
        }
    }

    /// The name of the node, if the warning is about its end, or a crash that it may have had.
    pub(crate) fn crashed_node(&self) -> Option<&str> {
        match self {
            Self::Killed { node, .. }
            | Self::OrphansKilled(KilledOrphans { node, .. })
            | Self::NotInspected { node, .. }
            | Self::OutputNotRead { node, .. } => Some(node),
            _ => None,
        }
    }
}

/// The descendants that were still running after a signal of the test had ended their peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KilledOrphans {
    pub(crate) node: String,
    /// The pid and the command line of each, oldest first.
    pub(crate) orphans: Vec<String>,
    /// Whether the peer's other options allow `keep_children`.
    pub(crate) can_keep_children: bool,
}

impl fmt::Display for KilledOrphans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_NAMED: usize = 5;

        let (named, others) = self.orphans.split_at(self.orphans.len().min(MAX_NAMED));
        write!(
            f,
            "`signal` ended only the process of `{}`, and `peer` then killed its children: {}",
            self.node,
            named.join(", ")
        )?;
        if !others.is_empty() {
            write!(f, ", and {} more", others.len())?;
        }

        if self.can_keep_children {
            f.write_str("; to let them run on, start the peer with the option `keep_children`")?;
        }
        f.write_str("; to end a peer with its children, call `kill()` or `stop()`")
    }
}

/// The reason why a stop was escalated to SIGKILL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopEscalation {
    /// The stop took longer than this time limit.
    Overdue(Duration),
    /// A signal such as SIGSTOP had stopped the process when its scope ended.
    Suspended,
    /// The cleanup of the scope had no time left.
    ScopeDeadline,
}

impl fmt::Display for StopEscalation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Overdue(grace) => write!(f, "did not stop within {}", format_duration(*grace)),
            Self::Suspended => {
                f.write_str("did not run, because a signal such as SIGSTOP had stopped it")
            }
            Self::ScopeDeadline => {
                f.write_str("did not stop within the cleanup time limit of its test or group")
            }
        }
    }
}

impl fmt::Display for WarningMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UncheckedHistory {
                was_checked_before: false,
            } => f.write_str("a history was never checked; call `history.check().await?`"),
            Self::UncheckedHistory {
                was_checked_before: true,
            } => f.write_str(
                "a history has operations that were never checked; call `history.check().await?` \
                 after the last operation",
            ),
            Self::InHistory(message)
            | Self::HistoryNote(message)
            | Self::FaultNote(message)
            | Self::Outdated(message)
            | Self::Setup(message)
            | Self::SkipWentAhead(message)
            | Self::ClockNote(message) => f.write_str(message),
            Self::RequestsTookTurns(call) => write!(
                f,
                "requests of a history have waited for each other in the call to {call}, because \
                 the calls of `with` take turns; so the check cannot find a race within a node; to \
                 run them concurrently, write `with_ref`"
            ),
            Self::SilentClient { client, what, last } => {
                write!(f, "client {client} {what}")?;
                if let Some(error) = last {
                    write!(f, "; its last error: {error}")?;
                }
                Ok(())
            }
            Self::NotRestarted(node) => {
                write!(
                    f,
                    "`finally` did not restart `{node}` after its kill, because its name is in \
                     use"
                )
            }
            Self::FaultNotRun(fault) => {
                write!(
                    f,
                    "the fault `{fault}` of the nemesis never ran, so the test did not cover that \
                     fault"
                )
            }
            Self::FaultIdle(fault) => {
                write!(
                    f,
                    "the fault `{fault}` of the nemesis never ran with any effect: it began, but \
                     found nothing to act on"
                )
            }
            Self::TriggerNotFired(fault) => {
                write!(
                    f,
                    "the trigger `{fault}` of the nemesis never fired; check that a node produces \
                     its event"
                )
            }
            Self::PoorRecovery {
                successes,
                operations,
                within,
            } => write!(
                f,
                "the cluster hardly recovered: only {successes} of {operations} operations \
                 succeeded within {}, although no fault was in effect",
                format_duration(*within)
            ),
            Self::Outage { what, last_attempt } => {
                write!(f, "{what}; the last attempt: {last_attempt}")
            }
            Self::RoleNotFound(role) => {
                write!(
                    f,
                    "the nemesis never found a node with the role `{role}`, so it aimed no fault \
                     at that role"
                )
            }
            Self::PowerLossLeftOut(node) => write!(
                f,
                "the default faults of the nemesis have no power loss, because `{node}` has no \
                 disk; give it one, leave it out of `Nemesis::new`, or list the faults"
            ),
            Self::LaneNeverOverlapped(faults) => {
                write!(
                    f,
                    "the lane of the nemesis with {faults} never overlapped a fault of another \
                     lane"
                )
            }
            Self::OverlapMissed { fault, during } => {
                write!(
                    f,
                    "the fault `{fault}` of the nemesis did not overlap {during}, although its \
                     schedule says so"
                )
            }
            Self::LateExit {
                node,
                fault,
                reason,
            } => write!(
                f,
                "`{node}` went down after `{fault}` had ended ({reason}); that is no crash only \
                 because another fault may have delayed its exit"
            ),
            Self::NoTraffic(fault) => write!(f, "the fault `{fault}` met no traffic"),
            Self::Overload {
                frames,
                are_buffers_full,
            } => {
                let limit = if *are_buffers_full {
                    "; the sysctl `net.core.rmem_max` limits the network's buffers"
                } else {
                    ""
                };
                write!(
                    f,
                    "the simulated network was overloaded and lost frames that no fault had \
                     dropped; lost frames: {frames}{limit}"
                )
            }
            Self::NoSync { node, fault } => write!(f, "the fault `{node}: {fault}` met no sync"),
            Self::NoWrite(fault) => write!(f, "the fault `{fault}` met no write"),
            Self::ClockNotRead(fault) => {
                write!(
                    f,
                    "the fault `{fault}` had no effect, because no process read a wrong time from \
                     the wall clock"
                )
            }
            Self::SkipNotRead(skip) => {
                write!(
                    f,
                    "`{skip}` had no effect, because no process had a timer or read a clock \
                     afterwards"
                )
            }
            Self::ClockMissed { node, what } => write!(f, "in `{node}`, {what}"),
            Self::ClockNotFollowed {
                node,
                program,
                call,
                remedy,
            } => {
                write!(
                    f,
                    "in `{node}`, `{program}` uses {call}, which does not follow the node's clock; \
                     {remedy}"
                )
            }
            Self::NoFile(node) => {
                write!(
                    f,
                    "the power loss of `{node}` tested nothing, because the node had no file in \
                     its directory"
                )
            }
            Self::NoTear(node) => {
                write!(
                    f,
                    "nothing was torn on the disk of `{node}`, because no torn power loss met an \
                     unsynced change"
                )
            }
            Self::StatesSkipped {
                states,
                whole_syncs,
            } => {
                write!(
                    f,
                    "the exploration is incomplete; skipped crash states: {states}, syncs without \
                     any check: {whole_syncs}"
                )
            }
            Self::StrayFile(path) => write!(
                f,
                "the exploration did not test {path:?}, because that file changed outside the \
                 node's directory; if the store writes it, give the store a relative path"
            ),
            Self::NothingAcknowledged => f.write_str(
                "the workload of the exploration recorded no acknowledgement, so its check could \
                 not notice a lost write",
            ),
            Self::NothingSynced => f.write_str(
                "the power losses affected no data file: no node had synced a file in its \
                 directory; make each node keep its data in its own directory",
            ),
            Self::FileOutside { node, path } => {
                write!(
                    f,
                    "the power loss of `{node}` did not test {path:?}, because the node syncs that \
                     file outside its directory"
                )
            }
            Self::ExemptFile { node, path } => {
                write!(
                    f,
                    "the power loss of `{node}` did not test {path:?}, because the node opened \
                     that file for synchronous writes"
                )
            }
            Self::SparedPages { node, path } => write!(
                f,
                "no page of {path:?} stayed dropped after a failed sync, because `{node}` called \
                 `fallocate` to shift the data of that file"
            ),
            Self::LinkNotCopied { node, path } => write!(
                f,
                "`{node}` started without the symbolic link {path:?}; the option `files` copies \
                 such a link only if it also copies the target, and nothing else to the link's \
                 place"
            ),
            Self::FileNotCopied { node, path } => {
                write!(
                    f,
                    "`{node}` restarted without the new {path:?}, since the option `files` never \
                     overwrites a file; write the file into the node's `priv_dir()`"
                )
            }
            Self::Killed { node, why, place } => {
                let kill = exit_reason::name_of_request(exit_reason::KILL);
                write!(f, "`{node}` {why}, and was killed with {kill}")?;
                if matches!(why, StopEscalation::Overdue(_)) {
                    f.write_str(
                        " (PEER_TIMETRAP_FACTOR multiplies this limit, unless it is `Graceful`)",
                    )?;
                }
                if let Some(place) = place {
                    write!(f, "; it hung: {place}")?;
                }
                Ok(())
            }
            Self::OrphansKilled(killed) => killed.fmt(f),
            Self::NotInspected { node, why } => write!(
                f,
                "`peer` could not check whether `{node}` was crashing: {why}"
            ),
            Self::OutputNotRead { node, why } => write!(
                f,
                "a read of the output of `{node}` may have missed the newest lines: {why}"
            ),
            Self::UnclearAnswer { wait, answer } => write!(f, "{wait} accepted {answer}"),
            Self::Call(warning) => warning.fmt(f),
            Self::Object(warning) => warning.fmt(f),
            Self::ChangedValue(report) => f.write_str(&one_line(&report.text)),
            Self::UnopenedMailbox { awaited, unopened } => f.write_str(&one_line(&format!(
                "a receive from the mailbox `{awaited}` timed out, but {unopened}"
            ))),
        }
    }
}

/// A warning that a passing test may prove less than it seems to. It is printed unless it is
/// withdrawn. Clones refer to the same warning.
#[derive(Clone)]
pub struct PendingWarning(Arc<PendingWarningState>);

struct PendingWarningState {
    message: WarningMessage,
    is_withdrawn: AtomicBool,
    is_refuted: Box<dyn Fn() -> bool + Send + Sync + RefUnwindSafe>,
}

impl PendingWarning {
    pub fn new(message: WarningMessage) -> Self {
        Self::unless(message, || false)
    }

    /// Creates a warning that counts as withdrawn while `is_refuted` returns true. Use it if the
    /// origin gets no event at which it could call [`withdraw`](Self::withdraw).
    pub fn unless(
        message: WarningMessage,
        is_refuted: impl Fn() -> bool + Send + Sync + RefUnwindSafe + 'static,
    ) -> Self {
        Self(Arc::new(PendingWarningState {
            message,
            is_withdrawn: AtomicBool::new(false),
            is_refuted: Box::new(is_refuted),
        }))
    }

    pub fn withdraw(&self) {
        self.0.is_withdrawn.store(true, Ordering::Release);
    }

    pub fn message(&self) -> &WarningMessage {
        &self.0.message
    }

    /// Returns the message, unless the warning is withdrawn or refuted.
    pub fn active_message(&self) -> Option<&WarningMessage> {
        let state = &self.0;
        if (state.is_refuted)() || state.is_withdrawn.load(Ordering::Acquire) {
            return None;
        }
        Some(&state.message)
    }
}

impl fmt::Debug for PendingWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PendingWarning")
            .field(&self.active_message())
            .finish()
    }
}
