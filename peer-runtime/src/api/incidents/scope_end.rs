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
    /// When the end of the scope first failed a wait of each node at a barrier, and the text of that error.
    pub(super) broken_waits: HashMap<String, (Instant, String)>,
}

impl ScopeEnd {
    /// Whether the end of the scope may have caused `incident`, which was recorded at `time`.
    pub(super) fn explains(&self, incident: &Incident, time: Instant) -> bool {
        if let Incident::Exit(exit) = incident {
            return self.explains_exit(exit);
        }
        // A node that outlives its test may panic for other reasons, so only a panic that quotes the error counts then.
        let has_outlived = self.policy_afterwards(time).is_some();
        let wait = incident.node().and_then(|node| self.broken_waits.get(node));
        wait.is_some_and(|(at, text)| *at <= time && (!has_outlived || incident.quotes(text)))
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
