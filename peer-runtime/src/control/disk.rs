//! Power loss, and the other faults of a peer's disk.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::name::NameReservation;
use peer_base::util::timeouts::{self, Deadline};
use peer_node::diag::error::{DetailedKind, Error};
use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;

use super::peer::Peer;
use super::task::io_thread_ended_error;
use crate::calls::drop_queue::PendingDrops;
use crate::faults::disk::{DiskCommand, DiskDevice};
use crate::state::handle::{PeerHandle, RestartGuard};

const POWER_OFF: &str = "power_off";
/// How long [`Disk::held`] waits for a sync.
const HELD_SYNC_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a torn power loss of the nemesis waits for a sync to begin.
const NEXT_SYNC_TIMEOUT: Duration = Duration::from_millis(250);

/// The disk of a peer that has the option [`disk`](crate::StartOptions::disk). A test can make the
/// disk hold, delay or fail syncs, tear writes, or appear full. Needs the feature `faults`. OTP has
/// no such type.
///
/// A sync is a system call such as `fsync` on a file or directory in the peer's directory. Sync
/// faults do not affect writes to a file that was opened with `O_SYNC` or `O_DSYNC`. A new sync
/// fault replaces the previous one. A sync does not save what is written while it is held or
/// delayed. But it can save what another thread writes just after the sync has begun. To rule that
/// out, as for a group commit, set [`fillable`](crate::StartOptions::fillable).
///
/// Every method fails with `ErrorKind::BadOption` if the peer does not have the option `disk`.
///
/// ```test_harness,no_run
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
/// ```
///
/// # What survives a power loss
///
/// | the node has called | this is durable |
/// |---|---|
/// | `fsync` or `fdatasync` of a file, also through `io_submit`; `msync` with `MS_SYNC` | its bytes, length and path |
/// | `fsync` of a directory | its path, and the creations, renames and removals in it; not the bytes of its files |
/// | `sync`, `syncfs` | everything |
/// | `open` for writing with `O_SYNC` or `O_DSYNC` | the file's path, and all writes to it until the node ends |
/// | a write with `RWF_SYNC` or `RWF_DSYNC` | the same |
/// | `close`, `sync_file_range`, `msync` with `MS_ASYNC`, a write with `O_DIRECT` alone | nothing |
///
/// [`power_off`](Peer::power_off) undoes everything else, however long ago it happened. A file is
/// empty if only its name was synced. One exception bounds the memory: once about 1,000 files or
/// 256 MiB are deleted without a sync, all names become durable.
///
/// A sync saves what was written and named before it began. The moment that the test process needs
/// to see the sync has passed when [`held`](Self::held) returns. With `fillable`, later `write`
/// calls wait for that moment, so use that option to find the race of a group commit.
///
/// - **A new file needs no sync of its directory**, if the file itself is synced. POSIX does not
///   promise that, but programs for Linux rely on it.
/// - **A rename is atomic.** A sync of either directory, or of the file, makes all of it durable. A
///   synced file that the node has not deleted always keeps a name.
/// - **A sync does not cover unrelated names.** The journal of ext4 would often save an earlier
///   rename, too. This disk does not.
/// - **An exit, a kill or a restart syncs nothing.** A later power loss still undoes the writes of
///   the earlier process.
/// - **What the test prepares is durable**: the option `files`, and each file or directory that
///   changes while the node is down. A change of one name syncs its whole directory, so cut the
///   power first.
/// - **Nothing outside the directory changes.** Symbolic links are not followed. A file that has a
///   hard link outside is replaced by a copy. The report mentions the first file that the node
///   syncs outside.
/// - **One descriptor with `O_SYNC` or `O_DSYNC` exempts its whole file** from power losses and
///   sync faults, so LMDB loses nothing even with `MDB_NOSYNC`. An attempt to open the file with
///   such a flag has that effect even if it fails. A power loss warns of such a file.
/// - Owners, modes and extended attributes are not rolled back.
///
/// This disk loses data only in ways in which a real disk can, but not in all of them. A real disk
/// may also tear a page in its middle, keep only the earlier of two renames, keep a version between
/// the synced and the newest one, or damage data.
///
/// ## Files from outside the directory
///
/// A file that the node moves or links into its directory keeps its bytes if it is older than the
/// node's process, or if it keeps a hard link outside. The same holds for a new file that the node
/// links to a place outside. The disk does not see the syncs of other processes, so call
/// [`sync`](Self::sync) after the test has written a file that the node will move in.
///
/// A new file that the node has synced outside, or before it had a name (`O_TMPFILE`), keeps the
/// bytes of that sync. This holds for the last 64 such files and 64 MiB; others keep all their
/// bytes. If the node creates a file outside with `O_SYNC` and moves it, the disk cannot tell which
/// file it is. Every file that has only a synced name then keeps its bytes, and is listed as not
/// tested.
///
/// # The cost of a sync
///
/// A sync reads its whole file, or lists its whole directory, so its time grows with their size.
/// `sync` and `syncfs` visit every file. The test process keeps the synced bytes in memory, without
/// holes and pages of zeros.
///
/// If a node often syncs files of many megabytes, or directories with thousands of names, set
/// [`incremental_syncs`](crate::StartOptions::incremental_syncs). A sync of a large file then reads
/// only the pages that the node has mapped or recently used. Once the node has punched a hole into
/// the file, the sync also lists all holes. A sync of a large directory reads only the names that
/// inotify has reported, unless the user's inotify instances are used up.
///
/// **An incremental sync can miss a change**, and a power loss then undoes data that the node has
/// synced. This happens if a process outside the node evicts only a part of the file from the page
/// cache, or if another thread is still creating a name when its directory is synced.
///
/// To learn which pages are used, `peer` removes the file from the page cache now and then, so some
/// of the node's reads reach the real disk. That needs ext4 and Linux 6.5. An incremental sync
/// still reads its whole file:
///
/// - on other file systems, including the overlay of a container, and on older kernels; put cargo's
///   target directory on an ext4 volume;
/// - once the node has used `O_DIRECT`, `POSIX_FADV_DONTNEED`, `RWF_DONTCACHE`, or a `fallocate`
///   that zeroes or shifts data;
/// - in the first syncs of a file, after a truncation or a new hole, and after another process has
///   dropped the page cache;
/// - while the file has [dropped pages](Self::fail_syncs_and_drop_pages);
/// - if the test process tracks more than about 16,000 files, or a container forbids
///   `process_vm_writev`.
///
/// # The seccomp filter
///
/// A seccomp filter reports the node's syncs to the test process. That has these effects:
///
/// - A process can have only one such listener, so the node cannot give disks or clocks to its own
///   peers.
/// - Unless the test has `CAP_SYS_ADMIN`, the node cannot gain rights by `sudo` or other setuid
///   programs.
/// - `io_uring_setup` fails with `ENOSYS`, as on a kernel without it, and the report says so.
/// - If the node opens a new file with `O_SYNC` or `O_DSYNC`, the test process creates that file.
///   It uses its own rights, and ignores the `resolve` flags of `openat2`, so it can succeed where
///   the node's own call would be refused.
/// - If a sync through `io_submit` is held, delayed or failed, that call itself blocks or fails.
/// - A signal whose handler lacks `SA_RESTART` can make a reported call fail with `EINTR`, in the
///   moment before the test process receives the call. Before Linux 5.19, that can happen until the
///   call returns, and a restarted sync also saves the writes since its first start. The reported
///   calls are the syncs, `sync_file_range`, those that punch holes or bypass the page cache, and
///   with `fillable` the writes.
#[derive(Clone, Debug)]
pub struct Disk(pub(crate) Peer);

