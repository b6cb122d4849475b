//! The messages, in both directions: the whole contract between an origin and a node.

use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::frame;
use crate::api::barrier::{Members, Verdict};
use crate::api::codec::{self, Encoding};
use crate::api::mailbox::Target;
use crate::diag::panic::RemotePanic;
use crate::util::buffers;

/// The boot specification: what a peer needs to know before anything else.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq)]
pub(crate) struct BootSpec {
    pub(crate) protocol: u32,
    pub(crate) name: String,
    /// The host part of its name, if the origin sets it.
    pub(crate) host: Option<String>,
    pub(crate) longnames: bool,
    pub(crate) origin: String,
    /// With this token, the peer proves that it is the process that the origin started.
    pub(crate) token: [u8; 32],
    pub(crate) connect: Connect,
    pub(crate) build: u128,
    pub(crate) frame_limit: u32,
    /// The process whose terminal the node keeps; `None` if the origin relays the console.
    pub(crate) terminal: Option<u32>,
    pub(crate) input: bool,
    /// Whether the origin looks at the node when it crashes.
    pub(crate) is_watched: bool,
    /// Whether the console shows the steps of the boot.
    pub(crate) debug: bool,
    /// The path of its directory, in that of its scope. The node makes the directory when it needs it.
    pub(crate) directory: Option<OsString>,
}

// Leaves the token and the cookie out, so that no log contains them.
impl fmt::Debug for BootSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BootSpec").field("name", &self.name).finish_non_exhaustive()
    }
}

/// How the node reaches its origin.
#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub(crate) enum Connect {
    /// By standard input and output.
    StandardIo,
    /// By TCP, at the first address that answers. `heartbeat` is set if the connection can be half-open.
    Tcp { addresses: Vec<SocketAddr>, heartbeat: bool },
    /// By distribution, to the process with this encoded pid.
    Distribution { origin: Vec<u8>, cookie: String, epmd_port: u16 },
}

/// The function that a call or a cast names.
#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub(crate) enum Function<'a> {
    /// By the name of its type, between equal builds; the payload is postcard.
    Typed(&'a str),
    /// By module and name; the payload is MessagePack. The signature is the caller's view.
    Named { module: &'a str, name: &'a str, signature: &'a str },
}

impl Function<'_> {
    pub(crate) fn encoding(&self) -> Encoding {
        match self {
            Self::Typed(_) => Encoding::Postcard,
            Self::Named { .. } => Encoding::MessagePack,
        }
    }
}

impl fmt::Display for Function<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Typed(name) => f.write_str(name),
            Self::Named { module, name, .. } => write!(f, "{module}::{name}"),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub(crate) enum ToPeer<'a> {
    /// The first message.
    Boot(BootSpec),
    /// The payload is the tuple of arguments.
    Call {
        seq: u64,
        #[serde(borrow)]
        function: Function<'a>,
    },
    /// A call without a reply.
    Cast {
        #[serde(borrow)]
        function: Function<'a>,
    },
    /// The payload is the message.
    Message { to: Target, type_name: &'a str, encoding: Encoding },
    /// End at once.
    Halt,
    /// Run the stop hooks, then end.
    Shutdown,
    /// The payload goes to standard input.
    Input,
    /// Closes standard input, so that a reader finds the end of the file.
    EndOfInput,
    /// Answered with `Pong`.
    Ping,
    /// The verdict on the node's arrival with this number.
    Barrier { id: u64, verdict: Verdict },
    /// Asks for the backtrace of the panic with this number; the payload of the reply is its text.
    Backtrace { seq: u64, panic: u64 },
    /// Asks where async functions wait; the payload of the reply has the name and the place of each.
    Places { seq: u64 },
    /// Asks whether the program has caught the last panic from this place; if so, the reply has a payload.
    IsCaught { seq: u64, location: &'a str },
    /// The origin has copied the stack of the thread that crashes, so the node may end.
    Seen,
    /// Asks for the stacks of all threads, which the payload of the reply has.
    Stacks { seq: u64 },
    /// The answer to an I/O request of a node of Erlang: two terms that identify the request, and the reply.
    IoReply,
}

/// Why a call has no result.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub enum Refusal {
    Undef,
    BadArg,
    TooLarge,
    Codec,
    NotRun,
    /// The function returned an error, which is sent as text.
    Returned,
}

#[derive(Clone, Debug, Serialize, Deserialize, PartialEq, Eq)]
pub(crate) enum ToOrigin<'a> {
    /// The first message; the token proves that this is the peer.
    Hello { protocol: u32, token: [u8; 32], build: u128, os_pid: u32, host: &'a str, home: u128 },
    /// The node is started; its full name.
    Started { node: &'a str },
    /// The payload is the result, encoded as the arguments were.
    Reply { seq: u64 },
    /// The function panicked. The backtrace stays in the node until the origin asks for it.
    Panic { seq: u64, panic: RemotePanic },
    /// The function was not run, or there is no result that can be sent.
    Refused { seq: u64, refusal: Refusal, text: &'a str },
    /// The payload is the message.
    Message { to: Target, type_name: &'a str, encoding: Encoding },
    /// A line for the console that belongs to no call.
    Note { text: &'a str },
    /// The answer to `Ping`.
    Pong,
    /// The node ends in order. Its last message.
    Bye,
    /// A thread of the node arrives at a barrier. The node chooses the number `id`.
    Arrive { id: u64, name: &'a str, members: Members, timeout: Duration },
    /// Withdraws the arrival with this number.
    Withdraw { id: u64 },
    /// A function of Erlang raised an exception; the payload is its reason and its stack.
    Raised { seq: u64, class: &'a str },
    /// An I/O request of a node of Erlang: two terms that identify it, and the request.
    IoRequest,
}

/// Bytes that are not a message.
#[derive(Debug, thiserror::Error)]
#[error("an invalid message of {length} bytes ({problem})")]
pub(crate) struct NoMessage {
    length: usize,
    problem: postcard::Error,
}

/// The message in a frame, and its payload.
pub(crate) fn decode<'a, M: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(M, &'a [u8]), NoMessage> {
    postcard::take_from_bytes(bytes).map_err(|problem| NoMessage { length: bytes.len(), problem })
}

/// Appends the frame of `message` with `payload` to `out`. If the frame is longer than `limit`, the error is its
/// length.
pub(crate) fn append<M: Serialize>(out: &mut Vec<u8>, limit: usize, message: &M, payload: &[u8]) -> Result<(), usize> {
    frame::append(out, limit, |out| {
        header(message, out);
        buffers::extend(out, payload);
    })
}

/// Appends the header of `message`; the payload follows it.
pub(crate) fn header<M: Serialize>(message: &M, out: &mut Vec<u8>) {
    // Cannot fail: encodes this crate's own types into memory.
    codec::to_postcard(message, out).unwrap_or_else(|error| unreachable!("a header: {error}"));
}

/// The frame of a message that has no payload and is shorter than any limit.
pub(crate) fn small<M: Serialize>(message: &M) -> Vec<u8> {
    let mut out = Vec::new();
    match append(&mut out, u32::MAX as usize, message, &[]) {
        Ok(()) => out,
        Err(length) => unreachable!("a small message of {length} bytes"),
    }
}
