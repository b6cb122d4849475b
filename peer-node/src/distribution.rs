//! Erlang distribution: makes this process a node of an Erlang cluster.
//!
//! The node is hidden: Erlang nodes connect to it only on request, and `global` ignores it. The
//! threads in `readers` read the connections, and all other I/O runs on the I/O thread. The modules
//! `encoded`, `control`, `functions`, `gen_server`, `handshake` and `process_table` do no I/O.
//!
//! `node_options` starts a node. Its state is a `LocalNode`, which [`Node`], [`Process`] and
//! [`LocalNodeHandle`] share. Every signal passes through `LocalNode::route`, which hands it to the
//! local `process_table` or to the `connection` of another node.
//!
//! This is a module and not a crate, because it returns this crate's `Error`, runs on the I/O
//! thread, and serves the node's remote functions.

mod background_sends;
mod built_in;
mod call;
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
mod local_node;
mod node;
mod node_handle;
mod node_monitor;
mod node_options;
mod ping;
mod process;
mod process_table;
mod remote_nodes;
mod socket;
mod user_process;

pub use built_in::nodes_of_kinds;
pub use call::RemoteCall;
pub use connect::resolve_host;
pub(crate) use connection::readers::{can_run_on_reader, run_after_reading};
pub use control::PidOrName;
pub(crate) use epmd::EPMD_PORT;
pub use functions::{
    Class, ErlangFunction, RpcCall, RpcHandler, RpcOutcome, RpcResponder, set_rpc_handler,
};
pub use gen_server::Caller;
pub use node::Node;
pub use node_handle::LocalNodeHandle;
pub use node_monitor::{NodeChange, NodeEvent, NodeMonitor};
pub use node_options::{NodeOptions, node};
pub use process::{Process, Signal};
pub use process_table::InboxEvent;
