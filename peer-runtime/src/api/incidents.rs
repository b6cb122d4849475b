//! The list of a scope's incidents.
//!
//! The list holds exits, printed crash reports, leaks and caveats. It stores facts and not verdicts, because a later
//! observation or a call of `allow` can change a verdict. So each query judges the entries again.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;
use tokio::sync::watch;

use self::scope_end::ScopeEnd;
use crate::api::incident::{Incident, Judged, PrintedCrash};
use crate::api::teardown::ServerDrop;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::verdict::{self, Bond, Concern, Context, Facts, Judgement};
use crate::api::warning::{Policy, Warning};
use crate::diag::caveat::{Caveat, Doubt};

mod scope_end;
#[cfg(test)]
mod tests;

/// How many of the oldest and of the newest warnings of one kind are kept. A server that catches its panics can cause any
/// number of them.
const KEPT: usize = 128;

pub struct Incidents {
    list: Mutex<List>,
    changed: watch::Sender<()>,
}

struct List {
    entries: Vec<Entry>,
    /// The number of entries at which those that no report needs are removed.
    limit: usize,
    policy: Policy,
    end: ScopeEnd,
    /// The node and the source location of each panic that the test received before its report arrived.
    early_receipts: VecDeque<(String, String)>,
    /// The first line of the error of each failed start, newest first. It names the peer and the reason.
    failed_starts: VecDeque<String>,
}

struct Entry {
    incident: Incident,
    added: Instant,
    /// The policies of the tests that shared the peer at that time.
    policy: Policy,
    /// The first of those tests that was strict.
    strict_test: Option<Arc<str>>,
    /// For a warning of one check of an exploration, what that check has found.
    in_check: Option<Concern>,
    /// Whether the end of a scope has dealt with it.
    is_settled: bool,
}

impl Incidents {
    pub fn new(policy: Policy) -> Self {
        let (entries, end, early_receipts, failed_starts) = Default::default();
        let list = List { entries, limit: 8 * KEPT, policy, end, early_receipts, failed_starts };
        Self { list: Mutex::new(list), changed: watch::channel(()).0 }
    }

    pub fn policy(&self) -> Policy {
        self.list.lock().policy
    }

    pub fn add_policy(&self, policy: Policy) {
        let mut list = self.list.lock();
        list.policy = list.policy.and(policy);
    }

    /// Records that the owner of the scope has ended. Only `policy` applies to later incidents, because it is chance which
    /// test starts a peer that all tests share.
    pub(crate) fn hand_over(&self, policy: Policy) {
        self.list.lock().end.afterwards.get_or_insert((Instant::now(), policy));
    }

    /// Records that the stop at the exit of the executable begins. It happens during no test, so only the owner of the
    /// scope can allow the warnings that it causes.
    pub(crate) fn begin_last_stop(&self) {
        self.list.lock().end.last_stop.get_or_insert_with(Instant::now);
    }

    pub(crate) fn add(&self, incident: Incident) {
        self.insert(incident, None);
    }

    /// Adds a warning of one check of an exploration, whose own scope has ended.
    pub fn add_of_check(&self, warning: Judged) {
        let concern = warning.concern();
        self.insert(warning.incident, concern);
    }

    fn insert(&self, incident: Incident, in_check: Option<Concern>) {
        let mut list = self.list.lock();
        if let Incident::Printed(printed) = &incident
            && let Some(at) = list.early_receipts.iter().position(|(node, at)| is_panic_at(printed, node, at))
        {
            list.early_receipts.remove(at);
            printed.is_received.store(true, Ordering::Release);
        }
        if list.entries.len() >= list.limit {
            list.shrink();
        }
        let (added, policy) = (Instant::now(), Policy::default());
        list.entries.push(Entry { incident, added, policy, strict_test: None, in_check, is_settled: false });
        drop(list);
        self.notify();
    }

    /// Wakes those who watch the list, because an incident is new or has changed.
    pub(crate) fn notify(&self) {
        self.changed.send_replace(());
    }

    pub fn raise(&self, doubt: Doubt) -> Caveat {
        let caveat = Caveat::new(doubt);
        self.add(Incident::Caveat(caveat.clone()));
        caveat
    }

