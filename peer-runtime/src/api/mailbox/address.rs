//! Recipients of messages: a mailbox by its name, or by its address.

use std::fmt;
use std::marker::PhantomData;

use serde::{Deserialize, Serialize};

use crate::api::codec::Encoding;

/// The number of the root scope's mailboxes, in every process.
pub(crate) const ROOT: u64 = 0;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// The mailbox of this name at the other end of the connection.
    Name(String),
    /// One mailbox, in any process.
    Address { home: u128, table: u64, name: String },
    /// A process of an Erlang node: a pid, or its name and that of its node.
    #[cfg(feature = "erlang")]
    Term(crate::term::Term),
}

/// The mailboxes that have a pid. Its number is their position.
#[cfg(feature = "erlang")]
static PIDS: crate::util::mutex::Mutex<Vec<Target>> = crate::util::mutex::Mutex::new(Vec::new());

#[cfg(feature = "erlang")]
impl Target {
    /// The recipient that an Erlang node names by this term.
    pub(crate) fn of(term: crate::term::Term) -> Self {
        match &term {
            crate::term::Term::Pid(pid) if pid.creation == 0 => {
                PIDS.lock().get(pid.id as usize).cloned().unwrap_or(Self::Term(term))
            }
            _ => Self::Term(term),
        }
    }
}

#[cfg(feature = "erlang")]
impl<T> Address<T> {
    /// A pid for this mailbox, to which Erlang code can send. A node that is not distributed sends to it by way of its
    /// group leader: `group_leader() ! {message, Pid, Message}`.
    ///
    /// ```
    /// let inbox = peer::mailbox::<peer::erlang::Term>("inbox");
    /// assert_eq!(inbox.address().pid(), inbox.address().pid());
    /// ```
    pub fn pid(&self) -> crate::term::Pid {
        let target = self.target();
        let mut pids = PIDS.lock();
        let at = pids.iter().position(|known| *known == target).unwrap_or_else(|| {
            pids.push(target);
            pids.len() - 1
        });
        let id = u32::try_from(at).unwrap_or(u32::MAX);
        crate::term::Pid { node: crate::term::Atom::new("nonode@nohost"), id, serial: 0, creation: 0 }
    }
}

impl Target {
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Name(name) | Self::Address { name, .. } => name,
            #[cfg(feature = "erlang")]
            Self::Term(_) => "a process of Erlang",
        }
    }
}

/// The recipient that `send` takes: a mailbox by its name, or by its address.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = peer::start(()).await?;
/// peer.send("inbox", 7_u32);
/// let elsewhere = mailbox::<u32>("here").address();
/// peer.send(&elsewhere, 7_u32);
/// # peer.stop().await?; Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Recipient(pub(crate) Target);

impl From<&str> for Recipient {
    fn from(name: &str) -> Self {
        Self(Target::Name(name.to_owned()))
    }
}

impl From<String> for Recipient {
    fn from(name: String) -> Self {
        Self(Target::Name(name))
    }
}

/// A process of an Erlang node.
#[cfg(feature = "erlang")]
impl From<crate::term::Pid> for Recipient {
    fn from(pid: crate::term::Pid) -> Self {
        Self(Target::Term(crate::term::Term::Pid(pid)))
    }
}

impl<T> From<&Address<T>> for Recipient {
    fn from(address: &Address<T>) -> Self {
        Self(address.target())
    }
}

impl<T> From<Address<T>> for Recipient {
    fn from(address: Address<T>) -> Self {
        Self(address.target())
    }
}

/// The address of a [`Mailbox`](crate::Mailbox). Pass it to another process, which can then send to the mailbox.
///
/// It corresponds to a pid in OTP.
///
/// ```
/// # #[tokio::main] async fn main() -> peer::Result {
/// let inbox = peer::mailbox::<String>("inbox");
/// let address: peer::Address<String> = inbox.address();
/// address.send("hello".to_owned());
/// assert_eq!(inbox.recv().await?, "hello");
/// # Ok(()) }
/// ```
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Address<T> {
    pub(super) home: u128,
    /// The build id of the process that has the mailbox.
    pub(super) build: u128,
    pub(super) table: u64,
    pub(super) name: String,
    pub(super) of: PhantomData<fn(T)>,
}

impl<T> Address<T> {
    pub(crate) fn target(&self) -> Target {
        Target::Address { home: self.home, table: self.table, name: self.name.clone() }
    }

    /// The encoding of a message from a process with the build id `own`.
    pub(crate) fn encoding(&self, own: u128) -> Encoding {
        if self.build == own { Encoding::Postcard } else { Encoding::MessagePack }
    }
}

impl<T> Clone for Address<T> {
    fn clone(&self) -> Self {
        Self { home: self.home, build: self.build, table: self.table, name: self.name.clone(), of: PhantomData }
    }
}

impl<T> fmt::Debug for Address<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Address").field("mailbox", &self.name).finish_non_exhaustive()
    }
}
