//! Waits for the clients to succeed again after faults, and explains a cluster that does not
//! recover.
//!
//! Clients must make progress only while no fault is in effect, because a fault may itself be what
//! stops them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{self, Deadline, UNLIMITED};
use peer_node::diag::error::{DetailedKind, Error};
use peer_runtime::facade::verdicts::{
    IncidentJudgement, Incidents, WarningMessage, judge_warning_of_test,
};
use peer_runtime::{Peer, Warning, eventually};

use super::nodes::evidence::{FaultEvidence, nemesis_error};
use super::trial::Trial;
use crate::healing::find_obstacles;
use crate::history::{AnyHistory, ChangeCounts, ClientTiming, find_violation};

/// How many operations of each history must succeed between two episodes, unless the test sets
/// another number.
pub(super) const DEFAULT_PROGRESS: usize = 20;
/// How long a client may stay silent at the end of a run, and how long an outage may last. This
/// applies only if these are notes, or warnings that do not fail the test.
const GRACE_BEFORE_WARNING: Duration = Duration::from_secs(3);
/// So many changes must fail before the cluster counts as accepting none. One failure proves
/// nothing, because its connection may have broken during the fault.
const MIN_FAILED_CHANGES: usize = 2;

pub(super) struct Recovery {
    /// How many operations must succeed between two episodes.
    pub(super) operations: usize,
    /// How long the cluster may take to recover.
    pub(super) limit: Duration,
    pub(super) trial: Arc<Trial>,
    pub(super) incidents: Arc<Incidents>,
}

/// The cluster did not recover in time, although no fault was in effect.
pub(super) struct Stall {
    kind: StallKind,
    /// Why the last operation, or the last search for the role, has failed.
    last_attempt: Option<String>,
    /// Describes an outage that the schedule has passed over, and that has not ended since.
    pub(super) earlier_outage: Option<String>,
}

enum StallKind {
    NoSuccess,
    /// Reads succeeded, but no operation that changes the state.
    NoChange,
    /// No node had this role.
    VacantRole(String),
    /// The clients stopped succeeding between two faults, as this text says. Only strict mode makes
    /// that a stall.
    Outage(String),
}

impl Stall {
    fn new(kind: StallKind, last_attempt: Option<String>) -> Self {
        Self {
            kind,
            last_attempt,
            earlier_outage: None,
        }
    }

    pub(super) fn vacant_role(role: &str, last_attempt: Option<String>) -> Self {
        Self::new(StallKind::VacantRole(role.to_owned()), last_attempt)
    }

    pub(super) fn outage(what: String, last_attempt: String) -> Self {
        Self::new(StallKind::Outage(what), Some(last_attempt))
    }
}

/// Measures what the clients of a history have achieved since the beginning of a gap.
struct ProgressMeter<'a> {
    history: &'a dyn AnyHistory,
    /// How many operations had succeeded, and how many had begun, before the gap.
    earlier_successes: usize,
    earlier_operations: usize,
}

impl<'a> ProgressMeter<'a> {
    /// Returns `None` if the clients of the history are not running.
    fn start(history: &'a dyn AnyHistory) -> Option<Self> {
        Some(Self {
            history,
            earlier_successes: history.workload_successes()?,
            earlier_operations: history.operation_count(),
        })
    }

    /// Whether `count` more operations have succeeded. Clients that have stopped owe no progress.
    fn has_successes(&self, count: usize) -> bool {
        let needed = self.earlier_successes.saturating_add(count);
        self.history
            .workload_successes()
            .is_none_or(|successes| successes >= needed)
    }

    /// Counts the operations since the beginning of the gap that were to change the state.
    fn changes(&self) -> ChangeCounts {
        self.history.count_changes(self.earlier_operations)
    }

    /// Whether a change of the state has succeeded, if the clients have tried any and still run.
    fn accepts_changes(&self) -> bool {
        let changes = self.changes();
        let has_tried = changes.failed + changes.running > 0;
        changes.accepted > 0 || !has_tried || self.history.workload_successes().is_none()
    }

    /// Decides whether a history that has made too little progress in time has stalled. It has if
    /// no operation succeeded, or if enough changes of the state failed and none was accepted. A
    /// low rate alone is no stall, because a workload may be slow by design.
    fn find_stall(&self) -> Option<Stall> {
        let changes = self.changes();
        let kind = if !self.has_successes(1) {
            StallKind::NoSuccess
        } else if changes.accepted == 0 && changes.failed >= MIN_FAILED_CHANGES {
            StallKind::NoChange
        } else {
            return None;
        };
        Some(Stall::new(kind, self.history.last_error()))
    }
}

impl Recovery {
    /// Waits for `time`, and then until so many operations of each history have succeeded. This
    /// ensures that every episode hits a working cluster, even on a slow machine.
    pub(super) async fn wait_for_progress(
        &self,
        time: Duration,
        operations: usize,
    ) -> Result<(), Stall> {
        let histories = if operations == 0 {
            Vec::new()
        } else {
            self.histories()
        };
        let meters: Vec<_> = histories
            .iter()
            .filter_map(|history| ProgressMeter::start(history.as_ref()))
            .collect();
        io_thread::sleep(time).await;

        let gap_end = Instant::now();
        for meter in meters {
            let has_recovered = async || meter.has_successes(operations) && meter.accepts_changes();
            if eventually(self.limit, has_recovered).await.is_ok() {
                continue;
            }
            if let Some(stall) = meter.find_stall() {
                return Err(stall);
            }
            self.warn_of_poor_recovery(&meter, operations);
        }

        let mut slowest = self.trial.slowest_recovery.lock();
        *slowest = gap_end.elapsed().max(*slowest);
        Ok(())
    }

