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
use super::faults::{Faults, Switches};
use super::image::Image;
use super::queue::Call;
use super::recorder::Recorder;
use crate::crash::Recording;
use crate::event::{Observer, SyncFollower};
use crate::os::{is_plain_write, rules, synced_length};

#[derive(Clone, Debug)]
pub struct Device {
    jobs: Arc<mpsc::Sender<Job>>,
    switches: Arc<Switches>,
    rules: Arc<[Rule]>,
}

impl Device {
    /// Creates the disk for the directory of a peer. The two flags are its options `fillable` and
    /// `incremental_syncs`.
    pub fn new(
        directory: &Path,
        is_fillable: bool,
        is_incremental: bool,
        observer: Observer,
    ) -> io::Result<Self> {
        let image = Image::empty(&directory.canonicalize()?, is_incremental)?;
        let (faults, (jobs, inbox)) = (Faults::new(observer), mpsc::channel());
        let switches = Arc::clone(&faults.switches);
        threads::spawn("peer-disk", move || {
            Controller::new(image, faults).run(&inbox)
        })?;
        Ok(Self {
            jobs: Arc::new(jobs),
            switches,
            rules: rules(is_fillable).into(),
        })
    }

    /// Turns the power on for a new process. The result must receive the system calls of that
    /// process.
    pub async fn before_spawn(&self) -> io::Result<Arc<dyn Service>> {
        let prepared = self.ask(|disk| {
            disk.faults.power_on();
            disk.image.adopt_changes()
        });
        prepared.await?;
        Ok(Arc::new(self.clone()))
    }

    /// Unblocks the syncs that `SyncFault::Hold` is blocking, so that the peer can shut down
    /// cleanly.
    pub fn before_stop(&self) {
        self.tell(|disk| disk.faults.end_hold());
    }

    /// Like [`Self::before_stop`], but also ends all other faults.
    pub fn before_final_stop(&self) {
        self.tell(|disk| disk.faults.heal());
    }

    /// Tells the disk that all processes of the peer have ended. Call it before the test is
    /// notified of the exit.
    pub async fn after_end(&self) {
        self.tell(Controller::process_ended);
        // Send an empty request to wait until `process_ended` has run. If `process_ended` fails,
        // the test's next request to the disk reports the error.
        let _ = self.ask(|_| Ok(())).await;
    }

    /// Prevents any further sync from completing until the peer starts again.
    pub fn cut_power(&self) {
        self.switches.is_off.store(true, Ordering::Release);
    }

    /// Returns a flag that says whether a fault is holding or delaying a sync.
    pub fn stall_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.switches.is_stalled)
    }

    /// Undoes the unsynced changes. All processes of the peer must have ended. `tear` overrides the
    /// disk's own seed.
    pub async fn lose_power(&self, tear: Option<u64>) -> io::Result<PowerLoss> {
        self.ask(move |disk| disk.lose_power(tear)).await
    }

    pub async fn tear(&self, seed: u64) -> io::Result<()> {
        self.ask(move |disk| disk.check().map(|()| disk.faults.set_tear(seed)))
            .await
    }

    /// Begins to record a crash point at each sync. `log` is the file that receives the
    /// acknowledgements.
    pub async fn record(&self, log: File) -> io::Result<()> {
        self.ask(|disk| {
            disk.check()
                .map(|()| disk.recorder = Some(Recorder::new(log)))
        })
        .await
    }

    /// Ends the recording with a last crash point. All processes of the peer must have ended.
    pub async fn finish_recording(&self) -> io::Result<Recording> {
        self.ask(Controller::finish_recording).await
    }

    /// Tells the disk that its directory was renamed and is back, with the same content.
    pub async fn excuse_move(&self) -> io::Result<()> {
        self.ask(|disk| disk.image.excuse_move()).await
    }

    pub fn follow_syncs(&self, follower: SyncFollower) {
        // The thread of the disk ends with its last sender, so it must not own one.
        let jobs = Arc::downgrade(&self.jobs);
        let wake = move || drop(jobs.upgrade().map(|jobs| jobs.send(Box::new(|_| {}))));
        self.tell(|disk| disk.followers.add(follower, Arc::new(wake)));
    }

    pub fn cancel_recording(&self) {
        self.tell(|disk| disk.recorder = None);
    }

    pub async fn inject(&self, fault: SyncFault) -> io::Result<()> {
        self.ask(move |disk| disk.check().map(|()| disk.faults.set_sync(Some(fault))))
            .await
    }

    pub async fn fill(&self) -> io::Result<()> {
        self.ask(|disk| disk.check().map(|()| disk.faults.set_full(true)))
            .await
    }

    /// Ends all faults. Fails if an earlier error has kept the disk from tracking the peer's system
    /// calls, because the faults may then have missed some of them.
    pub async fn heal(&self) -> io::Result<()> {
        self.tell(|disk| disk.faults.heal());
        self.ask(|disk| disk.check()).await
    }

    /// Like [`heal`](Self::heal), but later power losses stay torn.
    pub async fn heal_io(&self) -> io::Result<()> {
        self.tell(|disk| disk.faults.heal_io());
        self.ask(|disk| disk.check()).await
    }

    pub async fn sync(&self) -> io::Result<()> {
        self.ask(|disk| disk.check().and_then(|()| disk.image.adopt_all()))
            .await
    }

    /// Waits until `SyncFault::Hold` blocks a sync, and returns the path being synced. Returns
    /// `None` if that fault is not active, or if it ends first.
    pub async fn held(&self) -> Option<PathBuf> {
        let (watcher, path) = oneshot::channel();
        self.tell(|disk| disk.watchers.push(watcher));
        path.await.ok()
    }

    /// Like [`held`](Self::held), but also completes that sync.
    pub async fn step(&self) -> Option<PathBuf> {
        let (step, path) = oneshot::channel();
        self.tell(|disk| disk.steps.push_back(step));
        path.await.ok()
    }

    async fn ask<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Controller) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (done, result) = oneshot::channel();
        self.tell(|disk| drop(done.send(job(disk)))); // The caller may have given up.
        result
            .await
            .map_err(|_| io::Error::other("the thread of the simulated disk has panicked"))?
    }

    fn tell(&self, job: impl FnOnce(&mut Controller) + Send + 'static) {
        // Sending fails if the controller thread has panicked. `ask` reports that case.
        let _ = self.jobs.send(Box::new(job));
    }
}

impl Service for Device {
    fn rules(&self) -> &[Rule] {
        &self.rules
    }

    fn receive(&self, listener: &Arc<Listener>, notification: Notification) {
        let call = Call {
            listener: Arc::clone(listener),
            length: synced_length(&notification),
            notification,
        };
        let Switches {
            backlog, is_full, ..
        } = &*self.switches;
        if !is_plain_write(&call.notification) {
            backlog.fetch_add(1, Ordering::AcqRel);
            self.tell(move |disk| {
                disk.receive(&call);
                disk.faults.switches.backlog.fetch_sub(1, Ordering::AcqRel);
            });
        } else if is_full.load(Ordering::Acquire) {
            self.tell(move |disk| disk.receive(&call));
        } else if backlog.load(Ordering::Acquire) > 0 {
            // The write must wait until an earlier sync has read its file.
            self.tell(move |_| _ = call.answer(Answer::Continue));
        } else {
            call.answer(Answer::Continue);
        }
    }

    fn fail(&self, error: &io::Error) {
        let error = io::Error::new(error.kind(), error.to_string());
        self.tell(|disk| disk.fail(error));
    }
}
