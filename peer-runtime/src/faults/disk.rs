//! The simulated disk of a peer, as its control process and its handle use it.

use std::any::Any;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;

pub type FaultFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A change to a disk. The methods of `Disk` describe them.
pub enum DiskCommand {
    Inject(SyncFault),
    Tear(u64),
    Fill,
    Heal,
    /// Like `Heal`, but later power losses stay torn.
    HealIo,
    Sync,
}

pub trait DiskDevice: Any + Send + Sync {
    /// Releases the syncs that are held back, so that the peer can shut down cleanly.
    fn before_stop(&self);

    /// Like [`Self::before_stop`], but also ends all other faults.
    fn before_final_stop(&self);

    /// Tells the disk that the peer's process has ended, and waits until it has handled that.
    fn after_end(&self) -> FaultFuture<'_, ()>;

    /// A flag that is set while the disk holds back or delays syncs.
    fn stall_flag(&self) -> Arc<AtomicBool>;

    fn apply_command(&self, command: DiskCommand) -> FaultFuture<'_, io::Result<()>>;

    /// Waits until a sync is held back, and returns its path.
    fn wait_for_held_sync(&self) -> FaultFuture<'_, Option<PathBuf>>;

    /// Like [`Self::wait_for_held_sync`], but also completes that sync.
    fn complete_held_sync(&self) -> FaultFuture<'_, Option<PathBuf>>;

    /// From now on, no sync completes.
    fn cut_power(&self);

    /// Undoes the unsynced changes. All processes of the peer must have ended. `tear` overrides the
    /// disk's own seed.
    fn lose_power(&self, tear: Option<u64>) -> FaultFuture<'_, io::Result<PowerLoss>>;
}

/// The start options of a simulated disk.
pub struct DiskOptions {
    pub directory: PathBuf,
    pub fillable: bool,
    pub incremental_syncs: bool,
}
