//! Erlang distribution: makes this process a node of an Erlang cluster.
//!
//! The node is hidden: Erlang nodes connect to it only on request, and `global` ignores it. The
//! threads in `readers` read the connections, and all other I/O runs on the I/O thread. The modules
//! `encoded`, `control`, `functions`, `gen_server`, `handshake` and `table` do no I/O.
//!
//! This is a module and not a crate, because it returns this crate's `Error`, runs on the I/O
//! thread, and serves the node's remote functions.

mod built_in;
mod call;
mod cluster;
mod connect;
mod connection;
mod control;
pub mod encoded;
mod epmd;
pub mod flags;
mod functions;
pub mod gen_server;
mod handshake;
mod listen;
mod member;
mod node;
mod peers;
mod process;
mod socket;
mod table;
mod user;

pub use built_in::nodes;
pub use call::RemoteCall;
pub use cluster::{NodeChange, NodeEvent, NodeMonitor};
pub use connect::address;
pub(crate) use connection::readers::{defer, may_defer};
pub use control::Item;
pub(crate) use epmd::EPMD_PORT;
pub use functions::{Class, Done, Functions, Invocation, Outcome, serve};
pub use gen_server::Caller;
pub use member::Member;
pub use node::{Node, NodeOptions, node};
pub use process::{Process, Signal};
pub use table::Event;