impl Disk {
    /// Blocks every sync until [`heal`](Self::heal) or [`stop`](Peer::stop) is called. The fault
    /// also ends when the process exits. In that case the blocked syncs have no effect.
    pub async fn hold_syncs(&self) -> Result<(), Error> {
        self.apply_command("hold_syncs", DiskCommand::Inject(SyncFault::Hold))
            .await
    }

    /// Waits until `hold_syncs` is blocking a sync. Returns the path of the file being synced,
    /// relative to the peer's directory.
    ///
    /// # Errors
    /// `is_timeout` after 30 s. Fails immediately if `hold_syncs` is not in effect, or if that
    /// fault ends during the wait.
    pub async fn held(&self) -> Result<PathBuf, Error> {
        self.wait_for_held("held", self.device("held")?.wait_for_held_sync())
            .await
    }

    /// Completes the oldest held sync, and keeps holding all others. If no sync is held yet, waits
    /// for one. Returns the path of the synced file, as [`held`](Self::held) does, and fails in the
    /// same cases.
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
        self.wait_for_held("step", self.device("step")?.complete_held_sync())
            .await
    }

    /// Awaits `held` with a time limit. That future gives the path of a held sync, or `None` if the
    /// disk does not hold syncs.
    async fn wait_for_held(
        &self,
        operation: &str,
        held: impl Future<Output = Option<PathBuf>>,
    ) -> Result<PathBuf, Error> {
        let deadline = Deadline::after_unless_debugging(HELD_SYNC_TIMEOUT);
        let Some(path_if_holding) = io_thread::within(deadline, held).await else {
            let limit = timeouts::format_duration(HELD_SYNC_TIMEOUT);
            let message = format!("no sync began within {limit}");
            return Err(self
                .0
                .current()
                .error(DetailedKind::Timeout, operation, message));
        };

        path_if_holding.ok_or_else(|| {
            let message = "`hold_syncs` was not called, or the disk no longer holds back syncs";
            self.0.current().error(DetailedKind::Io, operation, message)
        })
    }

    /// Makes every sync wait for `delay` before it takes effect. The fault lasts until
    /// [`heal`](Self::heal), even across a restart.
    pub async fn delay_syncs(&self, delay: Duration) -> Result<(), Error> {
        self.apply_command("delay_syncs", DiskCommand::Inject(SyncFault::Delay(delay)))
            .await
    }

    /// Makes every sync fail with `EIO` without saving anything. A later successful sync saves the
    /// whole file. The fault lasts until [`heal`](Self::heal), even across a restart.
    pub async fn fail_syncs(&self) -> Result<(), Error> {
        self.apply_command("fail_syncs", DiskCommand::Inject(SyncFault::Fail))
            .await
    }

    /// Makes every sync fail with `EIO` as Linux does after a write error: the unsynced pages count
    /// as clean, although they were not saved. The node still reads them, but a later sync saves
    /// only those that it has written again.
    ///
    /// Syncs fail until [`heal`](Self::heal). The pages stay dropped until the next power loss,
    /// even across a restart. A store that restarts in between reads data that is not on the disk.
    /// Linux does the same, but few stores promise to survive it.
    ///
    /// A dropped page that the node writes again with the same bytes is noticed after a truncation
    /// to length 0. Without one, it is noticed only on ext4 with Linux 6.5 or later, and only until
    /// the kernel writes the page back. Otherwise it stays dropped. On other systems, the node's
    /// output has a line that says so.
    ///
    /// After `FALLOC_FL_COLLAPSE_RANGE` or `FALLOC_FL_INSERT_RANGE`, a failed sync drops no page of
    /// that file, until its next successful sync. Such a call also saves the pages that were
    /// dropped before it. In both cases, a test that passes prints a warning. The disk does not see
    /// the result of the call, so this also holds if the file system refuses it.
    pub async fn fail_syncs_and_drop_pages(&self) -> Result<(), Error> {
        self.apply_command(
            "fail_syncs_and_drop_pages",
            DiskCommand::Inject(SyncFault::DropPages),
        )
        .await
    }

    /// Makes each [power loss](Peer::power_off) keep a part of the unsynced changes, until
    /// [`heal`](Self::heal). The seed chooses the pages and the length of each file, and whether
    /// the unsynced names survive. The same seed and the same unsynced changes give the same
    /// result. Synced data that the node has not overwritten always survives. In a loop, set
    /// another seed for each power loss.
    ///
    /// ```no_run
    /// # async fn example(node: peer::Peer) -> peer::Result {
    /// node.disk().tear(7).await?;
    /// println!("{}", node.power_off().await?); // lists what was kept and lost
    /// # Ok(()) }
    /// ```
    ///
    /// # What survives
    ///
    /// | unsynced change | what survives |
    /// |---|---|
    /// | pages of 4,096 bytes | Each has its synced or its newest bytes. A lost page that was never synced is zeros. |
    /// | the length of a file | The synced or the newest length. |
    /// | an append that ends within a page | One of those two lengths, or a page boundary between them. |
    /// | a truncation to length 0, as in `fs::write` | The whole old file, or a part of the new one, perhaps empty. |
    /// | creations, renames and removals | All of them or none. |
    ///
    /// These vary separately, so a renamed file can be empty, and a log can end in zeros. POSIX
    /// allows each of these states, though the default journal mode of ext4 avoids some.
    ///
    /// A store that syncs each commit has unsynced data only for a moment. So cut the power while a
    /// sync is [held](Self::hold_syncs), or let an `Exploration` tear every sync.
    ///
    /// The disk infers how a length changed. Growth counts as an append unless it contains a page
    /// of zeros. If a file was truncated to a length other than 0 and written again, a tear treats
    /// that as an overwrite. It does the same for length 0 if the test process tracks more than
    /// 16,384 files, or if a container forbids `process_vm_writev`.
    ///
    /// After `FALLOC_FL_COLLAPSE_RANGE` or `FALLOC_FL_INSERT_RANGE`, even if the file system
    /// refuses the call, a tear keeps or loses all unsynced changes of that file together. That
    /// lasts until its next successful sync.
    pub async fn tear(&self, seed: u64) -> Result<(), Error> {
        self.apply_command("tear", DiskCommand::Tear(seed)).await
    }

    /// Simulates a full disk: every write that extends a file or fills a hole fails with `ENOSPC`.
    /// Overwrites, stores to mapped memory, and new empty files and directories succeed. Deleting
    /// files frees no space, and `statfs` reports the real disk. The fault lasts until
    /// [`heal`](Self::heal), even across a restart.
    ///
    /// # Errors
    /// `ErrorKind::BadOption` if the peer lacks the option
    /// [`fillable`](crate::StartOptions::fillable).
    pub async fn fill(&self) -> Result<(), Error> {
        if !self.0.handle.launch_spec().options.given.fillable {
            return Err(Error::new(
                DetailedKind::BadOption,
                "fill",
                "the node has no disk that can be filled",
            )
            .on(self.0.node())
            .hint("add `fillable` to `#[peer_test]`, or `fillable: true` to `ct_peer!`"));
        }

        self.apply_command("fill", DiskCommand::Fill).await
    }

    /// Ends all faults of the disk. Held and delayed syncs complete.
    pub async fn heal(&self) -> Result<(), Error> {
        self.apply_command("heal", DiskCommand::Heal).await
    }

    /// Like [`heal`](Self::heal), but later power losses stay torn.
    #[doc(hidden)]
    pub async fn heal_io(&self) -> Result<(), Error> {
        self.apply_command("heal", DiskCommand::HealIo).await
    }

    /// Makes the current contents of the peer's whole directory durable, regardless of any disk
    /// faults. Call this after the test or another peer has written to the directory while this
    /// peer is running.
    pub async fn sync(&self) -> Result<(), Error> {
        self.apply_command("sync", DiskCommand::Sync).await
    }

    /// With a seed in `tear`, this one power loss is torn. It then waits briefly for the next sync,
    /// because a node that syncs each write has unsynced changes at hardly any other time.
    #[doc(hidden)]
    pub async fn power_off(self, tear: Option<u64>) -> Result<PowerLoss, Error> {
        let current = self.0.current();
        current.record_end_attempt(POWER_OFF);
        let drops = PendingDrops::before_fault(&*current.owner);

        // Run on the I/O thread, so that the power loss continues if this future is dropped.
        let loss = io_thread::run(async move {
            drops.wait().await;
            self.kill_and_roll_back(tear).await
        });
        let result = loss.await.ok_or_else(|| io_thread_ended_error(POWER_OFF))?;
        current.lifecycle.wait_for_forwarded_output().await;
        result
    }

    /// Kills the peer, and undoes the changes that it has not synced. Fails before the kill if the
    /// scope has ended, or during a restart or another power loss. Fails after it, without undoing
    /// anything, if a process survives or another peer takes the name.
    async fn kill_and_roll_back(&self, tear_seed: Option<u64>) -> Result<PowerLoss, Error> {
        let device = self.device(POWER_OFF)?;
        let handle = &self.0.handle;
        let refusal = |kind, message| Error::new(kind, POWER_OFF, message).on(self.0.node());

        let _restart_guard = RestartGuard::try_acquire(handle).ok_or_else(|| {
            refusal(
                DetailedKind::NoProcess(None),
                "a restart or power loss of the node is in progress",
            )
        })?;
        // An ending scope waits for this guard to be dropped before it removes the peer's
        // directory.
        let _start_guard = handle.launch_spec().owner.track_start();
        handle
            .register_with_owner()
            .map_err(|_| refusal(DetailedKind::NoScope, "its test or group has ended"))?;

        let current = self.0.current();
        // From here on, no sync completes. A torn power loss waits for one to begin, so that there
        // are unsynced changes to tear.
        device.cut_power();
        if tear_seed.is_some() {
            io_thread::within(
                Deadline::after(NEXT_SYNC_TIMEOUT),
                device.wait_for_held_sync(),
            )
            .await;
        }
        current.kill(POWER_OFF).await;

        // The rollback requires that no process can write any more. `kill` has already waited for
        // the descendants, so only read the result.
        let leaked =
            io_thread::within(Deadline::after(Duration::ZERO), current.process.gone()).await;
        // `None` means that the keeper has not confirmed the end of all processes.
        let may_still_write =
            leaked.is_none_or(|leaked| leaked.iter().any(|process| process.alive));
        if may_still_write {
            return Err(refusal(
                DetailedKind::Timeout,
                "one of its processes has survived SIGKILL",
            ));
        }

        // The exit has released the peer's name. Hold it, so that no peer starts in this directory
        // during the rollback.
        let _reservation =
            NameReservation::take(&handle.launch_spec().reserved_name()).map_err(|_| {
                refusal(
                    DetailedKind::NameInUse,
                    "another peer has taken this node's name and directory",
                )
            })?;
        let loss = device
            .lose_power(tear_seed)
            .await
            .map_err(self.io_error_mapper(POWER_OFF))?;
        current.console.note(&loss.to_string());
        Ok(loss)
    }

    async fn apply_command(&self, operation: &str, command: DiskCommand) -> Result<(), Error> {
        self.device(operation)?
            .apply_command(command)
            .await
            .map_err(self.io_error_mapper(operation))
    }

    /// Returns the simulated disk, or an error for `operation` if the peer has none.
    #[doc(hidden)]
    pub fn device(&self, operation: &str) -> Result<&dyn DiskDevice, Error> {
        self.0.handle.launch_spec().disk.as_deref().ok_or_else(|| {
            Error::new(
                DetailedKind::BadOption,
                operation,
                "the node has no disk of its own",
            )
            .on(self.0.node())
            .hint(
                "add `disks` to `#[peer_test]`; a peer from `ct_peer!` needs `disk: true` instead",
            )
        })
    }

    fn io_error_mapper(&self, operation: &str) -> impl FnOnce(io::Error) -> Error {
        move |error| Error::new(DetailedKind::Io, operation, error.to_string()).on(self.0.node())
    }
}

