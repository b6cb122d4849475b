//! The list of a scope's incidents.
//!
//! The list holds exits, printed crash reports, lost errors, leaks and pending warnings. It stores
//! facts and not verdicts, because a later observation or a call of `allow` can change a verdict.
//! So each query judges the entries again. An entry is *settled* once the end of a scope has dealt
//! with it, and is not reported again.
//!
//! A peer of a group or of the executable is shared. The *users* of its incident are the tests that
//! could use the peer at that time, and their policies take part in the verdict.
//!
//! A panic in a call reaches the origin twice, in either order: as the error of the call, and as a
//! report in the node's output. The list matches the two by node and source location, so that a
//! panic which the test has received is silent.

use std::collections::{HashMap, VecDeque};
use std::mem;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use peer_base::diag::location::without_column;
use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;
use tokio::sync::watch;

use super::incident::{Incident, JudgedIncident, NestedPeerCrash, PrecedingEndSteps, PrintedCrash};
use super::lost_error::LostError;
use super::pending_warning::{PendingWarning, WarningMessage};
use super::teardown::ServerDrop;
use super::unexpected_exit::UnexpectedExit;
use super::verdict::{
    self, ExitFacts, IncidentFacts, IncidentJudgement, ScopeLinkage, SharingTest, VerdictContext,
    WarningReason,
};
use super::warning::{IncidentPolicy, Warning};
use crate::options::Crashes;

pub(crate) use scope_end::OwnerHandover;
use scope_end::ScopeEndSteps;

mod scope_end;
#[cfg(test)]
mod tests;

/// How many of the oldest and of the newest warnings of one kind are kept. A server that catches
/// its panics can cause any number of them.
const RETENTION_LIMIT: usize = 128;

/// The number of entries at which the list is first pruned.
const FIRST_PRUNE_THRESHOLD: usize = 8 * RETENTION_LIMIT;

pub struct Incidents {
    list: Mutex<IncidentList>,
    changed: watch::Sender<()>,
}

struct IncidentList {
    entries: Vec<IncidentEntry>,
    /// The number of entries at which those that no report needs are removed.
    prune_threshold: usize,
    policy: IncidentPolicy,
    end: ScopeEndSteps,
    /// The panics that the test received before their reports arrived, newest first.
    early_receipts: VecDeque<PanicReceipt>,
    /// The peers whose last start has failed, newest first.
    failed_starts: VecDeque<String>,
    /// If set, the warnings about faults are here instead of in `entries`.
    deferred: Option<Vec<PendingWarning>>,
}

/// A panic that the test has received as an error.
struct PanicReceipt {
    node: String,
    location: String,
}

/// The entries that [`IncidentList::prune`] counts as one series.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum PruneClass {
    /// Silent, or already reported.
    Silent,
    Warning(Warning),
    /// A failure that no test can allow.
    Failure,
}

struct IncidentEntry {
    incident: Incident,
    added_at: Instant,
    /// The tests that could use the peer at that time. Each is added when it ends.
    users: Vec<SharingTest>,
    /// Whether this is the first report of its node since the end of the scope failed a wait of
    /// that node.
    follows_broken_wait: bool,
    /// For a warning of one check of an exploration, what that check has found.
    check_warning: Option<WarningReason>,
    /// Whether the end of a scope has dealt with it.
    is_settled: bool,
}

impl Incidents {
    pub fn new(policy: IncidentPolicy) -> Self {
        let list = IncidentList {
            entries: Vec::new(),
            prune_threshold: FIRST_PRUNE_THRESHOLD,
            policy,
            end: ScopeEndSteps::default(),
            early_receipts: VecDeque::new(),
            failed_starts: VecDeque::new(),
            deferred: None,
        };

        let (changed, _) = watch::channel(());
        Self {
            list: Mutex::new(list),
            changed,
        }
    }

    pub fn policy(&self) -> IncidentPolicy {
        self.list.lock().policy
    }

    pub fn add_policy(&self, policy: IncidentPolicy) {
        let mut list = self.list.lock();
        list.policy = list.policy.merge(policy);
    }

