//! The handle to a peer's disk. The disk persists across restarts, while each new process gets its
//! own seccomp listener.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use peer_base::util::threads;
use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;
use peer_seccomp::{Answer, Listener, Notification, Rule, Service};
use tokio::sync::oneshot;

use super::controller::{Controller, Job};
use super::faults::{Faults, SharedState};
use super::image::Image;
use super::queue::SuspendedCall;
use super::recorder::Recorder;
use crate::crash::Recording;
use crate::event::{Observer, SyncFollower};
use crate::options::DeviceOptions;
use crate::os;

/// A handle to one simulated disk. Most methods send a job to the disk's controller thread, which
/// runs its jobs in their order. That thread ends when the last clone of the handle is dropped.
#[derive(Clone, Debug)]
pub struct Device {
    jobs: Arc<mpsc::Sender<Job>>,
    shared: Arc<SharedState>,
    rules: Arc<[Rule]>,
}

impl Device {
    /// Creates the disk for the directory of a peer.
    pub fn new(directory: &Path, options: DeviceOptions, observer: Observer) -> io::Result<Self> {
        let image = Image::empty(&directory.canonicalize()?, options.has_incremental_syncs)?;
        let faults = Faults::new(observer);
        let shared = Arc::clone(&faults.shared);

        let (job_sender, job_receiver) = mpsc::channel();
        threads::spawn("peer-disk", move || {
            Controller::new(image, faults).run(&job_receiver)
        })?;

        let mut rules = os::base_rules();
        if options.is_fillable {
            rules.extend(os::write_rules());
        }
        Ok(Self {
            jobs: Arc::new(job_sender),
            shared,
            rules: rules.into(),
        })
    }

    /// Turns the power on for a new process. The result must receive the system calls of that
    /// process.
    pub async fn before_spawn(&self) -> io::Result<Arc<dyn Service>> {
        self.run_job(|disk| {
            disk.faults.power_on();
            disk.image.adopt_changes()
        })
        .await?;
        Ok(Arc::new(self.clone()))
    }

    /// Unblocks the syncs that `SyncFault::Hold` is blocking, so that the peer can shut down
    /// cleanly.
    pub fn before_stop(&self) {
        self.send_job(|disk| disk.faults.end_hold());
    }

    /// Like [`Self::before_stop`], but also ends all other faults.
    pub fn before_final_stop(&self) {
        self.send_job(|disk| disk.faults.heal());
    }

    /// Tells the disk that all processes of the peer have ended. Call it before the test is
    /// notified of the exit.
    pub async fn after_end(&self) {
        self.send_job(Controller::record_exit);
        // Run an empty job to wait until `record_exit` has run. If `record_exit` fails, the test's
        // next request to the disk reports the error.
        let _ = self.run_job(|_| Ok(())).await;
    }

    /// Prevents any further sync from completing until the peer starts again.
    pub fn cut_power(&self) {
        self.shared.is_power_off.store(true, Ordering::Release);
    }

