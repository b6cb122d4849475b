//! Peers that are Erlang nodes. They use the same control process and call mechanism as other
//! peers. This subject adds their command line, their connection, the start of applications, and
//! the formatting of exceptions.
//!
//! It may use `calls`, and the subjects before that one in `lib.rs`.
//! Without the feature `erlang`, `none.rs` stands in for it.

mod calls;
mod command;
mod connection;
mod distribution;
mod error;
mod eval;
mod final_request;
mod ineffective_options;
mod io_server;
pub(crate) mod prepare;
mod setup;
mod stacks;
mod tools;
mod tunnel;

pub(crate) use command::base_spawn_request;
pub(crate) use connection::attach;
pub use eval::Eval;
pub(crate) use ineffective_options::option_warnings;
pub(crate) use prepare::{prepare, verify};
pub(crate) use stacks::blocked_call_stacks;
pub(crate) use tunnel::attach as attach_tunnel;
