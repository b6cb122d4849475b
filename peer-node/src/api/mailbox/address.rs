//! Recipients of messages: a mailbox by its name, or by its address.

use std::fmt;
use std::marker::PhantomData;

use serde::{Deserialize, Serialize};

use crate::term::Term;

/// The id of the root scope's mailbox table. It is the same in every process.
pub(crate) const ROOT_TABLE_ID: u64 = 0;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageTarget {
    /// The mailbox of this name at the other end of the connection.
    Name(String),
    /// A specific mailbox, which may be in any process. `home` is the id of that process, and
    /// `table` is the id of the mailbox table of one of its scopes.
    Address {
        home: u128,
        table: u64,
        name: String,
    },
    /// A process on an Erlang node, given as a pid or as a registered name with a node name.
    Term(Term),
}

impl MessageTarget {
    /// The name of the mailbox, or a description of a recipient that is no mailbox.
    pub fn name(&self) -> &str {
        match self {
            Self::Name(name) | Self::Address { name, .. } => name,
            Self::Term(_) => "a process of Erlang",
        }
    }
}

/// The recipient argument of `send`: a mailbox name or a mailbox address.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = ct_peer!().await?;
/// peer.send("inbox", 7_u32);
/// let elsewhere = mailbox::<u32>("here").address();
/// peer.send(&elsewhere, 7_u32);
/// # peer.stop().await?; Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Recipient(#[doc(hidden)] pub Destination);

#[derive(Clone, Debug)]
pub struct Destination {
    pub target: MessageTarget,
    /// The build id of the mailbox's process, if the recipient is an address.
    pub build: Option<u128>,
}

impl From<&str> for Recipient {
    fn from(name: &str) -> Self {
        Self::from(name.to_owned())
    }
}

impl From<String> for Recipient {
    fn from(name: String) -> Self {
        Self(Destination {
            target: MessageTarget::Name(name),
            build: None,
        })
    }
}

impl<T> From<&Address<T>> for Recipient {
    fn from(address: &Address<T>) -> Self {
        Self(Destination {
            target: address.target(),
            build: Some(address.build),
        })
    }
}

impl<T> From<Address<T>> for Recipient {
    fn from(address: Address<T>) -> Self {
        Self::from(&address)
    }
}

/// The address of a [`Mailbox`](crate::Mailbox). Pass it to another process, which can then send to
/// the mailbox.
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
    /// The id of the process that owns the mailbox.
    pub(super) home: u128,
    /// The build id of the process that owns the mailbox.
    pub(crate) build: u128,
    /// The id of the mailbox table of the scope that owns the mailbox.
    pub(super) table: u64,
    pub(super) name: String,
    pub(super) of: PhantomData<fn(T)>,
}

impl<T> Address<T> {
    #[doc(hidden)]
    pub fn target(&self) -> MessageTarget {
        MessageTarget::Address {
            home: self.home,
            table: self.table,
            name: self.name.clone(),
        }
    }
}

impl<T> Clone for Address<T> {
    fn clone(&self) -> Self {
        Self {
            home: self.home,
            build: self.build,
            table: self.table,
            name: self.name.clone(),
            of: PhantomData,
        }
    }
}

impl<T> fmt::Debug for Address<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Address")
            .field("mailbox", &self.name)
            .finish_non_exhaustive()
    }
}
