//! Lets an Erlang pid be the recipient of a message, and gives mailboxes pids that Erlang code can
//! send to.

use peer_base::util::mutex::Mutex;

use super::address::{Address, Destination, MessageTarget, Recipient};
use crate::term::{Atom, Pid, Term};

/// The mailboxes that were given an Erlang pid. The id of each pid is the index of its mailbox in
/// this list.
static MAILBOXES_BY_PID: Mutex<Vec<MessageTarget>> = Mutex::new(Vec::new());

/// The creation number in the pid of every mailbox. Erlang uses this part of a pid to tell apart
/// the runs of a node.
const MAILBOX_CREATION: u32 = 0;

impl MessageTarget {
    /// Converts a term from an Erlang node to a recipient. If the term is a pid that was assigned
    /// to a mailbox, the recipient is that mailbox.
    pub fn from_term(term: Term) -> Self {
        if let Term::Pid(pid) = &term
            && pid.creation == MAILBOX_CREATION
            && let Some(mailbox) = MAILBOXES_BY_PID.lock().get(pid.id as usize)
        {
            return mailbox.clone();
        }
        Self::Term(term)
    }
}

impl<T> Address<T> {
    /// Returns a pid for this mailbox, so that Erlang code can send to it. If the Erlang node was
    /// started without distribution, it must send through its group leader:
    /// `group_leader() ! {message, Pid, Message}`.
    ///
    /// Needs the feature `erlang`.
    ///
    /// ```
    /// let inbox = peer::mailbox::<peer::erlang::Term>("inbox");
    /// assert_eq!(inbox.address().pid(), inbox.address().pid());
    /// ```
    pub fn pid(&self) -> Pid {
        let target = self.target();
        let mut mailboxes = MAILBOXES_BY_PID.lock();
        let index = match mailboxes.iter().position(|known| *known == target) {
            Some(index) => index,
            None => {
                mailboxes.push(target);
                mailboxes.len() - 1
            }
        };

        Pid {
            // This is Erlang's name for a node that is not distributed.
            node: Atom::new("nonode@nohost"),
            id: u32::try_from(index).unwrap_or(u32::MAX),
            serial: 0,
            creation: MAILBOX_CREATION,
        }
    }
}

/// Makes a process on an Erlang node the recipient.
impl From<Pid> for Recipient {
    fn from(pid: Pid) -> Self {
        Self(Destination {
            target: MessageTarget::Term(Term::Pid(pid)),
            build: None,
        })
    }
}
