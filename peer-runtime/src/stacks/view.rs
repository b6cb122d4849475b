//! The threads and tasks of a node, as plain data for reports.

use std::time::Instant;

use crate::diag::node_id::NodeId;
use crate::diag::stack_frame::StackFrame;

/// The threads and tasks of one node.
#[derive(Clone, Debug)]
pub(crate) struct NodeStacks {
    pub(crate) node: String,
    /// Suspects first.
    pub(crate) stacks: Vec<Stack>,
    /// Otherwise nothing is known about what its threads do.
    #[cfg_attr(not(feature = "harness"), expect(dead_code, reason = "only bundles show it"))]
    pub(crate) is_rust: bool,
    /// What is missing, and why.
    pub(crate) notes: Vec<String>,
    /// Says how old its tasks are, if they were read from a copy.
    pub(crate) copied: Option<String>,
}

/// Threads or tasks that have the same frames.
#[derive(Clone, Debug)]
pub(crate) struct Stack {
    /// `thread` or `task`.
    pub(crate) kind: &'static str,
    pub(crate) count: usize,
    /// Why they are suspects, such as `waits for a lock`. Empty if they are idle.
    pub(crate) evidence: Vec<&'static str>,
    /// The user's frames, innermost first, after the function that the innermost one called. Empty if they run none of
    /// the user's code.
    pub(crate) frames: Vec<StackFrame>,
}

/// What a node may be doing for its origin.
#[cfg_attr(not(stacks), expect(dead_code, reason = "nothing looks for them"))]
pub(crate) struct Functions {
    /// The paths of all remote functions.
    pub(crate) remote: Vec<String>,
    /// The node and the path of each function that was called and has not returned.
    pub(crate) in_flight: Vec<(String, String)>,
}

/// A TCP connection from this process to a node, as far as it was watched.
#[cfg_attr(not(feature = "harness"), expect(dead_code, reason = "only bundles show them"))]
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    /// When it was first seen, and last.
    pub(crate) seen: [Instant; 2],
    /// When its last request was sent, if that had no answer.
    pub(crate) unanswered_since: Option<Instant>,
}
