//! The origin's end of a control connection. It is asynchronous, and runs on the I/O thread.

pub(crate) mod handshake;
pub(crate) mod outbox;
mod pending;
pub(crate) mod tcp;
