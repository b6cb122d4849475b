//! Control connections turn bytes into frames, over a pipe or a socket.
//!
//! The origin's end is asynchronous ([`reader`], [`outbox`], [`tcp`], [`pending`], [`handshake`]) and runs on the I/O
//! thread. The node's end ([`blocking`]) uses blocking I/O on the node's own threads.

pub(crate) mod blocking;
pub(crate) mod handshake;
pub(crate) mod outbox;
mod pending;
pub(crate) mod reader;
pub(crate) mod tcp;