    /// Records that the owner of the scope has ended.
    pub(crate) fn record_handover(&self, handover: OwnerHandover) {
        self.list.lock().end.handover.get_or_insert(handover);
    }

    /// Records that the stop at the exit of the executable begins. It happens during no test, so
    /// only the owner of the scope can allow the warnings that it causes.
    pub(crate) fn begin_last_stop(&self) {
        self.list
            .lock()
            .end
            .last_stop_at
            .get_or_insert_with(Instant::now);
    }

    pub(crate) fn add(&self, incident: Incident) {
        self.insert(incident, None);
    }

    /// Adds a warning of one check of an exploration, whose own scope has ended.
    pub fn add_check_warning(&self, warning: JudgedIncident) {
        let reason = warning.verdict.warning_reason();
        self.insert(warning.incident, reason);
    }

    /// Replaces the nested crashes of one process of `node` with `unnoticed`, the crashes of its
    /// peers that it has not noticed so far. `spawned_at` identifies that process.
    pub(crate) fn set_nested_crashes(
        &self,
        node: &Arc<str>,
        spawned_at: Instant,
        crashes: Option<Crashes>,
        unnoticed: Vec<NestedPeerCrash>,
    ) {
        let unrecorded = self
            .list
            .lock()
            .retain_nested_crashes(node, spawned_at, unnoticed);

        for crash in unrecorded {
            self.add(Incident::NestedCrash {
                node: Arc::clone(node),
                started: spawned_at,
                crash,
                crashes,
            });
        }
    }

    fn insert(&self, incident: Incident, check_warning: Option<WarningReason>) {
        let mut list = self.list.lock();
        // Deferred warnings stay out of this scope's verdict. The caller of `defer_fault_warnings`
        // judges them.
        if let Some(deferred) = &mut list.deferred
            && let Some(warning) = as_fault_warning(&incident)
        {
            deferred.push(warning);
            return;
        }

        // The repetitions of a note would displace the warnings of its kind when the list is
        // pruned.
        if list.has_same_note(&incident) {
            return;
        }

        // A panic can reach the test as the error of a call before its printed report is read.
        if let Incident::Printed(printed) = &incident {
            list.apply_early_receipt(printed);
        }
        if list.entries.len() >= list.prune_threshold {
            list.prune();
        }

        let follows_broken_wait = match (&incident, incident.node()) {
            (Incident::Printed(_) | Incident::Lost(_), Some(node)) => {
                list.end.take_broken_wait(node)
            }
            _ => false,
        };
        list.entries.push(IncidentEntry {
            incident,
            added_at: Instant::now(),
            users: Vec::new(),
            follows_broken_wait,
            check_warning,
            is_settled: false,
        });

        drop(list);
        self.notify();
    }

    /// Wakes those who watch the list, because an incident is new or has changed.
    pub(crate) fn notify(&self) {
        self.changed.send_replace(());
    }

    pub fn raise_warning(&self, message: WarningMessage) -> PendingWarning {
        let warning = PendingWarning::new(message);
        self.add(Incident::PendingWarning(warning.clone()));
        warning
    }

    /// Keeps all further warnings about faults out of this scope's verdict. The caller must judge
    /// them.
    pub fn defer_fault_warnings(&self) {
        self.list.lock().deferred.get_or_insert_default();
    }

    /// Returns the deferred warnings about faults, or else all of them. Some may be withdrawn.
    pub fn fault_warnings(&self) -> Vec<PendingWarning> {
        let list = self.list.lock();
        if let Some(deferred) = &list.deferred {
            return deferred.clone();
        }

        list.entries
            .iter()
            .filter_map(|entry| as_fault_warning(&entry.incident))
            .collect()
    }

