//! Records the unexpected exits of a scope's peers, and the panics that remote calls returned as errors.

#[cfg(feature = "test")]
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use peer_base::util::mutex::Mutex;

#[cfg(feature = "test")]
use super::printed_panics::PrintedPanic;
use crate::api::options::Crashes;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::verdict::Verdict;

/// The maximum number of recorded panics that remote calls returned as errors.
const PANICS: usize = 256;
/// The maximum number of recorded crashes of unlinked peers. Only crashes that no test has noticed are kept.
const UNLINKED: usize = 64;

#[derive(Default)]
pub(crate) struct Incidents(Mutex<IncidentLog>);

#[derive(Default)]
struct IncidentLog {
    /// The unexpected exits that no report has covered yet.
    exits: Vec<Arc<UnexpectedExit>>,
    /// The crashes of unlinked peers. These crashes do not fail a test.
    unlinked: Vec<Arc<UnexpectedExit>>,
    /// When the scope began to stop its peers.
    #[cfg_attr(not(feature = "test"), allow(dead_code, reason = "only the report of a test reads it"))]
    ended: Option<Instant>,
    /// When the scope's test ended, and the names of the peers whose exits that end cannot explain: those that were
    /// already exiting, and those that outlive the scope. A later exit of any other peer may be just a result of the
    /// test's end.
    late: Option<(Instant, Vec<Arc<str>>)>,
    /// The panics that a caller received as an error: the node and the location of each.
    received_panics: Vec<(String, String)>,
}

impl IncidentLog {
    fn is_late(&self, node: &str, at: Instant) -> bool {
        self.late.as_ref().is_some_and(|(since, ending)| at > *since && !ending.iter().any(|name| **name == *node))
    }
}

impl Incidents {
    pub(super) fn exited(&self, exit: Arc<UnexpectedExit>) {
        let mut state = self.0.lock();
        // When the vector is full, drop the exits that no report needs before it reallocates. A test may crash its
        // nodes thousands of times.
        if state.exits.len() == state.exits.capacity() {
            let (now, is_moot) = (Instant::now(), |verdict| matches!(verdict, Verdict::Expected | Verdict::NoCrash));
            state.exits.retain(|exit| exit.may_explain(now) || !is_moot(exit.verdict(false, Crashes::Fail)));
        }
        state.exits.push(exit);
    }

    pub(super) fn unlinked_crash(&self, exit: Arc<UnexpectedExit>) {
        let mut unknown = self.unknown_unlinked_crashes();
        unknown.push(exit);
        unknown.truncate(UNLINKED);
        self.0.lock().unlinked = unknown;
    }

    /// Returns the crashes of unlinked peers that no test has observed, including crashes before a restart.
    pub(crate) fn unknown_unlinked_crashes(&self) -> Vec<Arc<UnexpectedExit>> {
        let is_unknown = |exit: &&Arc<UnexpectedExit>| exit.verdict(false, Crashes::Fail) == Verdict::Fails;
        self.0.lock().unlinked.iter().filter(is_unknown).cloned().collect()
    }

    /// Returns whether an exit of the peer `node` at time `at` may be just a result of the scope's end.
    pub(super) fn is_late(&self, node: &str, at: Instant) -> bool {
        self.0.lock().is_late(node, at)
    }

    pub(super) fn panic_received(&self, node: &str, location: &str) {
        let panics = &mut self.0.lock().received_panics;
        if panics.len() < PANICS {
            panics.push((node.to_owned(), location.to_owned()));
        }
    }
}

// Methods for ending a test's scope and for writing its report.
#[cfg(feature = "test")]
impl Incidents {
    /// Records that the scope began to end at `since`. `ending` names the peers that were already exiting before then,
    /// and the peers that outlive the scope.
    pub(super) fn end(&self, since: Instant, ending: Vec<Arc<str>>) {
        let mut state = self.0.lock();
        state.ended.get_or_insert_with(Instant::now);
        state.late.get_or_insert((since, ending));
    }

    /// Removes from `panics` those that a caller received as an error, and those printed after the scope began to end.
    pub(crate) fn retain_unknown(&self, panics: &mut Vec<PrintedPanic>) {
        let state = self.0.lock();
        let mut received = state.received_panics.clone();
        panics.retain(|panic| {
            let is_it = |(node, location): &(String, String)| *node == panic.node && *location == panic.location;
            let at = received.iter().position(is_it);
            // A panic that a caller received was also printed exactly once, so each received panic removes only one
            // printed panic.
            at.map(|at| received.swap_remove(at));
            at.is_none() && state.ended.is_none_or(|ended| panic.at <= ended)
        });
    }

    /// Returns the unexpected exits of linked peers, in the order in which they were reported.
    pub(crate) fn exits(&self) -> Vec<Arc<UnexpectedExit>> {
        self.0.lock().exits.clone()
    }

    /// Returns the exits that currently have this verdict, oldest first. `default` is the crash policy for peers that
    /// have none of their own.
    pub(crate) fn judged(&self, verdict: Verdict, default: Crashes) -> Vec<Arc<UnexpectedExit>> {
        let state = self.0.lock();
        let has_it = |exit: &&Arc<UnexpectedExit>| exit.verdict(state.is_late(&exit.node, exit.at), default) == verdict;
        let mut exits: Vec<_> = state.exits.iter().filter(has_it).cloned().collect();
        exits.sort_by_key(|exit| exit.at);
        exits
    }

    /// Like [`judged`](Self::judged), but also removes the exits, so that no later report repeats them.
    pub(crate) fn take(&self, verdict: Verdict, default: Crashes) -> Vec<Arc<UnexpectedExit>> {
        let exits = self.judged(verdict, default);
        let taken: HashSet<_> = exits.iter().map(Arc::as_ptr).collect();
        self.forget(|exit| taken.contains(&std::ptr::from_ref(exit)));
        exits
    }

    pub(crate) fn forget(&self, is_dealt_with: impl Fn(&UnexpectedExit) -> bool) {
        self.0.lock().exits.retain(|exit| !is_dealt_with(exit));
    }
}
