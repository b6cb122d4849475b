//! Support for peers that are Erlang nodes. They use the same control process and call mechanism as other peers. This
//! module adds the Erlang-specific parts: the connection, the start of applications, and the formatting of exceptions.
//!
//! This is a module and not a crate, because it uses much of the origin's private state. Without the feature `erlang`,
//! `cfg_attr` selects the stub `none.rs` instead.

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