    /// Records that the test has received a panic as an error. The node has printed that panic
    /// exactly once.
    pub(crate) fn record_panic_received(&self, node: &str, location: &str) {
        let mut list = self.list.lock();
        let unreceived = list.printed_crashes().rfind(|printed| {
            !printed.is_received.load(Ordering::Acquire) && is_panic_at(printed, node, location)
        });
        if let Some(printed) = unreceived {
            printed.is_received.store(true, Ordering::Release);
            return;
        }

        list.early_receipts.push_front(PanicReceipt {
            node: node.to_owned(),
            location: location.to_owned(),
        });
        list.early_receipts.truncate(RETENTION_LIMIT);
    }

    /// Whether the test has received a panic at `location` that the node has not printed.
    pub fn has_unprinted_panic(&self, node: &str, location: &str) -> bool {
        self.list
            .lock()
            .early_receipts
            .iter()
            .any(|receipt| receipt.node == node && receipt.location == location)
    }

    /// Records the error of a start or a restart, if its peer failed to boot.
    pub(crate) fn record_failed_start(&self, error: &Error) {
        if let Some(node) = error.node()
            && error.is_boot_failed()
        {
            let name = node.split_once('@').map_or(node, |(name, _host)| name);
            let mut list = self.list.lock();
            list.failed_starts.push_front(name.to_owned());
            list.failed_starts.truncate(RETENTION_LIMIT);
        }
    }

    /// Records that another start of `node` has begun.
    pub(crate) fn clear_failed_start(&self, node: &str) {
        self.list
            .lock()
            .failed_starts
            .retain(|failed| failed != node);
    }

    /// The names of the peers whose last start has failed.
    pub fn failed_starts(&self) -> VecDeque<String> {
        self.list.lock().failed_starts.clone()
    }

    /// Whether output that the origin read at `read_at` was printed after the scope had begun to
    /// stop its peers.
    pub fn is_printed_after_stop(&self, read_at: Instant) -> bool {
        self.list.lock().end.is_printed_after_stop(read_at)
    }

    /// Records that the scope has begun to stop its peers. That stop cannot explain the exits of
    /// the `exempt` peers. By `output_read_at`, the origin had read the output from before the stop.
    pub(crate) fn record_stop(
        &self,
        began_at: Instant,
        output_read_at: Instant,
        exempt: Vec<Arc<str>>,
    ) {
        self.list
            .lock()
            .end
            .record_stop(began_at, output_read_at, exempt);
    }

    /// Whether what `node` did at `time` may follow from the test's teardown.
    pub fn is_in_teardown(&self, node: &str, time: Instant) -> bool {
        self.list.lock().end.is_in_teardown(node, time)
    }

    /// Records that a guard ends a server.
    pub(crate) fn record_server_drop(&self, server: &ServerDrop) {
        self.list.lock().end.record_server_drop(server);
    }

    /// Records that code of the test has returned. If a teardown led up to that return,
    /// `first_drop` is the drop with which it began.
    pub(crate) fn record_test_return(&self, first_drop: Option<ServerDrop>) {
        self.list.lock().end.record_test_return(first_drop);
    }

    /// Records that tests may use all peers of the scope from now on, as after the init hook of a
    /// group.
    pub(crate) fn open_to_tests(&self) {
        self.list.lock().end.is_open_to_tests = true;
    }

    pub(crate) fn is_open_to_tests(&self) -> bool {
        self.list.lock().end.is_open_to_tests
    }

    /// Records that `node` outlives the scope, so that no teardown excuses its crash.
    pub(crate) fn exempt_from_teardown(&self, node: &Arc<str>) {
        self.list.lock().end.exempt_from_teardown(node);
    }

    /// Records that the end of the scope fails a wait of `node` at a barrier.
    pub(crate) fn record_broken_wait(&self, node: &str) {
        self.list.lock().end.record_broken_wait(node);
    }

    /// Whether `exit` takes the scope down at once.
    pub(crate) fn is_fatal(&self, exit: &UnexpectedExit) -> bool {
        self.list.lock().is_fatal(exit)
    }

