//! The steps of a scope's end, which change how later incidents are judged.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;

use crate::api::incident::{Dropped, Incident};
use crate::api::teardown::{GAP, ServerDrop};
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::warning::{Policy, Warning};

/// An exit within this time of the test's return may follow from the drop of the test's variables.
const RETURNING: Duration = Duration::from_millis(100);

/// How many drops are remembered.
const DROPS: usize = 64;

#[derive(Default)]
pub(super) struct ScopeEnd {
    /// When the test or group that owns the scope ended, and the policy for what its surviving peers do afterwards.
    pub(super) afterwards: Option<(Instant, Policy)>,
    /// When the stop at the exit of the executable began.
    pub(super) last_stop: Option<Instant>,
    /// Each time that the scope began to stop peers, with the names of the peers whose exits that stop cannot explain:
    /// those that were already exiting, and those that were not stopped.
    pub(super) stops: Vec<(Instant, Vec<Arc<str>>)>,
    /// When the code of the test first returned.
    pub(super) returned: Option<Instant>,
    /// Whether the peers are those of a group, which outlive the code that has started them.
    pub(super) is_of_group: bool,
    /// The latest drops of servers.
    drops: VecDeque<ServerDrop>,
    /// The drops that turned out to begin a teardown, each with the end of that teardown.
    pub(super) teardowns: Vec<(ServerDrop, Instant)>,
    /// The first wait of each node that the end of the scope has failed.
    broken_waits: HashMap<String, BrokenWait>,
}

/// A wait at a barrier that has failed because the scope has ended.
struct BrokenWait {
    at: Instant,
    /// A part of the error that the node received.
    text: String,
    /// When the node began a wait after the owner of the scope had ended. That wait may be the work of another test, and
    /// fails with the same error.
    next_wait: Option<Instant>,
}

impl ScopeEnd {
    pub(super) fn break_wait(&mut self, node: &str, text: String) {
        let now = Instant::now();
        let wait = self.broken_waits.entry(node.to_owned()).or_insert(BrokenWait { at: now, text, next_wait: None });
        if self.afterwards.is_some() {
            wait.next_wait.get_or_insert(now);
        }
    }

    pub(super) fn dropped(&mut self, server: &ServerDrop) {
        self.drops.push_front(server.clone());
        self.drops.truncate(DROPS);
    }

    pub(super) fn follows_teardown(&self, incident: &Incident) -> bool {
        matches!(incident, Incident::Exit(exit) if self.is_in_teardown(&exit.node, exit.at))
    }

    pub(super) fn is_in_teardown(&self, node: &str, at: Instant) -> bool {
        self.teardowns_until(at).any(|teardown| teardown.may_explain(node, at))
    }

    fn teardowns_until(&self, at: Instant) -> impl Iterator<Item = &ServerDrop> {
        self.teardowns.iter().filter(move |(_, end)| at < *end + GAP).map(|(first, _)| first)
    }

    /// Returns what the test dropped just before a peer exited with a status of its own.
    pub(super) fn dropped_before(&self, incident: &Incident) -> Option<Dropped> {
        let Incident::Exit(exit) = incident else { return None };
        let recent = self.drops.iter().filter(|server| exit.at < server.at + GAP);
        let server = self.teardowns_until(exit.at).chain(recent).find(|server| server.may_explain(&exit.node, exit.at));
        let is_returning =
            !self.is_of_group && self.returned.is_some_and(|at| at < exit.at + RETURNING && exit.at < at + GAP);
        match server {
            _ if exit.ending.exit.is_trap() => None,
            Some(server) => Some(Dropped::Server(Arc::clone(&server.node))),
            None if exit.was_stopping() || !matches!(exit.ending.exit, Reason::Exited(_)) => None,
            None => is_returning.then_some(Dropped::Variables),
        }
    }

    /// Whether the end of the scope may have caused `incident`, which was recorded at `time`.
    pub(super) fn explains(&self, incident: &Incident, time: Instant) -> bool {
        if let Incident::Exit(exit) = incident {
            return self.explains_exit(exit);
        }
        let Some(wait) = incident.node().and_then(|node| self.broken_waits.get(node)) else { return false };
        let follows = wait.at <= time && wait.next_wait.is_none_or(|next| time < next);
        // A node that outlives its test may panic for other reasons, so only a panic that quotes the error counts then.
        follows && (self.policy_afterwards(time).is_none() || incident.quotes(&wait.text))
    }

    pub(super) fn explains_exit(&self, exit: &UnexpectedExit) -> bool {
        self.stops.iter().any(|(since, others)| exit.at > *since && !others.iter().any(|name| **name == *exit.node))
    }

    /// Returns the policy that applies at `time`. `own` is the policy of the scope's owner.
    pub(super) fn policy_at(&self, time: Instant, own: Policy) -> Policy {
        let Some(policy) = self.policy_afterwards(time) else { return own };
        let is_in_last_stop = self.last_stop.is_some_and(|since| time >= since);
        let allowed = [Warning::Stop, Warning::Leak].into_iter().filter(|kind| is_in_last_stop && own.allows(*kind));
        allowed.fold(policy, |policy, kind| policy.allowing(&[kind]))
    }

    fn policy_afterwards(&self, time: Instant) -> Option<Policy> {
        self.afterwards.filter(|(since, _)| time > *since).map(|(_, policy)| policy)
    }
}
