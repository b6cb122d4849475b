//! Messages whose sender does not wait for the connection to their node.

use std::collections::HashMap;

use crate::term::{Atom, Pid};

/// A message that is not yet in the send queue of a connection.
pub(super) struct WaitingMessage {
    pub(super) to: Pid,
    pub(super) payload: Vec<u8>,
}

/// The waiting messages for each node, oldest first. A node has an entry for as long as a task
/// sends its messages. There is only one such task for a node, so that the messages stay in order.
#[derive(Default)]
pub(super) struct BackgroundSends(HashMap<Atom, Vec<WaitingMessage>>);

impl BackgroundSends {
    /// Adds a message. Returns true if the caller must start the task for its node.
    pub(super) fn add(&mut self, message: WaitingMessage) -> bool {
        let needs_task = !self.0.contains_key(&message.to.node);
        let waiting = self.0.entry(message.to.node.clone()).or_default();
        waiting.push(message);
        needs_task
    }

    /// Takes all messages for `node`. After `None`, the task for that node must end.
    pub(super) fn take(&mut self, node: &Atom) -> Option<Vec<WaitingMessage>> {
        let messages = std::mem::take(self.0.get_mut(node)?);
        if messages.is_empty() {
            self.0.remove(node);
            return None;
        }
        Some(messages)
    }
}