    /// Adds a user to the incidents since `since`. `user_for` receives the peer of an incident and
    /// its users so far, and returns the user to add, if any.
    pub(crate) fn add_sharing_test(
        &self,
        since: Instant,
        user_for: impl Fn(Option<&str>, &[SharingTest]) -> Option<SharingTest>,
    ) {
        let mut list = self.list.lock();
        // The entries are ordered by `added_at`.
        for entry in list.entries.iter_mut().rev() {
            if entry.added_at < since {
                break;
            }
            if let Some(user) = user_for(entry.incident.node(), &entry.users) {
                entry.users.push(user);
            }
        }
    }

    /// Returns the incidents since `since` that are not silent, oldest first. `policy` applies
    /// beside the scope's own.
    pub fn judge_since(
        &self,
        since: Instant,
        context: VerdictContext,
        policy: IncidentPolicy,
    ) -> Vec<JudgedIncident> {
        let list = self.list.lock();
        let first = list.entries.partition_point(|entry| entry.added_at < since);
        list.entries[first..]
            .iter()
            .filter_map(|entry| list.judge_entry(entry, context, policy))
            .collect()
    }

    /// Like [`judge_since`](Self::judge_since), for the incidents that were added during `period`.
    pub fn judge_between(
        &self,
        period: Range<Instant>,
        context: VerdictContext,
        policy: IncidentPolicy,
    ) -> Vec<JudgedIncident> {
        let list = self.list.lock();
        list.entries
            .iter()
            .filter(|entry| period.contains(&entry.added_at))
            .filter_map(|entry| list.judge_entry(entry, context, policy))
            .collect()
    }

    /// Returns the incidents that are not silent and that no earlier call has returned. Those for
    /// which `must_wait` is true are left for a later call. It omits the exits that have taken the
    /// scope down, which are reported at once.
    pub fn settle(
        &self,
        context: VerdictContext,
        must_wait: impl Fn(&JudgedIncident) -> bool,
    ) -> Vec<JudgedIncident> {
        let mut list = self.list.lock();
        let mut settled = Vec::new();

        for index in 0..list.entries.len() {
            let entry = &list.entries[index];
            match list.judge_if_unreported(entry, context) {
                Some(judged) if must_wait(&judged) => continue,
                Some(judged) => settled.push(judged),
                // A user that is still running may not expect what the earlier users have excused.
                None if list.awaits_users(entry) => continue,
                None => {}
            }
            list.entries[index].is_settled = true;
        }

        settled
    }

    /// Returns what [`settle`](Self::settle) would return now.
    pub fn unsettled(&self) -> Vec<JudgedIncident> {
        let list = self.list.lock();
        list.entries
            .iter()
            .filter_map(|entry| list.judge_if_unreported(entry, VerdictContext::Test))
            .collect()
    }

    /// Whether the scope would fail if it ended now.
    pub fn has_failure(&self) -> bool {
        self.unsettled().iter().any(JudgedIncident::fails)
    }

    /// Returns the exits of linked peers that a failed test should consider, in the order in which
    /// they were reported.
    pub fn linked_exits(&self) -> Vec<Arc<UnexpectedExit>> {
        let mut exits = Vec::new();
        for incident in self.list.lock().own_incidents() {
            if let Incident::Exit(exit) = incident
                && is_of_linked_peer(exit)
                && !exit.is_tool_result()
            {
                exits.push(Arc::clone(exit));
            }
        }
        exits
    }

    pub fn printed_crashes(&self) -> Vec<Arc<PrintedCrash>> {
        self.list.lock().printed_crashes().cloned().collect()
    }

    pub fn lost_errors(&self) -> Vec<Arc<LostError>> {
        self.list
            .lock()
            .own_incidents()
            .filter_map(|incident| match incident {
                Incident::Lost(lost) => Some(Arc::clone(lost)),
                _ => None,
            })
            .collect()
    }

    /// Returns a receiver that is notified of each new or changed incident.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }
}

impl IncidentList {
    /// The incidents of this scope itself, without those from the checks of an exploration.
    fn own_incidents(&self) -> impl Iterator<Item = &Incident> {
        self.entries
            .iter()
            .filter(|entry| entry.check_warning.is_none())
            .map(|entry| &entry.incident)
    }

