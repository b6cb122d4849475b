//! The steps of a scope's end, which change how later incidents are judged.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use crate::api::incident::Incident;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::warning::{Policy, Warning};

#[derive(Default)]
pub(super) struct ScopeEnd {
    /// When the test or group that owns the scope ended, and the policy for what its surviving peers do afterwards.
    pub(super) afterwards: Option<(Instant, Policy)>,
    /// When the stop at the exit of the executable began.
    pub(super) last_stop: Option<Instant>,
    /// Each time that the scope began to stop peers, with the names of the peers whose exits that stop cannot explain:
    /// those that were already exiting, and those that were not stopped.
    pub(super) stops: Vec<(Instant, Vec<Arc<str>>)>,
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
