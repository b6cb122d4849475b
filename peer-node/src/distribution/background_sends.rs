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

#[cfg(test)]
mod tests {
    use super::*;

    fn message(node: &'static str, number: u8) -> WaitingMessage {
        let to = Pid {
            node: Atom::new(node),
            id: 1,
            serial: 0,
            creation: 1,
        };
        let payload = vec![number];
        WaitingMessage { to, payload }
    }

    fn take_numbers(sends: &mut BackgroundSends, node: &'static str) -> Option<Vec<u8>> {
        let messages = sends.take(&Atom::new(node))?;
        Some(messages.iter().map(|message| message.payload[0]).collect())
    }

    #[test]
    fn one_task_for_each_node_takes_its_messages_in_order() {
        let mut sends = BackgroundSends::default();
        assert!(sends.add(message("a", 1)));
        assert!(sends.add(message("b", 2)));
        assert!(!sends.add(message("a", 3)));
        assert_eq!(take_numbers(&mut sends, "a"), Some(vec![1, 3]));

        // The task is still sending what it has taken, and a second task could overtake it.
        assert!(!sends.add(message("a", 4)));
        assert_eq!(take_numbers(&mut sends, "a"), Some(vec![4]));

        assert_eq!(take_numbers(&mut sends, "a"), None);
        assert!(sends.add(message("a", 5)));
        assert_eq!(take_numbers(&mut sends, "b"), Some(vec![2]));
    }
}
