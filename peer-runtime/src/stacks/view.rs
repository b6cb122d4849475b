//! The threads and tasks of a node, as plain data for reports.

use crate::stack_frame::StackFrame;

/// The threads and tasks of one node.
#[derive(Clone, Debug)]
pub(crate) struct NodeStacks {
    pub(crate) node: String,
    /// Suspects first.
    pub(crate) stacks: Vec<Stack>,
    /// What is missing, and why.
    pub(crate) notes: Vec<String>,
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
