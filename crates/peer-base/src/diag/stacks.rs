//! The threads and tasks of a node, as plain data for reports.

use std::time::Instant;

use serde::Serialize;

use crate::diag::libraries::UnrecognisedItem;
use crate::diag::node_id::NodeId;
use crate::diag::stack_frame::StackFrame;

/// The threads and tasks of one node.
#[derive(Clone, Debug, Serialize)]
pub struct NodeStacks {
    /// The name of the node.
    pub node: String,
    /// The groups of threads and tasks, with suspects first.
    pub stacks: Vec<StackGroup>,
    /// Whether the node is a Rust program. If it is not, nothing is known about what its threads
    /// do.
    pub is_rust: bool,
    /// Notes on which information could not be collected, and why.
    pub notes: Vec<String>,
    /// The private names of libraries that the node's executable lacks.
    pub unrecognised: Vec<UnrecognisedItem>,
    /// A note on the age of the task data, if the tasks were read from an earlier heap copy.
    pub copied: Option<String>,
}

impl NodeStacks {
    /// Returns all remarks on the limits of this data: what could not be collected, which libraries
    /// were not recognised, and how old the data of the tasks is.
    pub fn all_notes(&self) -> Vec<String> {
        let unrecognised = self.unrecognised.iter().map(ToString::to_string);
        self.notes
            .iter()
            .cloned()
            .chain(unrecognised)
            .chain(self.copied.clone())
            .collect()
    }
}

/// Threads or tasks that have the same frames.
#[derive(Clone, Debug, Serialize)]
pub struct StackGroup {
    /// `thread` or `task`.
    pub kind: &'static str,
    /// How many threads or tasks have these frames.
    pub count: usize,
    /// Why these threads or tasks are suspects, such as `waits for a lock`. Empty if they are idle.
    pub evidence: Vec<&'static str>,
    /// The user code's stack frames, innermost first. They are preceded by the library function
    /// that the user code called. Empty if these threads or tasks run no user code.
    pub frames: Vec<StackFrame>,
}

/// How much time the inspection of tasks may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InspectionBudget {
    /// The usual time.
    Full,
    /// A fraction of the usual time, for example because the test run was interrupted.
    Short,
}

/// The remote functions that a node may be running for its origin.
#[derive(Debug)]
pub struct RemoteFunctionPaths {
    /// The paths of all remote functions.
    pub remote: Vec<String>,
    /// The calls that have not returned.
    pub in_flight: Vec<UnfinishedCall>,
}

/// A remote call that has not returned.
#[derive(Debug)]
pub struct UnfinishedCall {
    /// The name of the called node.
    pub node: String,
    /// The path of the called function.
    pub function: String,
}

/// The observed state of a TCP connection from this process to a node.
#[derive(Clone, Debug)]
pub struct ObservedConnection {
    /// The node at the other end of the connection.
    pub node: NodeId,
    /// The node's port.
    pub port: u16,
    /// When the connection was first seen, and when it was last seen.
    pub seen: [Instant; 2],
    /// When the connection's last request was sent, if that request was not answered.
    pub unanswered_since: Option<Instant>,
}

/// Replies of a node to calls or requests, such as those of one connection.
#[derive(Clone, Copy, Debug)]
pub struct ReplyBatch {
    /// A time after which the whole batch was sent.
    pub sent_after: Instant,
    /// The number of replies.
    pub count: usize,
}
