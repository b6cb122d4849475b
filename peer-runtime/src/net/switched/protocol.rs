//! The messages between an origin and a switch. Both are the same executable, and each request has one answer.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::rule::Rule;
use super::subnet::Subnet;

/// The argument that makes a process a switch.
pub(super) const SWITCH: &str = "--peer-switch=1";

/// The first message. Answered with `Option<(bool, String)>`: whether an error is a refusal, and its text.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Setup {
    pub(super) id: u32,
    pub(super) subnet: Subnet,
    pub(super) seed: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Creates the hosts up to `highest`. Answered with `Result<Vec<String>, String>`, the namespaces of `host`.
    Namespaces { host: u8, highest: u8 },
    /// Answered with `Result<(), i32>` and, after a success, with a socket of these arguments of `socket(2)`.
    Socket { host: u8, arguments: [i32; 3] },
    /// Answered with the number of the rule.
    Inject(Rule),
    /// Answered with [`Hits`] of those rules that were still in force.
    Heal(Vec<u64>),
    /// Answered with the number of connections.
    Reset(Rule),
    /// Answered with [`Traffic`].
    Traffic,
    /// Answered with the bytes of a pcapng file.
    Capture,
}

/// How many frames each rule has met, by its number.
pub(super) type Hits = BTreeMap<u64, u64>;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Traffic {
    /// By the sending and the receiving host.
    pub(super) pairs: BTreeMap<(u8, u8), Counts>,
    /// The frames of each host that were lost before the switch could read them.
    pub(super) unread: BTreeMap<u8, u64>,
    pub(super) hits: Hits,
}

/// Numbers of frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) passed: u64,
    /// By a fault.
    pub(super) dropped: u64,
    /// For lack of room.
    pub(super) overload: u64,
}

pub(super) fn send(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let bytes = postcard::to_stdvec(message).map_err(io::Error::other)?;
    socket.write_all(&[&bytes.len().to_ne_bytes(), &bytes[..]].concat())
}

pub(super) fn receive<M: DeserializeOwned>(mut socket: &UnixStream) -> io::Result<M> {
    let (mut length, mut bytes) = ([0; size_of::<usize>()], Vec::new());
    socket.read_exact(&mut length)?;
    socket.take(usize::from_ne_bytes(length) as u64).read_to_end(&mut bytes)?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}
