//! Records what does not follow a node's clock, and warns of it.

use std::collections::HashSet;
use std::sync::Arc;

use peer_clock::EscapeEvent;
use peer_runtime::verdicts::fault_band::ClockEscapeList;
use peer_runtime::verdicts::owner::{PeerEvent, PeerOwner};
use peer_runtime::verdicts::pending_warning::{PendingWarning, WarningMessage};

pub(super) struct Escapes {
    node: String,
    owner: Arc<dyn PeerOwner>,
    /// Describes the first process that did not get the clock.
    missed: Option<String>,
    /// Whether an operation has failed because of that process.
    is_reported: bool,
    /// The warnings that are harmless so far, each with the change that makes it count.
    deferred: Vec<(Change, WarningMessage)>,
    /// The topics of [`raise_once`](Self::raise_once), each with whether it was only a note.
    raised_topics: HashSet<(&'static str, bool)>,
    /// The widest change that the test has asked for.
    pub(super) change: Option<Change>,
    pub(super) raised: ClockEscapeList,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    WallClock,
    AllClocks,
}

impl Escapes {
    pub(super) fn new(node: String, owner: Arc<dyn PeerOwner>) -> Self {
        Self {
            node,
            owner,
            missed: None,
            is_reported: false,
            deferred: Vec::new(),
            raised_topics: HashSet::new(),
            change: None,
            raised: ClockEscapeList::default(),
        }
    }

    pub(super) fn record(&mut self, event: EscapeEvent) {
        let node = self.node.clone();
        match event {
            EscapeEvent::Missed { .. } if self.missed.is_some() => return,
            EscapeEvent::Missed { process, why } => {
                let what = format!("{process} did not get the node's clock: {why}");
                self.missed = Some(what.clone());
                let message = WarningMessage::ClockMissed { node, what };
                self.deferred.push((Change::WallClock, message));
            }
            EscapeEvent::Unfollowed { program, escape } => {
                let change = if escape.is_wall {
                    Change::WallClock
                } else {
                    Change::AllClocks
                };
                let message = WarningMessage::ClockNotFollowed {
                    node,
                    program,
                    call: escape.what,
                    remedy: escape.remedy,
                };
                self.deferred.push((change, message));
            }
        }
        self.raise_deferred();
    }

    pub(super) fn changed(&mut self, change: Change) {
        self.change = self.change.max(Some(change));
        self.raise_deferred();
    }

    /// Fails if a process has missed the clock. Its forks may outlive it, so its end changes
    /// nothing.
    pub(super) fn check(&mut self) -> Result<(), String> {
        self.is_reported = self.missed.is_some();
        self.missed.clone().map_or(Ok(()), Err)
    }

    pub(super) fn restarted(&mut self) {
        if self.is_reported {
            self.missed = None;
            self.is_reported = false;
        }
    }

    /// Raises `message`, unless the clock has had one like it on this topic. A warning may follow a
    /// note.
    pub(super) fn raise_once(&mut self, topic: &'static str, message: WarningMessage) {
        let has_warned = self.raised_topics.contains(&(topic, false));
        let is_new = self.raised_topics.insert((topic, message.is_note()));
        if is_new && !has_warned {
            self.raise(message);
        }
    }

    /// Raises the warnings that the changes so far have made count.
    fn raise_deferred(&mut self) {
        for (needed_change, message) in std::mem::take(&mut self.deferred) {
            if Some(needed_change) <= self.change {
                self.raise(message);
            } else {
                self.deferred.push((needed_change, message));
            }
        }
    }

    fn raise(&self, message: WarningMessage) {
        let text = message.to_string();
        self.raised.lock().push(text.clone());
        self.owner.on_event(&self.node, PeerEvent::Note(&text));

        let warning = PendingWarning::new(message);
        self.owner
            .on_event(&self.node, PeerEvent::PendingWarning(warning));
    }
}
