//! The threads and tasks of a node, as plain data for reports.

use std::time::Instant;

use crate::diag::node_id::NodeId;
use crate::diag::stack_frame::StackFrame;

/// The threads and tasks of one node.
#[derive(Clone, Debug)]
pub(crate) struct NodeStacks {
    pub(crate) node: String,
    /// The groups of threads and tasks, with suspects first.
    pub(crate) stacks: Vec<Stack>,
    /// Whether the node is a Rust program. If it is not, nothing is known about what its threads do.
    #[cfg_attr(not(feature = "harness"), expect(dead_code, reason = "only bundles show it"))]
    pub(crate) is_rust: bool,
    /// Notes on which information could not be collected, and why.
    pub(crate) notes: Vec<String>,
    /// A note on the age of the task data, if the tasks were read from an earlier heap copy.
    pub(crate) copied: Option<String>,
}

/// Threads or tasks that have the same frames.
#[derive(Clone, Debug)]
pub(crate) struct Stack {
    /// `thread` or `task`.
    pub(crate) kind: &'static str,
    pub(crate) count: usize,
    /// Why these threads or tasks are suspects, such as `waits for a lock`. Empty if they are idle.
    pub(crate) evidence: Vec<&'static str>,
    /// The function that the innermost user frame called, followed by the user frames, innermost first. Empty if these
    /// threads or tasks run no user code.
    pub(crate) frames: Vec<StackFrame>,
}

/// The remote functions that a node may be running for its origin.
#[cfg_attr(not(stacks), expect(dead_code, reason = "nothing looks for them"))]
pub(crate) struct Functions {
    /// The paths of all remote functions.
    pub(crate) remote: Vec<String>,
    /// The node name and function path of each call that has not returned.
    pub(crate) in_flight: Vec<(String, String)>,
}

/// The observed state of a TCP connection from this process to a node.
#[cfg_attr(not(feature = "harness"), expect(dead_code, reason = "only bundles show them"))]
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    /// When the connection was first seen, and when it was last seen.
    pub(crate) seen: [Instant; 2],
    /// When the connection's last request was sent, if that request was not answered.
    pub(crate) unanswered_since: Option<Instant>,
}
