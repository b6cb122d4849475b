//! The events that a disk sends to its owner, who turns them into the warnings and the timeline of
//! a report.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use peer_report::facts::disk::sync_fault::SyncFault;

/// Receives the events of one disk, on the thread of that disk.
pub type Observer = Box<dyn FnMut(DiskEvent) + Send>;

/// A callback that follows the syncs of a disk. The thread of the disk calls it at both [`SyncMoment`]s
/// of each sync, with the relative path of the synced file, until it returns false. To make the
/// sync wait at that moment, the callback keeps a clone of the [`SyncHold`].
pub type SyncFollower = Box<dyn FnMut(&Path, SyncMoment, &Arc<SyncHold>) -> bool + Send>;

/// A point in the course of a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SyncMoment {
    /// The sync has begun, and has saved nothing yet.
    Before,
    /// The sync has saved its data, and has not returned yet.
    After,
}

/// Keeps the syncs of a disk waiting until it is dropped, but for no more than a few seconds.
#[allow(
    missing_debug_implementations,
    reason = "only the other crates of `peer` use it"
)]
pub struct SyncHold {
    pub(crate) wake_disk: WakeDisk,
}

/// Wakes the thread of the disk, so that it notices the end of a hold.
pub(crate) type WakeDisk = Arc<dyn Fn() + Send + Sync>;

impl Drop for SyncHold {
    fn drop(&mut self) {
        (self.wake_disk)();
    }
}

/// Something that has happened to a disk.
#[derive(Debug)]
pub enum DiskEvent {
    /// This fault now applies to syncs, in place of any earlier one. `None` ends the fault.
    SyncFault(Option<SyncFault>),
    /// The fault has affected a sync.
    SyncAffected,
    /// The disk has become full, or is no longer full.
    Full(bool),
    /// The full disk has refused a write.
    RefusedWrite,
    /// Power losses are torn from now on.
    Tearing,
    /// The disk has lost power.
    PowerOff {
        /// What the power loss has undone, in one line.
        summary: String,
        /// Whether a seed has chosen which unsynced changes survive.
        is_torn: bool,
        /// Whether a torn power loss had an unsynced change to keep or lose.
        has_torn: bool,
        /// Whether the directory had a regular file, before or after the power loss.
        had_files: bool,
    },
    /// A new process of the peer is about to start.
    PowerOn,
    /// The peer has synced this file outside its directory, so the file cannot lose data.
    SyncedOutside(PathBuf),
    /// The peer writes this file synchronously, so the file cannot lose data.
    Exempt(PathBuf),
    /// A shift of this file's data has saved pages that a failed sync should have dropped.
    SparedPages(PathBuf),
    /// A limitation of the simulation, for the peer's console.
    Note(String),
}
