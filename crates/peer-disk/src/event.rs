//! What a disk tells its owner, who turns it into the caveats and the timeline of a report.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use peer_report::facts::disk::sync_fault::SyncFault;

/// Receives the events of one disk, on the thread of that disk.
pub type Observer = Box<dyn FnMut(Event) + Send>;

/// Receives the relative path of each sync at both its moments, on the thread of the disk, for as
/// long as it returns true. A clone of the hold makes the sync wait there.
pub type SyncFollower = Box<dyn FnMut(&Path, Moment, &Arc<SyncHold>) -> bool + Send>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Moment {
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
pub struct SyncHold(pub(crate) Wake);

/// Wakes the thread of the disk.
pub(crate) type Wake = Arc<dyn Fn() + Send + Sync>;

impl Drop for SyncHold {
    fn drop(&mut self) {
        (self.0)();
    }
}

#[derive(Debug)]
pub enum Event {
    /// This fault now applies to syncs, in place of any earlier one.
    SyncFault(Option<SyncFault>),
    /// The fault has affected a sync.
    MetSync,
    /// The disk has become full, or is no longer full.
    Full(bool),
    /// The full disk has refused a write.
    RefusedWrite,
    /// Power losses are torn from now on.
    Tearing,
    /// `has_torn` is whether a torn power loss had an unsynced change to keep or lose.
    PowerOff {
        summary: String,
        is_torn: bool,
        has_torn: bool,
        had_files: bool,
    },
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
