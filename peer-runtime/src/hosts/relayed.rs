//! Both ends of the connection to another host, and the file transfers over that connection.

mod connection;
mod directory;
mod fetch;
mod file_transfer;
mod handshake;
mod incoming_file;
mod launcher;
mod multiplexer;
mod network;
mod ownership_mark;
mod portable_copy;
mod programs;
mod registry;
mod relay;
mod upload;

pub(crate) use connection::HostConnection;
pub use registry::disconnect_all;
pub(crate) use registry::{HostLease, connect, spawn_on_peer_host};
pub(crate) use relay::run_relay_if_asked;
