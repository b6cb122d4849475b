//! Plain data about the waits for file locks.

use serde::{Deserialize, Serialize};

use crate::diag::node_id::NodeId;

/// The processes whose waits for file locks are of interest, and which a report can name.
#[derive(Debug, Default)]
pub struct TestProcesses {
    /// The peers on this machine with their pids, including the paused ones.
    pub peers: Vec<(NodeId, u32)>,
    /// The processes that have outlived a peer, each with that peer.
    pub orphans: Vec<(NodeId, u32)>,
    /// Whether this process runs the test. Otherwise it only owns shared peers.
    pub runs_test: bool,
}

/// A thread of `waiter` is blocked until it gets a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLockWait {
    pub waiter: LockProcess,
    pub lock: AwaitedFileLock,
}

/// A file lock that a thread has requested, and the processes that are in its way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AwaitedFileLock {
    /// The name of the file, or its path if another awaited file has the same name.
    pub file: String,
    pub is_deleted: bool,
    /// The first and the last requested byte, if the request is known to be for a part of the file.
    /// A range without a last byte has no end.
    pub bytes: Option<(u64, Option<u64>)>,
    /// The processes that hold a conflicting lock. The list is empty if none was found.
    pub holders: Vec<LockProcess>,
}

impl AwaitedFileLock {
    /// Whether the peer's own process is among the holders.
    pub fn is_held_by(&self, node: &NodeId) -> bool {
        self.holders.iter().any(|holder| holder.is_peer(node))
    }
}

/// A process that holds a file lock or waits for one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockProcess {
    Peer(NodeId),
    /// A descendant of a peer.
    Child {
        node: NodeId,
        pid: u32,
        name: String,
    },
    /// The process that runs the test, and perhaps other tests.
    Test,
    Other {
        pid: u32,
        name: String,
    },
}

impl LockProcess {
    /// Whether this is the own process of the peer `node`.
    pub fn is_peer(&self, node: &NodeId) -> bool {
        matches!(self, Self::Peer(peer) if peer == node)
    }

    /// The peer that this process is, or from which it descends.
    pub fn node(&self) -> Option<&NodeId> {
        match self {
            Self::Peer(node) | Self::Child { node, .. } => Some(node),
            Self::Test | Self::Other { .. } => None,
        }
    }
}