    /// Warns if a history has had few successes, and more errors than successes. A workload that is
    /// only slow has few errors.
    fn warn_of_poor_recovery(&self, meter: &ProgressMeter<'_>, wanted_successes: usize) {
        let history = meter.history;
        let successes = history
            .workload_successes()
            .map_or(0, |total| total - meter.earlier_successes);
        let errors = history.count_errors(meter.earlier_operations);

        let enough_successes = wanted_successes.min(DEFAULT_PROGRESS).min(errors);
        if !meter.has_successes(enough_successes) {
            self.incidents.raise_warning(WarningMessage::PoorRecovery {
                successes,
                operations: successes + errors,
                within: self.limit,
            });
        }
    }

    pub(super) fn set_client_timing(&self, timing: ClientTiming) {
        for history in self.trial.histories.lock().iter() {
            history.set_client_timing(timing);
        }
    }

    /// Tells the histories that a fault is healed, so that their clients read the old keys again.
    pub(super) fn notify_fault_ended(&self) {
        for history in self.trial.histories.lock().iter() {
            history.revisit_old_keys();
        }
    }

    /// Warns of each client that has not succeeded since `faults` were healed at `healed_at`. The
    /// progress of the other clients would hide such a client.
    pub(super) async fn warn_of_silent_clients(&self, healed_at: Instant, faults: &str) {
        let have_all_succeeded = async || !self.has_silent_clients(healed_at);
        let deadline = Deadline::after(self.time_until_warning());
        io_thread::within(deadline, eventually(UNLIMITED, have_all_succeeded)).await;

        for history in self.histories() {
            history.warn_of_silent_clients(healed_at, &format!("{faults} had ended"));
        }
    }

    pub(super) fn judge_history_warning(&self) -> IncidentJudgement {
        judge_warning_of_test(Warning::History, self.incidents.policy())
    }

    /// Returns how long clients may go without a success before that is a warning.
    pub(super) fn time_until_warning(&self) -> Duration {
        // A healthy node may need long, for example until TCP retransmits after a long partition.
        // So it gets the whole recovery time if the warning would fail the test.
        match self.judge_history_warning() {
            IncidentJudgement::Fails(_) => self.limit,
            _ => self.time_until_note(),
        }
    }

    /// Returns how long clients may go without a success before a line that fails no test.
    pub(super) fn time_until_note(&self) -> Duration {
        self.limit.min(GRACE_BEFORE_WARNING)
    }

    pub(super) fn has_silent_clients(&self, since: Instant) -> bool {
        self.histories()
            .iter()
            .any(|history| !history.silent_clients(since).is_empty())
    }

    /// Builds the error for a stall of `nodes`. It also checks the histories, because the test will
    /// not get to its own check.
    pub(super) async fn explain_stall(
        &self,
        stall: Stall,
        evidence: &FaultEvidence<'_>,
        nodes: &[Peer],
    ) -> Error {
        let mut lines = vec![self.stall_headline(&stall.kind, evidence)];
        if let Some(outage) = stall.earlier_outage {
            lines.push(format!("an outage had begun earlier: {outage}"));
        }
        if let Some(problem) = stall.last_attempt {
            lines.push(format!("the last attempt: {problem}"));
        }
        let down: Vec<String> = nodes
            .iter()
            .filter(|node| node.handle.current().lifecycle.is_down())
            .map(|node| format!("`{}`", node.handle.id().name))
            .collect();
        if !down.is_empty() {
            lines.push(format!(
                "down, but not through a fault: {}",
                down.join(", ")
            ));
        }
        let obstacles = find_obstacles(nodes, self.limit).await;
        lines.extend(obstacles.iter().map(ToString::to_string));
        let error = evidence.with_files(nemesis_error(DetailedKind::Timeout, lines.join("\n")));

        for history in self.histories() {
            if let Some(why) = find_violation(history).await {
                return error.note(&format!("the history up to here is invalid: {why}"));
            }
        }

        let may_need_more_time =
            !evidence.has_destroyed_data() && down.len() != nodes.len() && obstacles.is_empty();
        let mut hints = Vec::new();
        if may_need_more_time {
            hints.push("if the cluster needs more time, raise `Nemesis::recovery`".to_owned());
        }
        if matches!(stall.kind, StallKind::Outage(_)) {
            hints.push(Warning::hint(&[Warning::History]));
        }
        if hints.is_empty() {
            return error;
        }
        error.hint(hints.join("; "))
    }

    fn stall_headline(&self, kind: &StallKind, evidence: &FaultEvidence<'_>) -> String {
        let what = match kind {
            StallKind::NoSuccess => "no operation succeeded".to_owned(),
            StallKind::NoChange => "the cluster answered reads, but accepted no change".to_owned(),
            StallKind::VacantRole(role) => format!("no node had the role `{role}`"),
            StallKind::Outage(what) => return what.clone(),
        };
        let when = match evidence.describe_episode() {
            Some(faults) => format!("after {faults} had ended"),
            None => "before the first fault".to_owned(),
        };
        let limit = timeouts::format_duration(self.limit);
        format!("{what} within {limit}, {when}")
    }

    /// Copies the list of histories, so that its lock is not held during a wait.
    pub(super) fn histories(&self) -> Vec<Arc<dyn AnyHistory>> {
        self.trial.histories.lock().clone()
    }
}
