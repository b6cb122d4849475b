//! A process of a node at the time of a failure.

use std::net::SocketAddr;

/// A node's own process, or one of its descendants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: u32,
    /// The command line, which some servers replace with what they are doing.
    pub title: String,
    /// The local and the remote address of each TCP connection.
    pub connections: Vec<[SocketAddr; 2]>,
}
