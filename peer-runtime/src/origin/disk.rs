//! Power loss, and the other faults of a peer's disk.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::name::Reservation;
use peer_base::util::timeouts::{self, Deadline};
use peer_node::diag::error::{Error, ErrorKind};

use super::handle::Restarting;
use super::peer::Peer;
use crate::disk::{Device, PowerLoss, SyncFault};

const POWER_OFF: &str = "power_off";
/// How long [`Disk::held`] waits for a sync.
const HELD: Duration = Duration::from_secs(30);

/// The disk of a peer that has the option [`disk`](crate::StartOptions::disk). A test can make the disk hold, delay or
/// fail syncs, or make it appear full. Needs the feature `faults`. OTP has no such type.
///
/// A sync is a system call such as `fsync` on a file or directory in the peer's directory. Sync faults do not affect
/// writes to a file that was opened with `O_SYNC` or `O_DSYNC`. A new sync fault replaces the previous one.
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
        self.inject("hold_syncs", SyncFault::Hold).await
    }

    /// Waits until `hold_syncs` is blocking a sync. Returns the path of the file being synced, relative to the peer's
    /// directory.
    ///
    /// # Errors
    /// `is_timeout` after 30 s. Fails immediately if `hold_syncs` is not in effect, or if that fault ends during the
    /// wait.
    pub async fn held(&self) -> Result<PathBuf, Error> {
        let held = io_thread::within(Deadline::of_user(HELD), self.device("held")?.held()).await;
        let error = |kind, what| self.0.current().error(kind, "held", what);
        held.ok_or_else(|| error(ErrorKind::Timeout, format!("no sync began within {}", timeouts::display(HELD))))?
            .ok_or_else(|| {
                error(ErrorKind::Io, "`hold_syncs` was not called, or the disk no longer holds back syncs".to_owned())
            })
    }

    /// Makes every sync wait for `delay` before it takes effect. The fault lasts until [`heal`](Self::heal), even
    /// across a restart.
    pub async fn delay_syncs(&self, delay: Duration) -> Result<(), Error> {
        self.inject("delay_syncs", SyncFault::Delay(delay)).await
    }

    /// Makes every sync fail with `EIO` without saving anything. The fault lasts until [`heal`](Self::heal), even
    /// across a restart.
    pub async fn fail_syncs(&self) -> Result<(), Error> {
        self.inject("fail_syncs", SyncFault::Fail).await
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
        self.device("fill")?.fill().await.map_err(self.failed("fill"))
    }

    /// Ends all faults of the disk. Held and delayed syncs complete.
    pub async fn heal(&self) -> Result<(), Error> {
        self.device("heal")?.heal().await.map_err(self.failed("heal"))
    }

    /// Makes the current contents of the peer's whole directory durable, regardless of any disk faults. Call this after
    /// the test or another peer has written to the directory while this peer is running.
    pub async fn sync(&self) -> Result<(), Error> {
        self.device("sync")?.sync().await.map_err(self.failed("sync"))
    }

    pub(super) async fn power_off(self) -> Result<PowerLoss, Error> {
        // Run on the I/O thread, so that the power loss continues if this future is dropped.
        let loss = io_thread::run(async move { self.kill_and_restore().await }).await;
        loss.ok_or_else(|| Error::new(ErrorKind::Io, POWER_OFF, "the I/O thread has finished"))?
    }

    async fn kill_and_restore(&self) -> Result<PowerLoss, Error> {
        let (device, handle) = (self.device(POWER_OFF)?, &self.0.handle);
        let refusal = |kind, what| Error::new(kind, POWER_OFF, what).on(self.0.node());
        let _exclusive = Restarting::new(handle)
            .ok_or_else(|| refusal(ErrorKind::NoProcess(None), "a restart or power loss of the node is in progress"))?;
        // An ending scope waits for this guard to be dropped before it removes the peer's directory.
        let _starting = handle.launch_spec().owner.starting();
        handle.adopt().map_err(|_| refusal(ErrorKind::NoScope, "its test or group has ended"))?;
        let current = self.0.current();
        device.cut_power();
        current.kill(POWER_OFF).await;
        let leaked = io_thread::within(Deadline::after(Duration::ZERO), current.process.gone()).await;
        if leaked.is_none_or(|leaked| leaked.iter().any(|process| process.alive)) {
            return Err(refusal(ErrorKind::Timeout, "one of its processes has survived SIGKILL"));
        }
        let _name = Reservation::take(&handle.launch_spec().reserved_name())
            .map_err(|_| refusal(ErrorKind::NameInUse, "another peer has taken this node's name and directory"))?;
        let loss = device.lose_power().await.map_err(self.failed(POWER_OFF))?;
        current.console.note(&loss.to_string());
        Ok(loss)
    }

    async fn inject(&self, operation: &str, fault: SyncFault) -> Result<(), Error> {
        self.device(operation)?.inject(fault).await.map_err(self.failed(operation))
    }

    fn device(&self, operation: &str) -> Result<&Device, Error> {
        self.0.handle.launch_spec().disk.as_ref().ok_or_else(|| {
            Error::new(ErrorKind::BadOption, operation, "the node has no disk of its own")
                .on(self.0.node())
                .hint("add `disks` to `#[peer_test]`, or `disk: true` to `ct_peer!`")
        })
    }

    fn failed(&self, operation: &str) -> impl FnOnce(io::Error) -> Error {
        move |error| Error::new(ErrorKind::Io, operation, error.to_string()).on(self.0.node())
    }
}