impl PeerHandle {
    /// Returns the working directory that the options give the peer on this machine.
    pub fn working_dir(&self) -> Option<&Path> {
        let options = &self.launch_spec().options;
        let is_on_other_host = options.on.is_some();
        if is_on_other_host {
            return None;
        }
        options.current_dir.as_deref()
    }

    /// Returns the directory of the option `own_dir`, if it is on this machine.
    pub fn own_dir(&self) -> Option<&Path> {
        if !self.launch_spec().options.own_dir {
            return None;
        }
        self.working_dir()
    }

    /// Calls `edit` with the peer's own directory, on a thread that may block. No restart can begin
    /// meanwhile. Returns `None` without a call if the peer is running or restarting, if it has no
    /// own directory on this machine, or if its scope has ended. Also returns `None` if `edit`
    /// panics.
    pub async fn edit_while_down<T: Send + 'static>(
        self: &Arc<Self>,
        edit: impl FnOnce(&Path) -> T + Send + 'static,
    ) -> Option<T> {
        let restart_guard = RestartGuard::try_acquire(self)?;
        // An ending scope waits for this guard to be dropped before it removes the directory.
        let start_guard = self.launch_spec().owner.track_start();
        let guards = (restart_guard, start_guard);
        // This fails if the scope has ended.
        self.register_with_owner().ok()?;

        let directory = self.own_dir()?.to_owned();
        let current = self.current();
        if !current.lifecycle.is_down() {
            return None;
        }
        current.lifecycle.wait_gone().await;

        // The blocking task owns the guards, because it continues if this future is dropped.
        let task = io_thread::handle().spawn_blocking(move || {
            let result = edit(&directory);
            drop(guards);
            result
        });
        task.await.ok()
    }
}
