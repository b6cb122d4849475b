//! Without the feature `erlang`, a node cannot use Erlang distribution for its control connection.

use std::io;

use crate::protocol::link::blocking::ConnectionEnds;

pub(super) fn connect(_: &str, _: &str, _: &str, _: u16, _: &[u8]) -> io::Result<ConnectionEnds> {
    Err(io::Error::other(
        "`Connection::Distribution` needs the feature `erlang` on both sides: enable that feature \
         in the Cargo.toml of this node's executable",
    ))
}
