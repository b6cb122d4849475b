//! What keeps the nodes of a test from answering, as plain data. The harness ranks it.
#![cfg_attr(not(stacks), expect(dead_code, reason = "nothing is found without the feature `stacks`"))]

use std::time::Duration;

use super::trace::Trace;
use crate::diag::node_id::NodeId;

/// All that the threads, tasks and connections of the nodes show.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hang {
    /// The nodes that a signal has stopped.
    pub(crate) stopped: Vec<NodeId>,
    pub(crate) cycles: Vec<Cycle>,
    /// Each begins with a thread or a task that spins, or that blocks its runtime.
    pub(crate) stalls: Vec<Chain>,
    /// The likeliest reason for the failure first.
    pub(crate) requests: Vec<Request>,
    /// The remote functions that were called and have not returned, by their paths.
    pub(crate) calls: Vec<(String, Chain)>,
    /// Each begins with a thread or a task whose wait is short in most healthy servers.
    pub(crate) suspects: Vec<Chain>,
    pub(crate) missing: Vec<Missing>,
}

/// Threads and tasks that each wait for the next one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cycle {
    pub(crate) members: Vec<Party>,
    /// Others that wait for a lock of the cycle. A writer in the queue of an `RwLock` holds up its readers.
    pub(crate) waiters: Vec<Party>,
    /// What could still end the wait of a member.
    pub(crate) way_out: Option<WayOut>,
    /// Whether an unanswered request or call waits for it.
    pub(crate) holds_up_request: bool,
    /// How long before the failure the heaps were copied that show it. `None` if it still exists.
    pub(crate) age: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WayOut {
    Timer,
    /// Another branch of a `select!`, another task of a set, or a permit that no task holds.
    Other,
}

/// A request on a TCP connection that a node has not answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    /// How long it was seen without an answer. `None` if only the server's end of the connection shows it.
    pub(crate) waited: Option<Duration>,
    pub(crate) chain: Chain,
    /// How long before the failure the heaps were copied that show the chain. `None` if it still exists.
    pub(crate) age: Option<Duration>,
}

/// Threads and tasks, each with the one that it waits for behind it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Chain {
    pub(crate) parties: Vec<Party>,
    pub(crate) end: End,
}

/// What is known about the wait of the last party of a chain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum End {
    #[default]
    Unknown,
    /// It waits for an earlier party.
    Loop,
    /// It waits for a member of a cycle.
    Cycle,
    /// Its connection leads to this node, which has not accepted it.
    Unaccepted(NodeId),
    /// Its connection leads to this node, which has not read all that was sent.
    Unread(NodeId),
    /// Its connection leads to this node, where none of the user's code was found to have it.
    Unseen(NodeId),
    /// No thread or task was found with a permit of its semaphore.
    NoPermit,
    /// No holder of its lock was found. The address of the lock is on the stacks of these threads, which have no order.
    AnyOf(Vec<Party>),
}

/// A thread or a task in a chain or a cycle.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Party {
    pub(crate) node: NodeId,
    pub(crate) is_thread: bool,
    pub(crate) trace: Trace,
    pub(crate) state: State,
    /// How the party before it depends on it.
    pub(crate) link: Option<Link>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Spins,
    BlocksRuntime,
    /// It was not seen to move. It may wait for several things, or for something unknown.
    Waits(Option<WaitKind>),
    /// It has not moved, although messages wait in its channel.
    LeavesMessages,
    Moves,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    /// It holds what a wait of this kind needs.
    Holds(WaitKind),
    /// Only an address on its stack says so.
    MayHold(WaitKind),
    /// It has the other end of a connection.
    Connection,
    /// It has the listener in whose queue a connection waits.
    Listener,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WaitKind {
    Lock,
    FullChannel,
    Permit,
    Reply,
    Join,
    /// Any task of a `JoinSet`.
    JoinAny,
    /// A `Notify`, a condition variable or a barrier.
    Event,
    Message,
    Io,
    Timer,
}

impl WaitKind {
    /// Whether a server waits like this when it has no work.
    pub(crate) fn is_idle(self) -> bool {
        matches!(self, Self::Message | Self::Io | Self::Timer)
    }

    /// Whether such a wait is short in most healthy servers.
    pub(crate) fn is_contention(self) -> bool {
        matches!(self, Self::Lock | Self::FullChannel | Self::Permit)
    }
}

/// A kind of thread or task of which a node has fewer than all other nodes with its executable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Missing {
    pub(crate) node: NodeId,
    /// How many it has, and how many each of the others has.
    pub(crate) counts: [usize; 2],
    /// One of those that the others have.
    pub(crate) example: Party,
}

impl Party {
    pub(crate) fn kind(&self) -> &'static str {
        if self.is_thread { "thread" } else { "task" }
    }

    /// Whether both are the same thread or task, or equal ones of one node.
    pub(crate) fn is_alike(&self, other: &Self) -> bool {
        self.node == other.node && self.trace == other.trace
    }
}

impl State {
    /// Continues "a task that ..".
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Spins => "spins",
            Self::BlocksRuntime => "blocks its async runtime",
            Self::LeavesMessages => "leaves messages in its channel",
            Self::Moves => "still runs now and then",
            Self::Waits(Some(WaitKind::Lock)) => "waits for a lock",
            Self::Waits(Some(WaitKind::FullChannel)) => "waits to send on a full channel",
            Self::Waits(Some(WaitKind::Permit)) => "waits for a semaphore",
            Self::Waits(Some(WaitKind::Reply)) => "waits for a reply",
            Self::Waits(Some(WaitKind::Join | WaitKind::JoinAny)) => "waits for another to end",
            Self::Waits(Some(WaitKind::Event)) => "waits for a notification",
            Self::Waits(Some(WaitKind::Message)) => "waits for a message",
            Self::Waits(Some(WaitKind::Io)) => "waits for I/O",
            Self::Waits(Some(WaitKind::Timer)) => "waits for a timer",
            Self::Waits(None) => "waits",
        }
    }
}