    fn printed_crashes(&self) -> impl DoubleEndedIterator<Item = &Arc<PrintedCrash>> {
        self.entries
            .iter()
            .filter_map(|entry| match &entry.incident {
                Incident::Printed(printed) => Some(printed),
                _ => None,
            })
    }

    /// Marks a new report as received, if the test already has its panic. That uses the receipt up.
    fn apply_early_receipt(&mut self, printed: &PrintedCrash) {
        let position = self
            .early_receipts
            .iter()
            .position(|receipt| is_panic_at(printed, &receipt.node, &receipt.location));
        if let Some(position) = position {
            self.early_receipts.remove(position);
            printed.is_received.store(true, Ordering::Release);
        }
    }

    /// Withdraws the nested crashes of one process that are not in `unnoticed`. Returns the crashes
    /// of `unnoticed` that have no entry yet.
    fn retain_nested_crashes(
        &mut self,
        name: &Arc<str>,
        spawned_at: Instant,
        mut unnoticed: Vec<NestedPeerCrash>,
    ) -> Vec<NestedPeerCrash> {
        for entry in mem::take(&mut self.entries) {
            if let Incident::NestedCrash {
                node,
                started,
                crash,
                ..
            } = &entry.incident
                && node == name
                && *started == spawned_at
            {
                let Some(position) = unnoticed.iter().position(|other| other == crash) else {
                    // The node has noticed this crash meanwhile.
                    continue;
                };
                unnoticed.remove(position);
            }
            self.entries.push(entry);
        }

        unnoticed
    }

    fn is_fatal(&self, exit: &UnexpectedExit) -> bool {
        let observed = exit.observations.until(Instant::now());
        let facts = ExitFacts {
            follows_scope_end: self.end.explains_exit(&exit.node, exit.at),
            ..exit.facts(&observed)
        };
        facts.takes_scope_down()
    }

