//! Lets an Erlang pid be the recipient of a message, and gives mailboxes pids that Erlang code can
//! send to.

use peer_base::util::mutex::Mutex;

use super::address::{Address, Destination, MessageTarget, Recipient};
use crate::term::{Atom, Pid, Term};

/// The mailboxes that were given an Erlang pid. The id of each pid is the index of its mailbox in
/// this list.
static MAILBOXES_BY_PID: Mutex<Vec<MessageTarget>> = Mutex::new(Vec::new());

impl MessageTarget {
    /// Converts a term from an Erlang node to a recipient. If the term is a pid that was assigned
    /// to a mailbox, the recipient is that mailbox.
    pub fn from_term(term: Term) -> Self {
        match &term {
            Term::Pid(pid) if pid.creation == 0 => MAILBOXES_BY_PID
                .lock()
                .get(pid.id as usize)
                .cloned()
                .unwrap_or(Self::Term(term)),
            _ => Self::Term(term),
        }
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
        let mut pids = MAILBOXES_BY_PID.lock();
        let at = pids
            .iter()
            .position(|known| *known == target)
            .unwrap_or_else(|| {
                pids.push(target);
                pids.len() - 1
            });
        let id = u32::try_from(at).unwrap_or(u32::MAX);
        Pid {
            node: Atom::new("nonode@nohost"),
            id,
            serial: 0,
            creation: 0,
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
