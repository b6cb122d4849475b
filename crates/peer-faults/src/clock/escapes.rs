//! Records the processes and the system calls that escape from a node's clock, and warns of them.

use std::collections::HashSet;
use std::sync::Arc;

use peer_clock::Event;
use peer_runtime::api::owner::{Owner, PeerEvent};
use peer_runtime::diag::caveat::{Caveat, Doubt};

pub(super) struct Escapes {
    node: String,
    owner: Arc<dyn Owner>,
    /// Describes the first process that did not get the clock.
    missed: Option<String>,
    /// Whether an operation has failed because of that process.
    is_reported: bool,
    calls: HashSet<&'static str>,
    /// The doubts about those calls, which are harmless until the first fault. `None` after that fault.
    deferred: Option<Vec<Doubt>>,
}

impl Escapes {
    pub(super) fn new(node: String, owner: Arc<dyn Owner>) -> Self {
        Self { node, owner, missed: None, is_reported: false, calls: HashSet::new(), deferred: Some(Vec::new()) }
    }

    pub(super) fn record(&mut self, event: Event) {
        let node = self.node.clone();
        match event {
            Event::Missed { process, why } if self.missed.is_none() => {
                let what = format!("{process} did not get the node's clock: {why}");
                self.missed = Some(what.clone());
                self.raise(Doubt::ClockMissed { node, what });
            }
            Event::Unfollowed { program, call } if self.calls.insert(call) => {
                let doubt = Doubt::ClockNotFollowed { node, program, call };
                match &mut self.deferred {
                    Some(deferred) => deferred.push(doubt),
                    None => self.raise(doubt),
                }
            }
            _ => {}
        }
    }

    pub(super) fn fault_began(&mut self) {
        self.deferred.take().into_iter().flatten().for_each(|doubt| self.raise(doubt));
    }

    /// Fails if a process has missed the clock. Its forks may outlive it, so its end changes nothing.
    pub(super) fn check(&mut self) -> Result<(), String> {
        self.is_reported = self.missed.is_some();
        self.missed.clone().map_or(Ok(()), Err)
    }

    pub(super) fn restarted(&mut self) {
        self.missed.take_if(|_| std::mem::take(&mut self.is_reported));
    }

    /// The note is for a test that fails, perhaps because of the escape, and so prints no such warning.
    fn raise(&self, doubt: Doubt) {
        self.owner.event(&self.node, PeerEvent::Note(&doubt.to_string()));
        self.owner.event(&self.node, PeerEvent::Caveat(Caveat::new(doubt)));
    }
}
