//! Power loss, and the other faults of a peer's disk.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::name::Reservation;
use peer_base::util::timeouts::{self, Deadline};
use peer_node::diag::error::{Error, ErrorKind};
use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;

use super::handle::Restarting;
use super::peer::Peer;
use crate::faults::device::{Change, Device};

const POWER_OFF: &str = "power_off";
/// How long [`Disk::held`] waits for a sync.
const HELD: Duration = Duration::from_secs(30);
/// How long a torn power loss of the nemesis waits for a sync to begin.
const NEXT_SYNC: Duration = Duration::from_millis(250);

/// The disk of a peer that has the option [`disk`](crate::StartOptions::disk). A test can make the disk hold, delay or
/// fail syncs, tear writes, or appear full. Needs the feature `faults`. OTP has no such type.
///
/// A sync is a system call such as `fsync` on a file or directory in the peer's directory. Sync faults do not affect
/// writes to a file that was opened with `O_SYNC` or `O_DSYNC`. A new sync fault replaces the previous one. A sync
/// does not save what is written while it is held or delayed. A write in the moment before the test process sees the
/// sync can be saved, unless the peer is [`fillable`](crate::StartOptions::fillable).
///
/// Every method fails with `is_bad_option` if the peer does not have the option `disk`.
///
/// ```no_run
/// use peer::prelude::*;
/// # #[remote] fn put(value: u64) {}
/// #[peer_test(nodes = 1, disks)]
/// async fn loses_power_during_a_sync(nodes: Nodes) -> peer::Result {
///     let disk = nodes[0].disk();
///     disk.hold_syncs().await?;
///     let write = tokio::spawn(nodes[0].call(put, (1,)));
///     disk.held().await?;
///     nodes[0].power_off().await?;
///     assert!(write.await?.is_err(), "acknowledged before the sync");
///     Ok(())
/// }
/// # fn main() {}
/// ```
#[derive(Clone, Debug)]
pub struct Disk(pub(super) Peer);

impl Disk {
    /// Blocks every sync until [`heal`](Self::heal) or [`stop`](Peer::stop) is called. The fault also ends when the
    /// process exits. In that case the blocked syncs have no effect.
    pub async fn hold_syncs(&self) -> Result<(), Error> {
        self.change("hold_syncs", Change::Inject(SyncFault::Hold)).await
    }

    /// Waits until `hold_syncs` is blocking a sync. Returns the path of the file being synced, relative to the peer's
    /// directory.
    ///
    /// # Errors
    /// `is_timeout` after 30 s. Fails immediately if `hold_syncs` is not in effect, or if that fault ends during the
    /// wait.
    pub async fn held(&self) -> Result<PathBuf, Error> {
        self.wait_for_held("held", self.device("held")?.held(false)).await
    }

    /// Completes the oldest held sync, and keeps holding all others. If no sync is held yet, waits for one. Returns the
    /// path of the synced file, as [`held`](Self::held) does, and fails in the same cases.
    ///
    /// ```no_run
    /// # async fn example(node: peer::Peer) -> peer::Result {
    /// // Cuts the power during the third sync.
    /// node.disk().hold_syncs().await?;
    /// node.disk().step().await?;
    /// node.disk().step().await?;
    /// node.disk().held().await?;
    /// node.power_off().await?;
    /// # Ok(()) }
    /// ```
    pub async fn step(&self) -> Result<PathBuf, Error> {
        self.wait_for_held("step", self.device("step")?.held(true)).await
    }

    async fn wait_for_held(
        &self,
        operation: &str,
        held: impl Future<Output = Option<PathBuf>>,
    ) -> Result<PathBuf, Error> {
        let held = io_thread::within(Deadline::of_user(HELD), held).await;
        let error = |kind, what| self.0.current().error(kind, operation, what);
        held.ok_or_else(|| error(ErrorKind::Timeout, format!("no sync began within {}", timeouts::display(HELD))))?
            .ok_or_else(|| {
                error(ErrorKind::Io, "`hold_syncs` was not called, or the disk no longer holds back syncs".to_owned())
            })
    }

    /// Makes every sync wait for `delay` before it takes effect. The fault lasts until [`heal`](Self::heal), even
    /// across a restart.
    pub async fn delay_syncs(&self, delay: Duration) -> Result<(), Error> {
        self.change("delay_syncs", Change::Inject(SyncFault::Delay(delay))).await
    }

    /// Makes every sync fail with `EIO` without saving anything. The fault lasts until [`heal`](Self::heal), even
    /// across a restart.
    pub async fn fail_syncs(&self) -> Result<(), Error> {
        self.change("fail_syncs", Change::Inject(SyncFault::Fail)).await
    }

    /// Makes every sync fail with `EIO` as Linux does after a write error: the unsynced pages count as clean, although
    /// they were not saved. The node still reads them, but a later sync saves only those that it has written again.
    /// A write of the very same bytes is noticed only on ext4 with Linux 6.5 or later.
    ///
    /// Syncs fail until [`heal`](Self::heal). The pages stay dropped until the next power loss, even across a restart.
    pub async fn fail_syncs_and_drop_pages(&self) -> Result<(), Error> {
        self.change("fail_syncs_and_drop_pages", Change::Inject(SyncFault::DropPages)).await
    }

