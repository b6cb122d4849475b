//! The messages, in both directions: the whole contract between an origin and a node.
//!
//! The enums have the same variants with and without the feature `erlang`.
//!
//! A frame holds a *header*, which is a [`ToPeer`] or a [`ToOrigin`], and then a *payload*. `seq`
//! is the number that the origin gives a call or a query, and that the node's answer repeats.

use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use peer_base::util::buffers;
use serde::{Deserialize, Serialize};

use super::closure::{ClosureCode, ObjectId};
use super::frame;
pub use super::refusal::CallRefusal;
use crate::api::barrier::{BarrierMembers, BarrierOutcome};
use crate::api::codec::{self, Encoding, InvalidPostcard};
use crate::api::mailbox::{MailboxMessage, MessageTarget};
use crate::diag::panic::RemotePanic;

/// The payload of a message that consists only of its header.
pub(crate) const NO_PAYLOAD: &[u8] = &[];

/// The boot specification: what a peer needs to know before anything else.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq)]
pub struct BootSpec {
    pub protocol: u32,
    pub name: String,
    /// The host part of the peer's name, if the origin sets it.
    pub host: Option<String>,
    /// Whether the default host part includes the domain.
    pub longnames: bool,
    /// The full name of the origin.
    pub origin: String,
    /// With this token, the peer proves that it is the process that the origin started.
    pub token: [u8; 32],
    pub transport: ControlTransport,
    /// The build id of the origin.
    pub build: u128,
    pub frame_limit: u32,
    /// The pid of the process whose terminal the node keeps using, or `None` if the origin relays
    /// the console.
    pub terminal_pid: Option<u32>,
    /// Whether the origin may send data for the node's standard input.
    pub has_input: bool,
    /// Whether the node notifies the origin of a crash, so that the origin can inspect the node
    /// before it exits.
    pub announces_crashes: bool,
    /// Whether the console shows the steps of the boot.
    pub debug: bool,
    /// The path of the node's directory, inside the directory of its scope. The node creates the
    /// directory when it first needs it.
    pub directory: Option<OsString>,
}

// Omits the token and the cookie, so that they never appear in a log.
impl fmt::Debug for BootSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BootSpec")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// How the node reaches its origin.
#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub enum ControlTransport {
    /// Over standard input and output.
    StandardIo,
    /// Over TCP, to the first address that answers. `heartbeat` is set if the connection can become
    /// half-open.
    Tcp {
        addresses: Vec<SocketAddr>,
        heartbeat: bool,
    },
    /// Over Erlang distribution, to the process whose encoded pid is `origin`.
    Distribution {
        origin: Vec<u8>,
        cookie: String,
        epmd_port: u16,
    },
}

/// The function that a call or a cast names.
#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub enum FunctionRef<'a> {
    /// Identifies the function by its type name. Used between identical builds.
    Typed(&'a str),
    /// Identifies the function by module and name. `signature` is the signature that the caller
    /// expects.
    Named {
        module: &'a str,
        name: &'a str,
        signature: &'a str,
    },
}

impl<'a> FunctionRef<'a> {
    /// The function that an Erlang caller names. Such a caller expects no signature.
    #[cfg(erlang)]
    pub(crate) fn from_erlang(module: &'a str, name: &'a str) -> Self {
        Self::Named {
            module,
            name,
            signature: "",
        }
    }

    /// The encoding of the payload of a `Call` or a `Cast` from a Rust origin.
    ///
    /// A function by name gets MessagePack, which older releases know. If both builds know the
    /// value encoding, the origin sends [`ToPeer::Apply`] instead of a `Call` by name.
    pub(crate) fn encoding(&self) -> Encoding {
        match self {
            Self::Typed(_) => Encoding::TypedValue,
            Self::Named { .. } => Encoding::MessagePack,
        }
    }

    /// The module and the name, as Erlang sees them. A type name has no separate module.
    #[cfg(erlang)]
    pub(crate) fn module_and_name(&self) -> [&str; 2] {
        match self {
            Self::Typed(name) => ["", name],
            Self::Named { module, name, .. } => [module, name],
        }
    }
}

impl fmt::Display for FunctionRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Typed(name) => f.write_str(name),
            Self::Named { module, name, .. } => write!(f, "{module}::{name}"),
        }
    }
}

