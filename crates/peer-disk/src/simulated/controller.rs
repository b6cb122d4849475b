//! The controller thread of a disk. It answers the peer's suspended system calls and executes the
//! test's requests. Both arrive as jobs on one channel, so only this thread uses the image.
//!
//! A sync takes these steps:
//!
//! ```text
//! the peer calls fsync
//!   arrival       find the file; change the image, and keep the means to undo that;
//!                 notify the followers (SyncMoment::Before); queue the sync
//!   in the queue  wait while a fault or a follower holds or delays the sync
//!   completion    record a crash point; make the change final;
//!                 notify the followers (SyncMoment::After); answer the system call
//!   or failure    record a crash point; undo the changes of all queued syncs; answer with EIO
//! ```
//!
//! The child modules `arrival` and `completion` have these steps. Any other system call is answered
//! on arrival, once `effects` has recorded what it does.

mod arrival;
mod completion;
mod effects;

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};

use peer_report::facts::disk::loss::PowerLoss;
use peer_seccomp::Answer;
use tokio::sync::oneshot;

use super::capture;
use super::faults::{Faults, SimulationLimit};
use super::followers::Followers;
use super::image::{Image, UnsavedPages};
use super::queue::{SuspendedCall, SyncQueue};
use super::recorder::Recorder;
use super::restore::restore;
use crate::crash::Recording;

pub(super) type Job = Box<dyn FnOnce(&mut Controller) + Send>;

pub(super) struct Controller {
    pub(super) image: Image,
    pub(super) faults: Faults,
    pending_syncs: SyncQueue,
    /// This is set during the workload of an exploration.
    pub(super) recorder: Option<Recorder>,
    /// The callers that wait until `SyncFault::Hold` blocks a sync. Each receives the path of that
    /// sync.
    pub(super) hold_waiters: Vec<oneshot::Sender<PathBuf>>,
    /// The callers that each wait to complete one held sync. Each receives the path of its sync.
    pub(super) step_requests: VecDeque<oneshot::Sender<PathBuf>>,
    pub(super) followers: Followers,
    /// The answers to the completed syncs that a follower holds.
    withheld_answers: Vec<WithheldAnswer>,
    /// The first error after which the image may be missing synced data. Once this is set, the peer
    /// keeps running, but any request for a power loss fails.
    tracking_error: Option<io::Error>,
    /// The first file that the peer has synced outside its directory since the last power loss.
    synced_outside: Option<PathBuf>,
    /// Whether the peer has ever synced anything on this disk.
    has_synced: bool,
}

struct WithheldAnswer {
    call: SuspendedCall,
    answer: Answer,
}

impl Controller {
    pub(super) fn new(image: Image, faults: Faults) -> Self {
        Self {
            image,
            faults,
            pending_syncs: SyncQueue::default(),
            recorder: None,
            hold_waiters: Vec::new(),
            step_requests: VecDeque::new(),
            followers: Followers::default(),
            withheld_answers: Vec::new(),
            tracking_error: None,
            synced_outside: None,
            has_synced: false,
        }
    }

    /// Runs jobs until the last handle to the disk is dropped. Any job can add a sync or end a
    /// fault, so the pending syncs are examined after each one.
    pub(super) fn run(mut self, jobs: &Receiver<Job>) {
        loop {
            let until_next_sync = self.advance_syncs();
            let until_next_answer = self.send_withheld_answers();

            let is_stalled =
                !self.pending_syncs.is_empty() && self.faults.active_sync_fault().is_some();
            let shared = &self.faults.shared;
            shared.is_stalled.store(is_stalled, Ordering::Relaxed);

            match jobs.recv_timeout(until_next_sync.min(until_next_answer)) {
                Ok(job) => job(&mut self),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Records an error after which the disk cannot tell what the peer has synced.
    pub(super) fn lose_track(&mut self, error: io::Error) {
        let text = format!("the simulated disk cannot track the node's syncs: {error}");
        self.faults
            .note_limit_once(SimulationLimit::LostTrack, &text);
        self.tracking_error.get_or_insert(error);
    }

    fn is_tracking(&self) -> bool {
        self.tracking_error.is_none()
    }

    /// Fails if an earlier error has left the disk unable to tell what the peer has synced.
    pub(super) fn check_tracking(&self) -> io::Result<()> {
        match &self.tracking_error {
            None => Ok(()),
            Some(error) => Err(io::Error::other(format!(
                "the simulated disk cannot tell what the node has synced: {error}"
            ))),
        }
    }

    /// Records that all processes of the peer have ended. Their unfinished syncs have no effect.
    pub(super) fn record_exit(&mut self) {
        self.pending_syncs = SyncQueue::default();
        self.hold_waiters.clear();
        self.step_requests.clear();
        self.faults.end_hold();

        if let Err(error) = self.record_exit_in_image() {
            self.lose_track(error);
        }
    }

    fn record_exit_in_image(&mut self) -> io::Result<()> {
        self.image.abort_syncs(UnsavedPages::StayDirty)?;
        self.image.record_exit()
    }

    pub(super) fn finish_recording(&mut self) -> io::Result<Recording> {
        let Some(recorder) = self.recorder.take() else {
            return Err(io::Error::other("another exploration has used the node"));
        };
        self.check_tracking()?;
        self.image.adopt_changes()?;

        self.faults
            .report_untested_files(&self.image.exempt_paths, self.synced_outside.clone());
        recorder.finish(&mut self.image, self.synced_outside.take())
    }

    /// Undoes the unsynced changes in the real directory. `tear_seed` overrides the disk's own
    /// seed.
    pub(super) fn lose_power(&mut self, tear_seed: Option<u64>) -> io::Result<PowerLoss> {
        self.check_tracking()?;
        self.image.adopt_changes()?;

        let mut tear = None;
        if let Some(seed) = tear_seed.or(self.faults.tear_seed()) {
            let description = capture::tear(&mut self.image, seed)?;
            let text = (!description.is_empty()).then(|| description.to_string());
            tear = Some((seed, text));
        }

        let mut loss = restore(&self.image)?;
        loss.tear = tear;
        loss.exempt.extend(self.image.exempt_paths.iter().cloned());
        // Synchronous writes count as syncs.
        loss.has_synced = self.has_synced || !loss.exempt.is_empty();
        self.faults
            .report_power_loss(&loss, self.synced_outside.take());

        // Reset the image, so that the next start treats the whole directory as synced.
        self.image.reset()?;
        Ok(loss)
    }
}
