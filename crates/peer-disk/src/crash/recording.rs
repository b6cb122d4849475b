//! What a disk records during the workload of an exploration.

use std::path::PathBuf;

use peer_inspect::BlockedStack;

use super::snapshot::Snapshot;

/// The crash points of one workload.
pub struct Recording {
    /// A point for each recorded sync, and a last one for the end of the workload.
    pub points: Vec<CrashPoint>,
    /// The number of all syncs, including those that could not be recorded.
    pub sync_count: usize,
    /// A file that the node has synced outside its directory.
    pub synced_outside: Option<PathBuf>,
    /// A file that the node writes with `O_SYNC` or a similar flag.
    pub exempt_path: Option<PathBuf>,
}

/// A moment at which the power could fail.
pub struct CrashPoint {
    pub snapshot: Snapshot,
    /// The length of the log of acknowledgements at that moment, in bytes.
    pub log_length: u64,
    /// The sync that is about to complete, or `None` at the end of the workload.
    pub sync: Option<SyncCall>,
}

/// The sync during which a crash point was recorded.
pub struct SyncCall {
    /// The first sync of the workload has the number 1.
    pub number: usize,
    /// The name of the system call.
    pub name: &'static str,
    /// The synced file, relative to the peer's directory.
    pub path: PathBuf,
    /// The stack of the thread that waits for the sync.
    pub stack: BlockedStack,
}
