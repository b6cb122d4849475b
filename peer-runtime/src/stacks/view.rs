//! The threads and tasks of a node, as plain data for reports.

use crate::diag::stack_frame::StackFrame;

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

/// What a node may be doing for its origin.
#[cfg_attr(not(stacks), expect(dead_code, reason = "nothing looks for them"))]
pub(crate) struct Functions {
    /// The paths of all remote functions.
    pub(crate) remote: Vec<String>,
    /// The node and the path of each function that was called and has not returned.
    pub(crate) in_flight: Vec<(String, String)>,
}

/// What may keep nodes from answering. Each text begins with the name of its node.
#[derive(Default)]
pub(crate) struct Hang {
    pub(crate) stopped: Option<String>,
    pub(crate) deadlock: Option<String>,
    /// Whether a timer in the node will end the deadlock.
    pub(crate) deadlock_ends: bool,
    /// The strongest evidence first.
    pub(crate) suspects: Vec<Suspect>,
    /// Whether a node leaves a request unread, or does not notice that a client has given up.
    pub(crate) ignores_client: bool,
}

/// A thread or a task that looks stuck.
pub(crate) struct Suspect {
    pub(crate) text: String,
    /// Its source location, and those of the threads and tasks that it waits for.
    pub(crate) locations: Vec<String>,
    /// Whether the evidence is enough to blame it for a time-out.
    pub(crate) is_strong: bool,
    /// Whether it spins, blocks its runtime, or contends. Any other wait may be intended.
    pub(crate) is_blocked: bool,
}