/// A function that is running in a node, and the place at which it waits.
#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub struct WaitingFunction {
    pub name: String,
    /// The source location of an `await`, or the stacks of the processes of an Erlang call.
    pub location: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub enum ToPeer<'a> {
    /// The first message.
    Boot(BootSpec),
    /// Calls a function. The payload is the tuple of arguments.
    Call {
        seq: u64,
        #[serde(borrow)]
        function: FunctionRef<'a>,
    },
    /// A call without a reply.
    Cast {
        #[serde(borrow)]
        function: FunctionRef<'a>,
    },
    /// Delivers a message to a mailbox. The payload is the encoded message.
    Message {
        to: MessageTarget,
        type_name: &'a str,
        encoding: Encoding,
    },
    /// Tells the node to exit immediately.
    Halt,
    /// Tells the node to run its stop hooks and then exit.
    Shutdown,
    /// Carries data for the node's standard input in its payload.
    Input,
    /// Closes the node's standard input, so that reads from it return end of file.
    EndOfInput,
    /// Answered with `Pong`.
    Ping,
    /// Tells the node the outcome of its wait at a barrier. Answers the `Arrive` message with the
    /// same `id`.
    Barrier { id: u64, verdict: BarrierOutcome },
    /// Asks for the backtrace of the panic with the number `panic`. The reply's payload is the
    /// backtrace as text.
    Backtrace { seq: u64, panic: u64 },
    /// Asks where async functions are waiting. The reply's payload is a list of
    /// [`WaitingFunction`], encoded with postcard.
    AwaitLocations { seq: u64 },
    /// Asks whether the node's code caught the most recent panic at `location`. The reply's payload
    /// is non-empty if the panic was caught.
    IsCaught { seq: u64, location: &'a str },
    /// Tells a crashing node that the origin has copied the stack of the crashing thread, so the
    /// node may exit.
    CrashSeen,
    /// Asks for the stacks of all threads. The reply's payload holds the stacks.
    Stacks { seq: u64 },
    /// The origin's answer to a [`ToOrigin::IoRequest`], a request in Erlang's I/O protocol. The
    /// payload is two terms that identify the request, followed by the reply.
    IoReply,
    /// Like `Call`, for a function by name whose arguments and result have the encoding
    /// [`Encoding::Value`].
    Apply {
        seq: u64,
        #[serde(borrow)]
        function: FunctionRef<'a>,
    },
    /// Calls or casts a closure or a plain function. The payload is its arguments, and `name` is
    /// only for reports. A cast ends with an empty `Reply`, so that reports know what still runs.
    ///
    /// This message and the following ones go only to a node of the same build, so their bytes may
    /// change.
    Closure {
        seq: u64,
        /// The source location of a cast, or `None` for a call.
        cast_at: Option<String>,
        name: &'a str,
        code: ClosureCode,
    },
    /// Drops an object after the calls that it has been sent. No handle to it is left. An empty
    /// `Reply` says that its destructor has returned.
    DropObject { seq: u64, id: ObjectId },
    /// Asks for a [`ToOrigin::Begun`] about the call `seq`, which follows this message.
    NotifyBegin { seq: u64 },
    /// Drops the future of the call `seq`, which shares the object `id`, unless that call has ended.
    Cancel { seq: u64, id: ObjectId },
    /// Like `AwaitLocations`, for the last cancelled call of each function.
    CancelledLocations { seq: u64 },
    /// Like `Cast`, with the source location of the cast.
    LocatedCast {
        #[serde(borrow)]
        function: FunctionRef<'a>,
        cast_at: String,
    },
    /// Like `Message`, with the source location of the `send`.
    LocatedMessage(#[serde(borrow)] LocatedMessage<'a>),
}

/// The header of a mailbox message between two processes of the same build.
#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub struct LocatedMessage<'a> {
    pub to: MessageTarget,
    pub type_name: &'a str,
    pub encoding: Encoding,
    pub sent_at: &'a str,
}

impl<'a> LocatedMessage<'a> {
    /// Returns `None` if the location is unknown, or if the message is for an Erlang process.
    fn of(message: &'a MailboxMessage) -> Option<Self> {
        if matches!(message.to, MessageTarget::Term(_)) {
            return None;
        }
        Some(Self {
            to: message.to.clone(),
            type_name: &message.type_name,
            encoding: message.encoding,
            sent_at: message.sent_at.as_deref()?,
        })
    }

    pub fn with_payload(self, payload: &[u8]) -> MailboxMessage {
        MailboxMessage {
            to: self.to,
            type_name: self.type_name.to_owned(),
            encoding: self.encoding,
            payload: payload.to_vec(),
            sent_at: Some(self.sent_at.to_owned()),
        }
    }
}