    /// Makes each [power loss](Peer::power_off) keep a part of the unsynced changes, until [`heal`](Self::heal). The
    /// seed chooses the pages and the length of each file, and whether the unsynced names survive. The same seed and
    /// the same unsynced changes give the same result. Synced data that the node has not overwritten always survives.
    /// In a loop, set another seed for each power loss.
    ///
    /// ```no_run
    /// # async fn example(node: peer::Peer) -> peer::Result {
    /// node.disk().tear(7).await?;
    /// println!("{}", node.power_off().await?); // lists what was kept and lost
    /// # Ok(()) }
    /// ```
    pub async fn tear(&self, seed: u64) -> Result<(), Error> {
        self.change("tear", Change::Tear(seed)).await
    }

    /// Simulates a full disk: every write that extends a file or fills a hole fails with `ENOSPC`. Overwrites succeed,
    /// and deleting files frees no space. The fault lasts until [`heal`](Self::heal), even across a restart.
    ///
    /// # Errors
    /// `is_bad_option` if the peer lacks the option [`fillable`](crate::StartOptions::fillable).
    pub async fn fill(&self) -> Result<(), Error> {
        if !self.0.handle.launch_spec().options.fillable {
            return Err(Error::new(ErrorKind::BadOption, "fill", "the node has no disk that can be filled")
                .on(self.0.node())
                .hint("add `fillable` to `#[peer_test]`, or `fillable: true` to `ct_peer!`"));
        }
        self.change("fill", Change::Fill).await
    }

    /// Ends all faults of the disk. Held and delayed syncs complete.
    pub async fn heal(&self) -> Result<(), Error> {
        self.change("heal", Change::Heal).await
    }

    /// Like [`heal`](Self::heal), but later power losses stay torn.
    #[doc(hidden)]
    pub async fn heal_io(&self) -> Result<(), Error> {
        self.change("heal", Change::HealIo).await
    }

    /// Makes the current contents of the peer's whole directory durable, regardless of any disk faults. Call this after
    /// the test or another peer has written to the directory while this peer is running.
    pub async fn sync(&self) -> Result<(), Error> {
        self.change("sync", Change::Sync).await
    }

    /// With a seed in `tear`, this one power loss is torn. It then waits briefly for the next sync, because a node
    /// that syncs each write has unsynced changes at hardly any other time.
    #[doc(hidden)]
    pub async fn power_off(self, tear: Option<u64>) -> Result<PowerLoss, Error> {
        // Run on the I/O thread, so that the power loss continues if this future is dropped.
        let loss = io_thread::run(async move { self.kill_and_restore(tear).await }).await;
        loss.ok_or_else(|| Error::new(ErrorKind::Io, POWER_OFF, "the I/O thread has finished"))?
    }

    async fn kill_and_restore(&self, tear: Option<u64>) -> Result<PowerLoss, Error> {
        let (device, handle) = (self.device(POWER_OFF)?, &self.0.handle);
        let refusal = |kind, what| Error::new(kind, POWER_OFF, what).on(self.0.node());
        let _exclusive = Restarting::new(handle)
            .ok_or_else(|| refusal(ErrorKind::NoProcess(None), "a restart or power loss of the node is in progress"))?;
        // An ending scope waits for this guard to be dropped before it removes the peer's directory.
        let _starting = handle.launch_spec().owner.starting();
        handle.adopt().map_err(|_| refusal(ErrorKind::NoScope, "its test or group has ended"))?;
        let current = self.0.current();
        device.cut_power();
        if tear.is_some() {
            io_thread::within(Deadline::after(NEXT_SYNC), device.held(false)).await;
        }
        current.kill(POWER_OFF).await;
        let leaked = io_thread::within(Deadline::after(Duration::ZERO), current.process.gone()).await;
        if leaked.is_none_or(|leaked| leaked.iter().any(|process| process.alive)) {
            return Err(refusal(ErrorKind::Timeout, "one of its processes has survived SIGKILL"));
        }
        let _name = Reservation::take(&handle.launch_spec().reserved_name())
            .map_err(|_| refusal(ErrorKind::NameInUse, "another peer has taken this node's name and directory"))?;
        let loss = device.lose_power(tear).await.map_err(self.failed(POWER_OFF))?;
        current.console.note(&loss.to_string());
        Ok(loss)
    }

    async fn change(&self, operation: &str, change: Change) -> Result<(), Error> {
        self.device(operation)?.change(change).await.map_err(self.failed(operation))
    }

    #[doc(hidden)]
    pub fn device(&self, operation: &str) -> Result<&dyn Device, Error> {
        self.0.handle.launch_spec().disk.as_deref().ok_or_else(|| {
            Error::new(ErrorKind::BadOption, operation, "the node has no disk of its own")
                .on(self.0.node())
                .hint("add `disks` to `#[peer_test]`, or `disk: true` to `ct_peer!`")
        })
    }

    fn failed(&self, operation: &str) -> impl FnOnce(io::Error) -> Error {
        move |error| Error::new(ErrorKind::Io, operation, error.to_string()).on(self.0.node())
    }
}
