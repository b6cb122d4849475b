//! Records the processes and the system calls that escape from a node's clock, and warns of them.

use std::sync::Arc;

use peer_clock::{Escape, EscapeEvent};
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
    /// The doubts that are harmless so far, each with the change that makes it count.
    deferred: Vec<(Change, WarningMessage)>,
    /// The widest change that the test has asked for.
    pub(super) change: Option<Change>,
    pub(super) raised: ClockEscapeList,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    ClockDevice,
    AllClocks,
}

impl Escapes {
    pub(super) fn new(node: String, owner: Arc<dyn PeerOwner>) -> Self {
        let (missed, is_reported, deferred, change, raised) = Default::default();
        Self {
            node,
            owner,
            missed,
            is_reported,
            deferred,
            change,
            raised,
        }
    }

    pub(super) fn record(&mut self, event: EscapeEvent) {
        let node = self.node.clone();
        self.deferred.push(match event {
            EscapeEvent::Missed { .. } if self.missed.is_some() => return,
            EscapeEvent::Missed { process, why } => {
                let what = self
                    .missed
                    .insert(format!("{process} did not get the node's clock: {why}"))
                    .clone();
                (
                    Change::ClockDevice,
                    WarningMessage::ClockMissed { node, what },
                )
            }
            EscapeEvent::Unfollowed {
                program,
                escape:
                    Escape {
                        what,
                        remedy,
                        is_wall,
                    },
            } => {
                let change = if is_wall {
                    Change::ClockDevice
                } else {
                    Change::AllClocks
                };
                (
                    change,
                    WarningMessage::ClockNotFollowed {
                        node,
                        program,
                        call: what,
                        remedy,
                    },
                )
            }
        });
        self.raise();
    }

    pub(super) fn changed(&mut self, change: Change) {
        self.change = self.change.max(Some(change));
        self.raise();
    }

    /// Fails if a process has missed the clock. Its forks may outlive it, so its end changes
    /// nothing.
    pub(super) fn check(&mut self) -> Result<(), String> {
        self.is_reported = self.missed.is_some();
        self.missed.clone().map_or(Ok(()), Err)
    }

    pub(super) fn restarted(&mut self) {
        self.missed
            .take_if(|_| std::mem::take(&mut self.is_reported));
    }

    fn raise(&mut self) {
        for (_, doubt) in self
            .deferred
            .extract_if(.., |(needed, _)| Some(*needed) <= self.change)
        {
            self.raised.lock().push(doubt.to_string());
            self.owner
                .on_event(&self.node, PeerEvent::Note(&doubt.to_string()));
            self.owner.on_event(
                &self.node,
                PeerEvent::PendingWarning(PendingWarning::new(doubt)),
            );
        }
    }
}