    /// Records that the test has received a panic as an error. The node has printed that panic exactly once.
    pub(crate) fn panic_received(&self, node: &str, location: &str) {
        let mut list = self.list.lock();
        let is_it =
            |it: &&Arc<PrintedCrash>| !it.is_received.load(Ordering::Acquire) && is_panic_at(it, node, location);
        if let Some(printed) = list.printed().rfind(is_it) {
            return printed.is_received.store(true, Ordering::Release);
        }
        list.early_receipts.push_front((node.to_owned(), location.to_owned()));
        list.early_receipts.truncate(KEPT);
    }

    /// Whether the test has received a panic at `location` that the node has not printed.
    pub fn has_received(&self, node: &str, location: &str) -> bool {
        self.list.lock().early_receipts.iter().any(|(of, at)| of == node && at == location)
    }

    /// Records the error of a start or a restart, if its peer failed to boot.
    pub(crate) fn start_failed(&self, error: &Error) {
        if error.is_boot_failed() {
            let (text, mut list) = (error.to_string(), self.list.lock());
            list.failed_starts.push_front(text.lines().take(1).collect());
            list.failed_starts.truncate(KEPT);
        }
    }

    /// Whether a failure `message` quotes the error of a failed start, as that of `expect` does.
    pub fn is_failed_start(&self, message: &str) -> bool {
        self.list.lock().failed_starts.iter().any(|error| message.contains(error))
    }

    pub fn has_stopped_before(&self, time: Instant) -> bool {
        self.list.lock().end.stops.iter().any(|(since, _)| *since < time)
    }

    /// Records that the scope began to stop its peers at `since`, except for the peers `others`.
    pub(crate) fn stop(&self, since: Instant, others: Vec<Arc<str>>) {
        self.list.lock().end.stops.push((since, others));
    }

    /// Whether what `node` did at the time `at` may follow from the test's teardown.
    pub fn is_in_teardown(&self, node: &str, at: Instant) -> bool {
        self.list.lock().end.is_in_teardown(node, at)
    }

    /// Records that a guard ends a server.
    pub(crate) fn dropped(&self, server: &ServerDrop) {
        self.list.lock().end.dropped(server);
    }

    /// Records that code of the test has returned, after the `teardown` that began with this drop.
    pub(crate) fn returned(&self, teardown: Option<ServerDrop>) {
        let end = &mut self.list.lock().end;
        end.returned.get_or_insert_with(Instant::now);
        end.teardowns.extend(teardown.map(|first| (first, Instant::now())));
    }

    /// Records that the init hook of a group has passed.
    pub(crate) fn opened(&self) {
        self.list.lock().end.is_of_group = true;
    }

    /// Records that `node` outlives the scope, so that no teardown excuses its crash.
    pub(crate) fn spare(&self, node: &Arc<str>) {
        self.list.lock().end.teardowns.iter_mut().for_each(|(first, _)| first.exempt.push(Arc::clone(node)));
    }

    /// Records that the end of the scope fails a wait of `node` at a barrier, with an error that contains `text`.
    pub(crate) fn break_wait(&self, node: &str, text: String) {
        self.list.lock().end.break_wait(node, text);
    }

    /// Whether `exit` takes the scope down at once.
    pub(crate) fn is_fatal(&self, exit: &UnexpectedExit) -> bool {
        self.list.lock().is_fatal(exit)
    }

    /// Applies `policy` also to the incidents since `since`. It is that of `test`, which has shared the scope's peers.
    pub(crate) fn share(&self, test: &str, since: Instant, policy: Policy) {
        let mut list = self.list.lock();
        for entry in list.entries.iter_mut().rev().take_while(|entry| entry.added >= since) {
            entry.policy = entry.policy.and(policy);
            if policy.is_strict {
                entry.strict_test.get_or_insert_with(|| test.into());
            }
        }
    }

    /// Returns the incidents since `since` that are not silent, oldest first. `policy` applies beside the scope's own.
    pub fn judged(&self, since: Instant, context: Context, policy: Policy) -> Vec<Judged> {
        let list = self.list.lock();
        let during = &list.entries[list.entries.partition_point(|entry| entry.added < since)..];
        during.iter().filter_map(|entry| list.judged(entry, context, policy)).collect()
    }

    /// Returns the incidents that are not silent and that no earlier call has returned, except those for which `waits`
    /// is true. It omits the exits that have taken the scope down, which are reported at once.
    pub fn settle(&self, waits: impl Fn(&Judged) -> bool) -> Vec<Judged> {
        let (mut list, mut all) = (self.list.lock(), Vec::new());
        for at in 0..list.entries.len() {
            let judged = list.open(&list.entries[at]);
            if !judged.as_ref().is_some_and(&waits) {
                list.entries[at].is_settled = true;
                all.extend(judged);
            }
        }
        all
    }