    /// Returns a flag that says whether a fault is holding or delaying a sync.
    pub fn stall_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.shared.is_stalled)
    }

    /// Undoes the unsynced changes. All processes of the peer must have ended. `tear_seed`
    /// overrides the disk's own seed.
    pub async fn lose_power(&self, tear_seed: Option<u64>) -> io::Result<PowerLoss> {
        self.run_job(move |disk| disk.lose_power(tear_seed)).await
    }

    /// Makes later power losses keep a part of the unsynced changes, which `seed` chooses.
    pub async fn set_tear_seed(&self, seed: u64) -> io::Result<()> {
        self.configure(move |disk| disk.faults.set_tear_seed(seed))
            .await
    }

    /// Begins to record a crash point at each sync. `log` is the file that receives the
    /// acknowledgements.
    pub async fn begin_recording(&self, log: File) -> io::Result<()> {
        self.configure(|disk| disk.recorder = Some(Recorder::new(log)))
            .await
    }

    /// Ends the recording with a last crash point. All processes of the peer must have ended.
    pub async fn finish_recording(&self) -> io::Result<Recording> {
        self.run_job(Controller::finish_recording).await
    }

    /// Ends the recording, and discards its crash points.
    pub fn cancel_recording(&self) {
        self.send_job(|disk| disk.recorder = None);
    }

    /// Tells the disk that its directory was renamed and is back, with the same content.
    pub async fn ignore_directory_rename(&self) -> io::Result<()> {
        self.run_job(|disk| disk.image.ignore_root_rename()).await
    }

    /// Adds a callback for the later syncs of this disk.
    pub fn follow_syncs(&self, follower: SyncFollower) {
        // The thread of the disk ends with its last sender, so it must not own one.
        let weak_jobs = Arc::downgrade(&self.jobs);
        let wake_disk = move || {
            if let Some(jobs) = weak_jobs.upgrade() {
                // Any job wakes the thread. Sending fails only if the thread has panicked.
                let _ = jobs.send(Box::new(|_| {}));
            }
        };
        self.send_job(|disk| disk.followers.add(follower, Arc::new(wake_disk)));
    }

    /// Applies a fault to syncs, in place of any earlier one.
    pub async fn inject(&self, fault: SyncFault) -> io::Result<()> {
        self.configure(move |disk| disk.faults.set_sync_fault(Some(fault)))
            .await
    }

    /// Makes the writes that need more space fail with `ENOSPC`. The disk must be `fillable`.
    pub async fn fill(&self) -> io::Result<()> {
        self.configure(|disk| disk.faults.set_full(true)).await
    }

    /// Ends all faults. Fails if an earlier error has kept the disk from tracking the peer's system
    /// calls, because the faults may then have missed some of them.
    pub async fn heal(&self) -> io::Result<()> {
        self.send_job(|disk| disk.faults.heal());
        self.run_job(|disk| disk.check_tracking()).await
    }

    /// Like [`heal`](Self::heal), but later power losses stay torn.
    pub async fn heal_io(&self) -> io::Result<()> {
        self.send_job(|disk| disk.faults.heal_io());
        self.run_job(|disk| disk.check_tracking()).await
    }

    /// Makes everything in the directory durable.
    pub async fn sync(&self) -> io::Result<()> {
        self.run_job(|disk| {
            disk.check_tracking()?;
            disk.image.adopt_all()
        })
        .await
    }

    /// Waits until `SyncFault::Hold` blocks a sync, and returns the path being synced. Returns
    /// `None` if that fault is not active, or if it ends first.
    pub async fn wait_for_held_sync(&self) -> Option<PathBuf> {
        let (sender, receiver) = oneshot::channel();
        self.send_job(|disk| disk.hold_waiters.push(sender));
        receiver.await.ok()
    }

    /// Like [`Self::wait_for_held_sync`], but also completes that sync.
    pub async fn complete_held_sync(&self) -> Option<PathBuf> {
        let (sender, receiver) = oneshot::channel();
        self.send_job(|disk| disk.step_requests.push_back(sender));
        receiver.await.ok()
    }

    /// Changes a setting of the controller, unless the disk has lost track of the peer's syncs.
    async fn configure(
        &self,
        change: impl FnOnce(&mut Controller) + Send + 'static,
    ) -> io::Result<()> {
        self.run_job(|disk| {
            disk.check_tracking()?;
            change(disk);
            Ok(())
        })
        .await
    }

    /// Runs a job on the controller thread, and waits for its result.
    async fn run_job<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Controller) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (sender, receiver) = oneshot::channel();
        self.send_job(|disk| {
            let result = job(disk);
            // Sending fails if the caller has given up.
            let _ = sender.send(result);
        });

        receiver
            .await
            .map_err(|_| io::Error::other("the thread of the simulated disk has panicked"))?
    }

    /// Sends a job to the controller thread, and does not wait for it.
    fn send_job(&self, job: impl FnOnce(&mut Controller) + Send + 'static) {
        // Sending fails if the controller thread has panicked. `run_job` reports that case.
        let _ = self.jobs.send(Box::new(job));
    }
}

impl Service for Device {
    fn rules(&self) -> &[Rule] {
        &self.rules
    }

    fn receive(&self, listener: &Arc<Listener>, notification: Notification) {
        let call = SuspendedCall {
            listener: Arc::clone(listener),
            length_on_arrival: os::synced_file_length(&notification),
            notification,
        };
        let shared = &self.shared;

        if !os::is_plain_write(&call.notification) {
            shared.unexamined_calls.fetch_add(1, Ordering::AcqRel);
            self.send_job(move |disk| {
                disk.receive(&call);
                let shared = &disk.faults.shared;
                shared.unexamined_calls.fetch_sub(1, Ordering::AcqRel);
            });
        } else if shared.is_full.load(Ordering::Acquire) {
            // The controller decides whether the write needs space on this disk.
            self.send_job(move |disk| disk.receive(&call));
        } else if shared.unexamined_calls.load(Ordering::Acquire) > 0 {
            // The write must wait until an earlier sync has read its file.
            self.send_job(move |_| {
                call.answer(Answer::Continue);
            });
        } else {
            call.answer(Answer::Continue);
        }
    }

    fn fail(&self, error: &io::Error) {
        let error = io::Error::new(error.kind(), error.to_string());
        self.send_job(|disk| disk.lose_track(error));
    }
}
