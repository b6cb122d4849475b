//! Erlang pids as recipients, and pids that stand for mailboxes.

use super::address::{Address, Recipient, Target};
use crate::term::{Atom, Pid, Term};
use crate::util::mutex::Mutex;

/// The mailboxes that have a pid. Its number is their position.
static PIDS: Mutex<Vec<Target>> = Mutex::new(Vec::new());

impl Target {
    /// The recipient that an Erlang node names by this term.
    pub(crate) fn of(term: Term) -> Self {
        match &term {
            Term::Pid(pid) if pid.creation == 0 => {
                PIDS.lock().get(pid.id as usize).cloned().unwrap_or(Self::Term(term))
            }
            _ => Self::Term(term),
        }
    }
}

impl<T> Address<T> {
    /// A pid for this mailbox, to which Erlang code can send. A node that is not distributed sends to it by way of its
    /// group leader: `group_leader() ! {message, Pid, Message}`.
    ///
    /// ```
    /// let inbox = peer::mailbox::<peer::erlang::Term>("inbox");
    /// assert_eq!(inbox.address().pid(), inbox.address().pid());
    /// ```
    pub fn pid(&self) -> Pid {
        let target = self.target();
        let mut pids = PIDS.lock();
        let at = pids.iter().position(|known| *known == target).unwrap_or_else(|| {
            pids.push(target);
            pids.len() - 1
        });
        let id = u32::try_from(at).unwrap_or(u32::MAX);
        Pid { node: Atom::new("nonode@nohost"), id, serial: 0, creation: 0 }
    }
}

/// A process of an Erlang node.
impl From<Pid> for Recipient {
    fn from(pid: Pid) -> Self {
        Self(Target::Term(Term::Pid(pid)))
    }
}
