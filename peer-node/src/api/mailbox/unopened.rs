//! Mailboxes that have messages, but were never opened. The sender has probably misspelled a name.

use std::fmt;
use std::sync::Arc;

use peer_base::util::sort;

use super::{MailboxQueue, QueueTable};

/// How many of these mailboxes an error or a report names.
const MAX_LISTED: usize = 5;

#[derive(Debug)]
pub struct UnopenedMailbox {
    pub name: String,
    queue: Arc<MailboxQueue>,
}

impl UnopenedMailbox {
    pub fn has_been_opened_since(&self) -> bool {
        self.queue.waiting.lock().opened
    }
}

impl fmt::Display for UnopenedMailbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        write!(
            f,
            "a message waits for the mailbox `{name}`, which was never opened; check the name that \
             its sender uses"
        )
    }
}

impl QueueTable {
    /// Returns the first of these mailboxes, in the order of their names.
    pub(super) fn unopened(&self) -> Vec<UnopenedMailbox> {
        let mut unopened = Vec::new();
        for (name, queue) in &self.queues {
            let waiting = queue.waiting.lock();
            if !waiting.opened && !waiting.messages.is_empty() {
                unopened.push(UnopenedMailbox {
                    name: name.clone(),
                    queue: Arc::clone(queue),
                });
            }
        }

        sort::by_key(&mut unopened, |mailbox| mailbox.name.clone());
        unopened.truncate(MAX_LISTED);
        unopened
    }
}
