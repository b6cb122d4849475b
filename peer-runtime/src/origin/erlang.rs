//! A peer that is a node of Erlang. Its control process and its calls are those of every peer. This adds what only such a
//! node needs: its connection, its applications, and the text of its exceptions.

mod calls;
mod connection;
mod distribution;
mod eval;
mod io_server;
mod prepare;
mod setup;
mod stacks;
mod tools;
mod tunnel;

pub(super) use connection::attach;
pub use eval::Eval;
pub(super) use prepare::{prepare, verify};
pub(super) use stacks::places;
pub(super) use tunnel::attach as attach_tunnel;
