//! The messages between an origin and a switch. Both sides run the same executable, and each
//! request has exactly one answer.
//!
//! A message consists of its length, as a native `usize`, and its encoding by postcard. The origin
//! first sends a [`Setup`], and then any number of [`Request`]s:
//!
//! ```text
//! origin                                  switch
//! Setup { id, subnet, seed }              None
//! Namespaces { member: 1, highest: 3 }    Ok(["/proc/<pid>/ns/user", ...])
//! Inject(a cut between 1 and 2)           1
//! Heal([1])                               {1: 42}, if the cut has dropped 42 frames
//! (closes the socket)                     (exits)
//! ```

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::rule::Rule;
use crate::subnet::Subnet;

/// The argument that makes a process a switch.
pub const SWITCH_ARGUMENT: &str = "--peer-switch=1";

/// The first message to a switch. The answer is an `Option<SetupFailure>`, which is `None` on
/// success.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Setup {
    pub id: u32,
    pub subnet: Subnet,
    pub seed: u64,
}

/// Why a switch could not set up its network.
#[derive(Debug, Serialize, Deserialize)]
pub struct SetupFailure {
    /// Whether the system has refused to support a network.
    pub is_refused: bool,
    pub message: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Creates all members up to `highest`. The answer is a `Result<Vec<String>, String>` with the
    /// paths of the namespaces of `member`.
    Namespaces { member: u8, highest: u8 },
    /// Creates a socket on `member`. The answer is a `Result<(), i32>` with the `errno`, followed
    /// on success by the socket.
    Socket {
        member: u8,
        arguments: SocketArguments,
    },
    /// Adds a fault rule. The answer is the number assigned to the rule.
    Inject(Rule),
    /// Removes the rules with these numbers. The answer is the [`Hits`] of the rules that were
    /// still active.
    Heal(Vec<u64>),
    /// Resets the connections that match the rule. The answer is the number of connections that
    /// were reset.
    Reset(Rule),
    /// Requests the frame counters. The answer is a [`Traffic`].
    Traffic,
    /// Forwards the frames that the members have sent so far. The answer is whether a link still
    /// delays any frame.
    HasDelayedFrames,
    /// Requests the packet capture. The answer is the content of a pcapng file.
    Capture,
}

/// The arguments of `socket(2)`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SocketArguments {
    pub(crate) domain: i32,
    pub(crate) kind: i32,
    pub(crate) protocol: i32,
}

/// The number of frames that each rule has matched, keyed by rule number.
pub type Hits = BTreeMap<u64, u64>;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// The frame counts, keyed by sending member and receiving member.
    pub pairs: BTreeMap<(u8, u8), Counts>,
    /// For each member, the number of frames that were lost before the switch could read them.
    pub unread: BTreeMap<u8, u64>,
    pub hits: Hits,
}

/// The frame counts for one direction between two members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub passed: u64,
    /// Frames that an injected fault dropped.
    pub dropped: u64,
    /// Frames that were lost because a buffer was full.
    pub overload: u64,
}

pub(crate) fn send(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let bytes = postcard::to_vec(message).map_err(io::Error::other)?;
    let length = bytes.len().to_ne_bytes();
    socket.write_all(&[&length[..], &bytes].concat())
}

pub(crate) fn receive<M: DeserializeOwned>(mut socket: &UnixStream) -> io::Result<M> {
    let mut length = [0; size_of::<usize>()];
    socket.read_exact(&mut length)?;
    let length = usize::from_ne_bytes(length);

    // The buffer grows with the bytes that arrive, so a wrong length cannot exhaust the memory.
    let mut bytes = Vec::new();
    socket.take(length as u64).read_to_end(&mut bytes)?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}
