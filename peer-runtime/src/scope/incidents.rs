//! The unexpected exits of a scope's peers, and the panics that callers received.

use std::sync::Arc;
use std::time::Instant;

use super::printed_panics::PrintedPanic;
use crate::api::options::Crashes;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::verdict::Verdict;
use crate::util::mutex::Mutex;

/// How many received panics are kept.
const PANICS: usize = 256;

#[derive(Default)]
pub(crate) struct Incidents(Mutex<State>);

#[derive(Default)]
struct State {
    /// The exits that no report has dealt with.
    exits: Vec<Arc<UnexpectedExit>>,
    /// When the scope began to end. Peers that lose each other from then on may exit for that reason.
    ended: Option<Instant>,
    /// The panics that a caller received as an error: the node and the location of each.
    received_panics: Vec<(String, String)>,
}

impl Incidents {
    /// The scope begins to end.
    pub(super) fn end(&self) {
        self.0.lock().ended.get_or_insert_with(Instant::now);
    }

    pub(super) fn exited(&self, exit: Arc<UnexpectedExit>) {
        let mut state = self.0.lock();
        // A test may crash its nodes thousands of times.
        if state.exits.len() == state.exits.capacity() {
            state.exits.retain(|exit| exit.verdict(Instant::now(), None, Crashes::Fail) != Verdict::Expected);
        }
        state.exits.push(exit);
    }

    /// Whether the scope was ending already at this time.
    pub(super) fn is_late(&self, at: Instant) -> bool {
        self.0.lock().ended.is_some_and(|ended| at > ended)
    }

    pub(super) fn panic_received(&self, node: &str, location: &str) {
        let panics = &mut self.0.lock().received_panics;
        if panics.len() < PANICS {
            panics.push((node.to_owned(), location.to_owned()));
        }
    }

    /// Removes the panics that a caller received as an error, and those after the beginning of the scope's end.
    pub(crate) fn retain_unknown(&self, panics: &mut Vec<PrintedPanic>) {
        let state = self.0.lock();
        let mut received = state.received_panics.clone();
        panics.retain(|panic| {
            let is_it = |(node, location): &(String, String)| *node == panic.node && *location == panic.location;
            let at = received.iter().position(is_it);
            // Each of them was printed once.
            at.map(|at| received.swap_remove(at));
            at.is_none() && state.ended.is_none_or(|ended| panic.at <= ended)
        });
    }

    /// The unexpected exits of linked peers, in the order of their reports.
    pub(crate) fn exits(&self) -> Vec<Arc<UnexpectedExit>> {
        self.0.lock().exits.clone()
    }

    /// The exits that have this verdict now, oldest first. Peers without a policy of their own have `default`.
    pub(crate) fn judged(&self, verdict: Verdict, default: Crashes) -> Vec<Arc<UnexpectedExit>> {
        let (state, now) = (self.0.lock(), Instant::now());
        let has_it = |exit: &&Arc<UnexpectedExit>| exit.verdict(now, state.ended, default) == verdict;
        let mut exits: Vec<_> = state.exits.iter().filter(has_it).cloned().collect();
        exits.sort_by_key(|exit| exit.at);
        exits
    }

    /// Like [`judged`](Self::judged), for a caller that reports these exits. No later report repeats them.
    pub(crate) fn take(&self, verdict: Verdict, default: Crashes) -> Vec<Arc<UnexpectedExit>> {
        let exits = self.judged(verdict, default);
        self.forget(|exit| exits.iter().any(|taken| std::ptr::eq(&**taken, exit)));
        exits
    }

    pub(crate) fn forget(&self, is_dealt_with: impl Fn(&UnexpectedExit) -> bool) {
        self.0.lock().exits.retain(|exit| !is_dealt_with(exit));
    }
}
