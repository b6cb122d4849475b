//! The state of a node when its test failed, and what the test had done to it. Times count from the
//! start of the attempt.
//!
//! `snapshot/node_status.rs` of `peer-runtime` fills these fields. The harness passes them on
//! (`outcome/node_statuses.rs`), but of a shared server it knows only the resources and processes.

use std::net::IpAddr;
use std::time::Duration;

use peer_base::diag::node_id::NodeId;
use serde::Serialize;

use super::limits::Limits;
use super::process::Process;

/// The status of a node when its test failed.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    pub id: NodeId,
    /// A text that is equal for nodes that run the same program.
    pub program_key: String,
    /// Whether other tests may have used the node at the same time.
    pub is_shared: bool,
    /// When the node was first ready for this test.
    pub ready_at: Duration,
    /// The node's process, followed by its descendants.
    pub processes: Vec<Process>,
    /// Why the node cannot answer, such as `paused`. `None` if it runs, or if it is a tool.
    pub absence: Option<String>,
    pub failure: Option<NodeFailure>,
    pub ip: Option<IpAddr>,
    /// The ports that the node's options declare.
    pub ports: Vec<Port>,
    /// `None` if the node does not run on this machine.
    pub limits: Option<Limits>,
    /// When the test asked the node to stop.
    pub stop_times: Vec<Duration>,
}

/// What has gone wrong with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeFailure {
    /// The node's start has failed, and the test's failure is about that.
    FailedStart,
    /// The node has gone down unexpectedly, or the test's failure is that it is down.
    Exit,
}

/// A port of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Port {
    pub number: u16,
    /// The name under which the test has declared the port.
    pub name: Option<String>,
}

impl NodeStatus {
    /// Returns the status of a node of which only the name is known.
    pub fn new(id: NodeId) -> Self {
        Self {
            program_key: id.name.to_string(),
            id,
            is_shared: false,
            ready_at: Duration::ZERO,
            processes: Vec::new(),
            absence: None,
            failure: None,
            ip: None,
            ports: Vec::new(),
            limits: None,
            stop_times: Vec::new(),
        }
    }

    /// The declared ports, followed by all ports on which the node listens.
    pub(crate) fn all_ports(&self) -> impl Iterator<Item = Port> {
        let listeners = self.limits.iter().flat_map(|limits| &limits.listeners);
        let listening_ports = listeners.map(|listener| Port {
            number: listener.port,
            name: None,
        });
        self.ports.iter().cloned().chain(listening_ports)
    }

    /// The declared ports of a running node on which nothing listens.
    pub(crate) fn closed_ports(&self) -> impl Iterator<Item = &Port> {
        self.ports.iter().filter(|port| self.is_known_closed(port))
    }

    fn is_known_closed(&self, port: &Port) -> bool {
        if self.absence.is_some() {
            return false;
        }
        self.limits
            .as_ref()
            .and_then(|limits| limits.open_ports.as_ref())
            .is_some_and(|open_ports| !open_ports.contains(&port.number))
    }
}
