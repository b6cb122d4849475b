//! The handshake: the bytes that a TCP client must send before the origin accepts it as the peer.

use std::os::fd::OwnedFd;

use peer_node::protocol::wire::frame::{Item, Stream};
use peer_node::protocol::wire::message::{self, ToOrigin};
use peer_node::protocol::wire::{MAGIC, PROTOCOL};

/// The maximum size of a hello message, in bytes.
const HELLO: usize = 1024;

/// How many characters of an unexpected first message are quoted in the error.
const SHOWN: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) build: u128,
    pub(crate) os_pid: u32,
    pub(crate) host: String,
    pub(crate) home: u128,
}

/// A TCP connection whose client has proved that it is the peer.
#[derive(Debug)]
pub(super) struct Authenticated {
    pub(super) socket: OwnedFd,
    /// The receive buffer, which holds any bytes that the peer sent after its hello.
    pub(super) stream: Stream,
    pub(super) hello: Hello,
}

/// Collects the bytes that one TCP client has sent so far. They must begin with the magic bytes and
/// a hello message.
#[derive(Debug)]
pub(crate) struct Handshake {
    magic: [u8; MAGIC.len()],
    got: usize,
    stream: Stream,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum HandshakeStep {
    Proved(Hello),
    Refused,
    Unfinished,
}

impl Handshake {
    pub(crate) fn new() -> Self {
        Self {
            magic: [0; MAGIC.len()],
            got: 0,
            stream: Stream::frames(HELLO),
        }
    }

    /// Returns the buffer into which the next bytes should be read.
    pub(crate) fn spare(&mut self) -> &mut [u8] {
        if self.got < self.magic.len() {
            &mut self.magic[self.got..]
        } else {
            self.stream.spare()
        }
    }

    /// Records that `bytes` bytes were written to [`spare`](Self::spare).
    pub(crate) fn filled(&mut self, bytes: usize) {
        if self.got < self.magic.len() {
            self.got += bytes
        } else {
            self.stream.filled(bytes)
        }
    }

    /// Checks the bytes received so far. Accepts or refuses the client as soon as enough bytes have
    /// arrived.
    pub(crate) fn check(&mut self, token: &[u8; 32]) -> HandshakeStep {
        if self.magic[..self.got] != MAGIC[..self.got] {
            return HandshakeStep::Refused;
        }
        if self.got < self.magic.len() {
            return HandshakeStep::Unfinished;
        }
        match self.stream.next() {
            Ok(Some(Item::Frame(frame))) => {
                read_hello(frame, token).map_or(HandshakeStep::Refused, HandshakeStep::Proved)
            }
            Ok(Some(Item::Console(_))) | Err(_) => HandshakeStep::Refused,
            Ok(None) => HandshakeStep::Unfinished,
        }
    }

    pub(super) fn into_stream(self) -> Stream {
        self.stream
    }

    /// Returns the size of the receive buffer, in bytes.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn room(&self) -> usize {
        self.stream.room()
    }
}

/// Decodes and verifies the hello, the first frame that a peer sends. The error describes what is
/// wrong with the frame.
pub(crate) fn read_hello(frame: &[u8], token: &[u8; 32]) -> Result<Hello, String> {
    match message::decode::<ToOrigin<'_>>(frame) {
        Ok((ToOrigin::Hello { protocol, .. }, _)) if protocol != PROTOCOL => Err(format!(
            "the node uses protocol version {protocol}, not {PROTOCOL}: rebuild the node with the \
             same version of `peer`"
        )),
        Ok((
            ToOrigin::Hello {
                token: proof,
                build,
                os_pid,
                host,
                home,
                ..
            },
            _,
        )) => {
            if !same(&proof, token) {
                return Err(
                    "the process failed to prove that it is the peer that was started".to_owned(),
                );
            }
            Ok(Hello {
                build,
                os_pid,
                host: host.to_owned(),
                home,
            })
        }
        Ok((other, _)) => {
            let other: String = format!("{other:?}").chars().take(SHOWN).collect();
            Err(format!(
                "the node's first message is not a hello (the greeting of the protocol) but {other}"
            ))
        }
        Err(problem) => Err(format!("its first message is {problem}")),
    }
}

/// Compares two tokens in constant time.
fn same(a: &[u8; 32], b: &[u8; 32]) -> bool {
    std::hint::black_box(a.iter().zip(b).fold(0, |differs, (a, b)| differs | (a ^ b))) == 0
}