    /// Returns what [`settle`](Self::settle) would return now.
    pub fn unsettled(&self) -> Vec<Judged> {
        let list = self.list.lock();
        list.entries.iter().filter_map(|entry| list.open(entry)).collect()
    }

    /// Whether the scope would fail if it ended now.
    pub fn has_failure(&self) -> bool {
        self.unsettled().iter().any(Judged::fails)
    }

    /// Returns the exits of linked peers that a failed test should consider, in the order in which they were reported.
    pub fn exits(&self) -> Vec<Arc<UnexpectedExit>> {
        let is_linked = |exit: &UnexpectedExit| !matches!(exit.peer.bond, Bond::Starting | Bond::Unlinked);
        let exit = |entry: &Entry| match &entry.incident {
            Incident::Exit(exit) if is_linked(exit) && !exit.is_result() && entry.in_check.is_none() => {
                Some(Arc::clone(exit))
            }
            _ => None,
        };
        self.list.lock().entries.iter().filter_map(exit).collect()
    }

    pub fn printed(&self) -> Vec<Arc<PrintedCrash>> {
        self.list.lock().printed().cloned().collect()
    }

    /// Returns a receiver that is notified of each new or changed incident.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }
}

impl List {
    fn printed(&self) -> impl DoubleEndedIterator<Item = &Arc<PrintedCrash>> {
        self.entries.iter().filter_map(|entry| match &entry.incident {
            Incident::Printed(printed) => Some(printed),
            _ => None,
        })
    }

    fn is_fatal(&self, exit: &UnexpectedExit) -> bool {
        exit.with_facts(Instant::now(), self.end.explains_exit(exit), |end| end.takes_scope_down())
    }

    fn judged(&self, entry: &Entry, context: Context, policy: Policy) -> Option<Judged> {
        let policy = self.end.policy_at(entry.added, self.policy).and(entry.policy).and(policy);
        let verdict = match entry.in_check {
            Some(concern) => verdict::judge(Facts::Other(concern), context, policy),
            None => {
                let ends =
                    (self.end.explains(&entry.incident, entry.added), self.end.follows_teardown(&entry.incident));
                entry.incident.verdict(ends, context, policy)
            }
        };
        (verdict != Judgement::Asked).then(|| Judged {
            incident: entry.incident.clone(),
            verdict,
            is_in_check: entry.in_check.is_some(),
            strict_test: entry.strict_test.clone(),
            dropped: self.end.dropped_before(&entry.incident),
        })
    }

    fn open(&self, entry: &Entry) -> Option<Judged> {
        let is_reported = entry.is_settled || matches!(&entry.incident, Incident::Exit(exit) if self.is_fatal(exit));
        if is_reported { None } else { self.judged(entry, Context::Test, Policy::default()) }
    }

    /// Removes the silent entries that cannot explain a failure, and the middle of each long series of warnings.
    fn shrink(&mut self) {
        let (now, mut counts, mut seen) = (Instant::now(), HashMap::new(), HashMap::new());
        let kinds: Vec<_> = self.entries.iter().map(|entry| self.open(entry).map(|it| it.kind())).collect();
        kinds.iter().for_each(|kind| *counts.entry(*kind).or_insert(0) += 1);
        let mut kinds = kinds.into_iter();
        self.entries.retain(|entry| {
            let kind = kinds.next().flatten();
            let number = *seen.entry(kind).and_modify(|seen| *seen += 1).or_insert(1);
            match (&entry.incident, kind) {
                // The test may yet excuse or withdraw the others, and then this one alone would decide.
                (_, Some(None | Some(Warning::History | Warning::Fault))) => true,
                (Incident::Printed(_), _) | (_, Some(_)) => number <= KEPT || number + KEPT > counts[&kind],
                (Incident::Exit(exit), None) => exit.may_explain(now) && !exit.is_result(),
                (_, None) => false,
            }
        });
        self.limit = self.limit.max(2 * self.entries.len());
    }
}

/// Compares only the file and the line, because some panic hooks print no column.
fn is_panic_at(printed: &PrintedCrash, node: &str, location: &str) -> bool {
    let is_same = |own: &String| own.split(':').take(2).eq(location.split(':').take(2));
    *printed.node == *node && printed.report.lock().as_ref().is_some_and(|it| it.location.as_ref().is_some_and(is_same))
}