    /// Returns the users whose policies count for `entry`. The private peer of a test has none.
    fn users<'a>(&self, entry: &'a IncidentEntry) -> &'a [SharingTest] {
        if self.end.is_shared(entry.incident.node(), entry.added_at) {
            &entry.users
        } else {
            &[]
        }
    }

    /// Whether `entry` has users, and tests that are still running may be added to them.
    fn awaits_users(&self, entry: &IncidentEntry) -> bool {
        if entry.users.is_empty() {
            return false;
        }

        match &self.end.handover {
            Some(handover) => handover.covers(entry.incident.node(), entry.added_at),
            // The owner of the scope has not ended yet, so any of its peers can get more users.
            None => true,
        }
    }

    /// Returns `None` if the incident is silent. `extra_policy` applies beside that of its owner.
    fn judge_entry(
        &self,
        entry: &IncidentEntry,
        context: VerdictContext,
        extra_policy: IncidentPolicy,
    ) -> Option<JudgedIncident> {
        let incident = &entry.incident;
        let follows = PrecedingEndSteps {
            scope_end: self.end.explains(incident, entry.added_at),
            teardown: self.end.follows_teardown(incident, entry.added_at),
            broken_wait: entry.follows_broken_wait,
        };
        let judge_with = |policy| match entry.check_warning {
            Some(reason) => verdict::judge(IncidentFacts::Other(reason), context, policy),
            None => incident.judge(follows, context, policy),
        };

        let owner_policy = self
            .end
            .owner_policy(incident.node(), entry.added_at, self.policy)
            .merge(extra_policy);
        let (verdict, decided_by) =
            verdict::judge_for_sharing_tests(judge_with, owner_policy, self.users(entry));
        if verdict == IncidentJudgement::Expected {
            return None;
        }

        Some(JudgedIncident {
            incident: incident.clone(),
            verdict,
            is_in_check: entry.check_warning.is_some(),
            decided_by,
            preceding_drop: self.end.dropped_before(incident),
        })
    }

    /// Returns `None` if the incident is silent, or has already been reported.
    fn judge_if_unreported(
        &self,
        entry: &IncidentEntry,
        context: VerdictContext,
    ) -> Option<JudgedIncident> {
        // An exit that takes the scope down is reported when it happens.
        let is_reported = entry.is_settled
            || matches!(&entry.incident, Incident::Exit(exit) if self.is_fatal(exit));
        if is_reported {
            None
        } else {
            self.judge_entry(entry, context, IncidentPolicy::default())
        }
    }

    /// Whether `incident` is a note about a call or a receive that the list has already.
    fn has_same_note(&self, incident: &Incident) -> bool {
        let Incident::PendingWarning(note) = incident else {
            return false;
        };
        let is_same = |entry: &IncidentEntry| match &entry.incident {
            Incident::PendingWarning(known) => known.message() == note.message(),
            _ => false,
        };
        note.message().is_note_about_traffic() && self.entries.iter().any(is_same)
    }

    /// Removes the silent entries that cannot explain a failure, and the middle of each long series
    /// of warnings, or of silent reports and lost errors.
    fn prune(&mut self) {
        let now = Instant::now();
        let classes: Vec<_> = self
            .entries
            .iter()
            .map(|entry| self.prune_class(entry))
            .collect();
        let mut totals = HashMap::new();
        for class in &classes {
            *totals.entry(*class).or_insert(0) += 1;
        }

        let mut seen_counts = HashMap::new();
        for (entry, class) in mem::take(&mut self.entries).into_iter().zip(classes) {
            let ordinal = seen_counts.entry(class).or_insert(0);
            *ordinal += 1;
            let is_among_oldest = *ordinal <= RETENTION_LIMIT;
            let is_among_newest = *ordinal + RETENTION_LIMIT > totals[&class];

            let is_kept = match class {
                // A test can excuse each of these separately, so any one of them may decide its
                // verdict.
                PruneClass::Failure | PruneClass::Warning(Warning::History | Warning::Fault) => {
                    true
                }
                PruneClass::Warning(_) => is_among_oldest || is_among_newest,
                PruneClass::Silent => match &entry.incident {
                    Incident::Printed(_) | Incident::Lost(_) => is_among_oldest || is_among_newest,
                    Incident::Exit(exit) => {
                        exit.may_explain_failure_at(now) && !exit.is_tool_result()
                    }
                    Incident::ChildCrash { .. }
                    | Incident::NestedCrash { .. }
                    | Incident::NestedWarning { .. }
                    | Incident::Leak(_)
                    | Incident::PendingWarning(_) => false,
                },
            };
            if is_kept {
                self.entries.push(entry);
            }
        }

        // Let the list double before the next pruning, in case most of its entries must stay.
        self.prune_threshold = self.prune_threshold.max(2 * self.entries.len());
    }

    fn prune_class(&self, entry: &IncidentEntry) -> PruneClass {
        let Some(judged) = self.judge_if_unreported(entry, VerdictContext::Test) else {
            return PruneClass::Silent;
        };
        match judged.warning_kind() {
            Some(kind) => PruneClass::Warning(kind),
            None => PruneClass::Failure,
        }
    }
}

fn is_of_linked_peer(exit: &UnexpectedExit) -> bool {
    !matches!(
        exit.peer.linkage,
        ScopeLinkage::Starting | ScopeLinkage::Unlinked
    )
}

fn as_fault_warning(incident: &Incident) -> Option<PendingWarning> {
    let Incident::PendingWarning(warning) = incident else {
        return None;
    };
    if warning.message().is_note() {
        return None;
    }
    match Warning::for_message(warning.message()) {
        Warning::Fault | Warning::Clock => Some(warning.clone()),
        _ => None,
    }
}

/// Whether `node` has printed this report, and the report names the source `location`.
fn is_panic_at(printed: &PrintedCrash, node: &str, location: &str) -> bool {
    if *printed.node != *node {
        return false;
    }

    let report = printed.report.lock();
    let Some(printed_location) = report.as_ref().and_then(|report| report.location.as_ref()) else {
        return false;
    };
    // Some panic hooks print no column.
    without_column(printed_location) == without_column(location)
}
