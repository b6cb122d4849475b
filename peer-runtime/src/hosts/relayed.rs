//! Both ends of the connection to another host, and the file transfers over that connection.

mod connection;
mod directory;
mod fetch;
mod files;
mod greeting;
mod launcher;
mod network;
mod new_file;
mod portable;
mod programs;
mod registry;
mod relay;
mod trunk;
mod upload;

pub(crate) use connection::HostConnection;
pub use registry::leave_all;
pub(crate) use registry::{HostLease, connect, spawn_beside};
pub(crate) use relay::serve_if_asked;
