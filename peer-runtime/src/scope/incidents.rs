//! The unexpected exits of a scope's peers, and the panics that callers received.

use std::sync::Arc;
use std::time::Instant;

use super::printed_panics::PrintedPanic;
use crate::api::options::Crashes;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::util::mutex::Mutex;

/// How many received panics are kept.
const PANICS: usize = 256;

#[derive(Default)]
pub(crate) struct Incidents(Mutex<State>);

#[derive(Default)]
struct State {
    exits: Vec<Arc<UnexpectedExit>>,
    /// When the scope began to end. Peers that lose each other from then on may exit for that reason.
    ended: Option<Instant>,
    /// The peers that exited after that.
    late: Vec<String>,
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
        if state.ended.is_some_and(|ended| exit.at > ended) && !exit.reason.is_trap() {
            state.late.push(exit.node.clone());
            return;
        }
        state.exits.retain(|exit| !exit.is_known());
        state.exits.push(exit);
    }

    /// Records that the test knows that the peer `node` is down.
    pub(super) fn learn(&self, node: &str) {
        self.0.lock().exits.iter().filter(|exit| exit.node == node).for_each(|exit| exit.learn());
    }

    /// Whether the peer `node` exited when the scope was ending already.
    pub(super) fn is_late(&self, node: &str) -> bool {
        self.0.lock().late.iter().any(|late| late == node)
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

    /// The unexpected exits of linked peers that the test does not know about, oldest first.
    pub(crate) fn unknown_exits(&self) -> Vec<Arc<UnexpectedExit>> {
        self.0.lock().exits.iter().filter(|exit| !exit.is_known()).cloned().collect()
    }

    /// The unknown exits that are crashes with this `policy`. Peers without a policy of their own have `default`.
    pub(crate) fn unnoticed_crashes(&self, policy: Crashes, default: Crashes) -> Vec<Arc<UnexpectedExit>> {
        let mut exits = self.unknown_exits();
        exits.retain(|exit| exit.is_crash() && exit.policy.unwrap_or(default) == policy);
        exits.sort_by_key(|exit| exit.at);
        exits
    }
}