impl<'a> ToPeer<'a> {
    /// Returns the header of `message`. Only a peer of the same build gets its source location.
    pub fn for_message(message: &'a MailboxMessage, is_same_build: bool) -> Self {
        if is_same_build && let Some(located) = LocatedMessage::of(message) {
            return Self::LocatedMessage(located);
        }
        Self::Message {
            to: message.to.clone(),
            type_name: &message.type_name,
            encoding: message.encoding,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub enum ToOrigin<'a> {
    /// The first message. `token` proves that the sender is the process that the origin started.
    Hello {
        protocol: u32,
        token: [u8; 32],
        build: u128,
        os_pid: u32,
        host: &'a str,
        home: u128,
    },
    /// The node has started. `node` is its full name.
    Started { node: &'a str },
    /// The reply to a call. The payload is the result, in the same encoding as the arguments.
    Reply { seq: u64 },
    /// The function panicked. The backtrace stays in the node until the origin asks for it.
    Panic { seq: u64, panic: RemotePanic },
    /// The function was not run, or it produced no result that can be sent.
    Refused {
        seq: u64,
        refusal: CallRefusal,
        text: &'a str,
    },
    /// Delivers a message to a mailbox. The payload is the encoded message.
    Message {
        to: MessageTarget,
        type_name: &'a str,
        encoding: Encoding,
    },
    /// A line that the origin adds to the node's console. It is not a reply to any call.
    Note { text: &'a str },
    /// The answer to `Ping`.
    Pong,
    /// The node is shutting down cleanly. This is its last message.
    Bye,
    /// A thread of the node arrives at a barrier. The node chooses the number `id`.
    Arrive {
        id: u64,
        name: &'a str,
        members: BarrierMembers,
        timeout: Duration,
    },
    /// Cancels the wait at a barrier that the `Arrive` message with this `id` began.
    Withdraw { id: u64 },
    /// An Erlang function raised an exception. The payload is the reason and the stack trace.
    Raised { seq: u64, class: &'a str },
    /// A request in Erlang's I/O protocol, such as a request to print text. The payload is two
    /// terms that identify the request, followed by the request itself.
    IoRequest,
    /// An error that no caller receives: a cast has failed, or a message is lost.
    Lost { text: &'a str },
    /// The function of the call `seq` has begun. Its reply may overtake this message.
    Begun { seq: u64 },
    /// The node has dropped the future of the call `seq`, which thus gets no reply.
    Cancelled { seq: u64 },
    /// Like `Message`, with the source location of the `send`.
    LocatedMessage(#[serde(borrow)] LocatedMessage<'a>),
}

impl<'a> ToOrigin<'a> {
    /// Returns the header of `message`. Only an origin of the same build gets its source location.
    pub(crate) fn for_message(message: &'a MailboxMessage, is_same_build: bool) -> Self {
        if is_same_build && let Some(located) = LocatedMessage::of(message) {
            return Self::LocatedMessage(located);
        }
        Self::Message {
            to: message.to.clone(),
            type_name: &message.type_name,
            encoding: message.encoding,
        }
    }
}

/// The error for a frame that does not contain a valid message.
#[derive(Debug, thiserror::Error)]
#[error("an invalid message of {length} bytes ({problem})")]
pub struct InvalidMessage {
    length: usize,
    problem: InvalidPostcard,
}

/// Decodes the content of a frame into its message and its payload.
pub fn decode<'a, M: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(M, &'a [u8]), InvalidMessage> {
    codec::take_postcard(bytes).map_err(|problem| InvalidMessage {
        length: bytes.len(),
        problem,
    })
}

/// Appends a frame with `message` and `payload` to `out`. If the frame is longer than `limit`,
/// returns its length as the error.
pub fn append<M: Serialize>(
    out: &mut Vec<u8>,
    limit: usize,
    message: &M,
    payload: &[u8],
) -> Result<(), usize> {
    frame::append(out, limit, |out| {
        append_header(message, out);
        buffers::extend(out, payload);
    })
}

/// Appends the header of `message`; the payload follows it.
pub fn append_header<M: Serialize>(message: &M, out: &mut Vec<u8>) {
    // Cannot fail: encodes this crate's own types into memory.
    codec::to_postcard(message, out).unwrap_or_else(|error| unreachable!("a header: {error}"));
}

/// Encodes a message that has no payload, and returns the frame. The frame limit is not checked, so
/// the message must fit within the smallest allowed limit.
pub fn to_frame<M: Serialize>(message: &M) -> Vec<u8> {
    let mut out = Vec::new();
    match append(&mut out, u32::MAX as usize, message, NO_PAYLOAD) {
        Ok(()) => out,
        Err(length) => unreachable!("a small message of {length} bytes"),
    }
}
