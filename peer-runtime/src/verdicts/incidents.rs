//! The list of a scope's incidents.
//!
//! The list holds exits, printed crash reports, lost errors, leaks and caveats. It stores facts and
//! not verdicts, because a later observation or a call of `allow` can change a verdict. So each
//! query judges the entries again.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;
use tokio::sync::watch;

use super::incident::{Incident, JudgedIncident, NestedPeerCrash, PrecedingEndSteps, PrintedCrash};
use super::lost_error::LostError;
use super::pending_warning::{PendingWarning, WarningMessage};
use super::teardown::ServerDrop;
use super::unexpected_exit::UnexpectedExit;
use super::verdict::{
    self, IncidentFacts, IncidentJudgement, ScopeLinkage, SharingTest, VerdictContext,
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
    /// The node and the source location of each panic that the test received before its report
    /// arrived.
    early_receipts: VecDeque<(String, String)>,
    /// The peers whose last start has failed, newest first.
    failed_starts: VecDeque<String>,
    /// If set, the caveats about faults are here instead of in `entries`.
    deferred: Option<Vec<PendingWarning>>,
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
        let (entries, end, early_receipts, failed_starts) = Default::default();
        let list = IncidentList {
            entries,
            prune_threshold: 8 * RETENTION_LIMIT,
            policy,
            end,
            early_receipts,
            failed_starts,
            deferred: None,
        };
        Self {
            list: Mutex::new(list),
            changed: watch::channel(()).0,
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
        let concern = warning.warning_reason();
        self.insert(warning.incident, concern);
    }

    /// Records which crashes the process of `node` that `started` then has not noticed so far, and
    /// withdraws the others.
    pub(crate) fn set_nested_crashes(
        &self,
        node: &Arc<str>,
        started: Instant,
        crashes: Option<Crashes>,
        mut all: Vec<NestedPeerCrash>,
    ) {
        self.list
            .lock()
            .entries
            .retain(|entry| match &entry.incident {
                Incident::NestedCrash {
                    node: of,
                    started: then,
                    crash,
                    ..
                } if (of, *then) == (node, started) => all
                    .iter()
                    .position(|it| it == crash)
                    .map(|at| all.remove(at))
                    .is_some(),
                _ => true,
            });
        all.into_iter().for_each(|crash| {
            self.add(Incident::NestedCrash {
                node: Arc::clone(node),
                started,
                crash,
                crashes,
            })
        });
    }

    fn insert(&self, incident: Incident, in_check: Option<WarningReason>) {
        let mut list = self.list.lock();
        if let Some((deferred, caveat)) = list.deferred.as_mut().zip(as_fault_warning(&incident)) {
            return deferred.push(caveat);
        }
        if let Incident::Printed(printed) = &incident
            && let Some(at) = list
                .early_receipts
                .iter()
                .position(|(node, at)| is_panic_at(printed, node, at))
        {
            list.early_receipts.remove(at);
            printed.is_received.store(true, Ordering::Release);
        }
        if list.entries.len() >= list.prune_threshold {
            list.prune();
        }
        let follows_wait = match (&incident, incident.node()) {
            (Incident::Printed(_) | Incident::Lost(_), Some(node)) => {
                list.end.take_broken_wait(node)
            }
            _ => false,
        };
        list.entries.push(IncidentEntry {
            incident,
            added_at: Instant::now(),
            users: Vec::new(),
            follows_broken_wait: follows_wait,
            check_warning: in_check,
            is_settled: false,
        });
        drop(list);
        self.notify();
    }

    /// Wakes those who watch the list, because an incident is new or has changed.
    pub(crate) fn notify(&self) {
        self.changed.send_replace(());
    }

    pub fn raise_warning(&self, doubt: WarningMessage) -> PendingWarning {
        let caveat = PendingWarning::new(doubt);
        self.add(Incident::PendingWarning(caveat.clone()));
        caveat
    }

    /// Keeps all further caveats about faults out of this scope's verdict. The caller must judge
    /// them.
    pub fn defer_fault_warnings(&self) {
        self.list.lock().deferred.get_or_insert_default();
    }

    /// Returns the deferred caveats about faults, or else all of them. Some may be withdrawn.
    pub fn fault_warnings(&self) -> Vec<PendingWarning> {
        let list = self.list.lock();
        let all = || {
            list.entries
                .iter()
                .filter_map(|entry| as_fault_warning(&entry.incident))
                .collect()
        };
        list.deferred.clone().unwrap_or_else(all)
    }

    /// Records that the test has received a panic as an error. The node has printed that panic
    /// exactly once.
    pub(crate) fn record_panic_received(&self, node: &str, location: &str) {
        let mut list = self.list.lock();
        let is_it = |it: &&Arc<PrintedCrash>| {
            !it.is_received.load(Ordering::Acquire) && is_panic_at(it, node, location)
        };
        if let Some(printed) = list.printed_crashes().rfind(is_it) {
            return printed.is_received.store(true, Ordering::Release);
        }
        list.early_receipts
            .push_front((node.to_owned(), location.to_owned()));
        list.early_receipts.truncate(RETENTION_LIMIT);
    }

    /// Whether the test has received a panic at `location` that the node has not printed.
    pub fn has_unprinted_panic(&self, node: &str, location: &str) -> bool {
        self.list
            .lock()
            .early_receipts
            .iter()
            .any(|(of, at)| of == node && at == location)
    }

    /// Records the error of a start or a restart, if its peer failed to boot.
    pub(crate) fn record_failed_start(&self, error: &Error) {
        if let Some(node) = error.node().filter(|_| error.is_boot_failed()) {
            let mut list = self.list.lock();
            list.failed_starts
                .push_front(node.split('@').take(1).collect());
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

    pub fn has_stopped_before(&self, time: Instant) -> bool {
        self.list
            .lock()
            .end
            .stops
            .iter()
            .any(|(since, _)| *since < time)
    }

    /// Records that the scope began to stop its peers at `since`, except for the peers `others`.
    pub(crate) fn record_stop(&self, since: Instant, others: Vec<Arc<str>>) {
        self.list.lock().end.stops.push((since, others));
    }

    /// Whether what `node` did at the time `at` may follow from the test's teardown.
    pub fn is_in_teardown(&self, node: &str, at: Instant) -> bool {
        self.list.lock().end.is_in_teardown(node, at)
    }

    /// Records that a guard ends a server.
    pub(crate) fn record_server_drop(&self, server: &ServerDrop) {
        self.list.lock().end.record_server_drop(server);
    }

    /// Records that code of the test has returned, after the `teardown` that began with this drop.
    pub(crate) fn record_test_return(&self, teardown: Option<ServerDrop>) {
        let end = &mut self.list.lock().end;
        end.returned_at.get_or_insert_with(Instant::now);
        end.teardowns
            .extend(teardown.map(|first| (first, Instant::now())));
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
        self.list
            .lock()
            .end
            .teardowns
            .iter_mut()
            .for_each(|(first, _)| first.exempt.push(Arc::clone(node)));
    }

    /// Records that the end of the scope fails a wait of `node` at a barrier.
    pub(crate) fn record_broken_wait(&self, node: &str) {
        self.list.lock().end.record_broken_wait(node);
    }

    /// Whether `exit` takes the scope down at once.
    pub(crate) fn is_fatal(&self, exit: &UnexpectedExit) -> bool {
        self.list.lock().is_fatal(exit)
    }

    /// Adds a user to the incidents since `since`. `user` receives the peer of an incident, and its
    /// users so far.
    pub(crate) fn add_sharing_test(
        &self,
        since: Instant,
        user: impl Fn(Option<&str>, &[SharingTest]) -> Option<SharingTest>,
    ) {
        for entry in self
            .list
            .lock()
            .entries
            .iter_mut()
            .rev()
            .take_while(|entry| entry.added_at >= since)
        {
            entry
                .users
                .extend(user(entry.incident.node(), &entry.users));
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
        let during = &list.entries[list.entries.partition_point(|entry| entry.added_at < since)..];
        during
            .iter()
            .filter_map(|entry| list.judge_entry(entry, context, policy))
            .collect()
    }

    /// Returns the incidents that are not silent and that no earlier call has returned, except
    /// those for which `waits` is true. It omits the exits that have taken the scope down, which
    /// are reported at once.
    pub fn settle(
        &self,
        context: VerdictContext,
        waits: impl Fn(&JudgedIncident) -> bool,
    ) -> Vec<JudgedIncident> {
        let (mut list, mut all) = (self.list.lock(), Vec::new());
        for at in 0..list.entries.len() {
            let judged = list.judge_if_unreported(&list.entries[at], context);
            // A user that is still running may not expect what the earlier users have excused.
            if judged
                .as_ref()
                .map_or(!list.awaits_users(&list.entries[at]), |judged| {
                    !waits(judged)
                })
            {
                list.entries[at].is_settled = true;
                all.extend(judged);
            }
        }
        all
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
        let is_linked = |exit: &UnexpectedExit| {
            !matches!(
                exit.peer.linkage,
                ScopeLinkage::Starting | ScopeLinkage::Unlinked
            )
        };
        let exit = |entry: &IncidentEntry| match &entry.incident {
            Incident::Exit(exit)
                if is_linked(exit) && !exit.is_tool_result() && entry.check_warning.is_none() =>
            {
                Some(Arc::clone(exit))
            }
            _ => None,
        };
        self.list.lock().entries.iter().filter_map(exit).collect()
    }

    pub fn printed_crashes(&self) -> Vec<Arc<PrintedCrash>> {
        self.list.lock().printed_crashes().cloned().collect()
    }

    pub fn lost_errors(&self) -> Vec<Arc<LostError>> {
        let lost = |entry: &IncidentEntry| match &entry.incident {
            Incident::Lost(lost) if entry.check_warning.is_none() => Some(Arc::clone(lost)),
            _ => None,
        };
        self.list.lock().entries.iter().filter_map(lost).collect()
    }

    /// Returns a receiver that is notified of each new or changed incident.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }
}

impl IncidentList {
    fn printed_crashes(&self) -> impl DoubleEndedIterator<Item = &Arc<PrintedCrash>> {
        self.entries
            .iter()
            .filter_map(|entry| match &entry.incident {
                Incident::Printed(printed) => Some(printed),
                _ => None,
            })
    }

    fn is_fatal(&self, exit: &UnexpectedExit) -> bool {
        exit.with_facts(
            Instant::now(),
            self.end.explains_exit(&exit.node, exit.at),
            |end| end.takes_scope_down(),
        )
    }

    /// Other tests have no say about the private peers of a test.
    fn users<'a>(&self, entry: &'a IncidentEntry) -> &'a [SharingTest] {
        if self.end.is_shared(entry.incident.node(), entry.added_at) {
            &entry.users
        } else {
            &[]
        }
    }

    fn awaits_users(&self, entry: &IncidentEntry) -> bool {
        let outlives =
            |handover: &OwnerHandover| handover.covers(entry.incident.node(), entry.added_at);
        !entry.users.is_empty() && self.end.handover.as_ref().is_none_or(outlives)
    }

    fn judge_entry(
        &self,
        entry: &IncidentEntry,
        context: VerdictContext,
        policy: IncidentPolicy,
    ) -> Option<JudgedIncident> {
        let IncidentEntry {
            incident,
            added_at: added,
            ..
        } = entry;
        let follows = PrecedingEndSteps {
            scope_end: self.end.explains(incident, *added),
            teardown: self.end.follows_teardown(incident, *added),
            broken_wait: entry.follows_broken_wait,
        };
        let judge = |policy| match entry.check_warning {
            Some(concern) => verdict::judge(IncidentFacts::Other(concern), context, policy),
            None => incident.judge(follows, context, policy),
        };
        let owner = self
            .end
            .owner_policy(incident.node(), *added, self.policy)
            .merge(policy);
        let (verdict, decided_by) =
            verdict::judge_for_sharing_tests(judge, owner, self.users(entry));
        (verdict != IncidentJudgement::Expected).then(|| JudgedIncident {
            incident: entry.incident.clone(),
            verdict,
            is_in_check: entry.check_warning.is_some(),
            decided_by,
            preceding_drop: self.end.dropped_before(&entry.incident),
        })
    }

    fn judge_if_unreported(
        &self,
        entry: &IncidentEntry,
        context: VerdictContext,
    ) -> Option<JudgedIncident> {
        let is_reported = entry.is_settled
            || matches!(&entry.incident, Incident::Exit(exit) if self.is_fatal(exit));
        if is_reported {
            None
        } else {
            self.judge_entry(entry, context, IncidentPolicy::default())
        }
    }

    /// Removes the silent entries that cannot explain a failure, and the middle of each long series
    /// of warnings.
    fn prune(&mut self) {
        let (now, mut counts, mut seen) = (Instant::now(), HashMap::new(), HashMap::new());
        let kinds: Vec<_> = self
            .entries
            .iter()
            .map(|entry| {
                self.judge_if_unreported(entry, VerdictContext::Test)
                    .map(|it| it.warning_kind())
            })
            .collect();
        kinds
            .iter()
            .for_each(|kind| *counts.entry(*kind).or_insert(0) += 1);
        let mut kinds = kinds.into_iter();
        self.entries.retain(|entry| {
            let kind = kinds.next().flatten();
            let number = *seen.entry(kind).and_modify(|seen| *seen += 1).or_insert(1);
            match (&entry.incident, kind) {
                // A test can excuse each of these separately, so any one of them may decide its
                // verdict.
                (_, Some(None | Some(Warning::History | Warning::Fault))) => true,
                (Incident::Printed(_) | Incident::Lost(_), _) | (_, Some(_)) => {
                    number <= RETENTION_LIMIT || number + RETENTION_LIMIT > counts[&kind]
                }
                (Incident::Exit(exit), None) => {
                    exit.may_explain_failure_at(now) && !exit.is_tool_result()
                }
                (_, None) => false,
            }
        });
        self.prune_threshold = self.prune_threshold.max(2 * self.entries.len());
    }
}

fn as_fault_warning(incident: &Incident) -> Option<PendingWarning> {
    let Incident::PendingWarning(caveat) = incident else {
        return None;
    };
    matches!(
        Warning::for_message(caveat.message()),
        Warning::Fault | Warning::Clock
    )
    .then(|| caveat.clone())
}

/// Compares only the file and the line, because some panic hooks print no column.
fn is_panic_at(printed: &PrintedCrash, node: &str, location: &str) -> bool {
    let is_same = |own: &String| own.split(':').take(2).eq(location.split(':').take(2));
    *printed.node == *node
        && printed
            .report
            .lock()
            .as_ref()
            .is_some_and(|it| it.location.as_ref().is_some_and(is_same))
}
