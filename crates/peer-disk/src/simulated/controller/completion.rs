//! Completes or fails the queued syncs, as the active fault and the followers demand.
//!
//! A method that returns a `Duration` must be called again after that time. `Duration::MAX` means
//! that only a job can give it more work.

use std::io;
use std::time::Duration;

use peer_inspect::BlockedStack;
use peer_report::facts::disk::sync_fault::SyncFault;
use peer_seccomp::Answer;
use rustix::io::Errno;

use super::{Controller, WithheldAnswer};
use crate::crash::SyncCall;
use crate::event::{DiskEvent, SyncMoment};
use crate::os;
use crate::simulated::faults::SimulationLimit;
use crate::simulated::image::UnsavedPages;
use crate::simulated::queue::PendingSync;
use crate::simulated::recorder::RECORDED_SYNC_LATENCY;

impl Controller {
    /// Answers the pending syncs that no fault delays or blocks any longer. Returns the time until
    /// the next delayed sync is due.
    pub(super) fn advance_syncs(&mut self) -> Duration {
        let fault = self.faults.active_sync_fault();
        if !self.pending_syncs.is_empty() {
            self.has_synced = true;
            self.faults.report(DiskEvent::SyncAffected);
        }
        if fault != Some(SyncFault::Hold) {
            // Dropping their senders tells these callers that no sync will be held.
            self.hold_waiters.clear();
            self.step_requests.clear();
        }

        match fault {
            Some(SyncFault::Hold) => {
                self.serve_hold_requests();
                Duration::MAX
            }
            Some(SyncFault::Fail) => {
                self.fail_syncs(UnsavedPages::StayDirty);
                Duration::MAX
            }
            Some(SyncFault::DropPages) => {
                self.fail_syncs(UnsavedPages::Dropped);
                Duration::MAX
            }
            Some(SyncFault::Delay(delay)) => self.complete_syncs_after(delay),
            None if self.recorder.is_some() => self.complete_syncs_after(RECORDED_SYNC_LATENCY),
            None => self.complete_syncs_after(Duration::ZERO),
        }
    }

    /// Answers the completed syncs once no follower holds them. Returns the time until the holds
    /// expire.
    pub(super) fn send_withheld_answers(&mut self) -> Duration {
        let hold_time = self.followers.remaining_hold_time();
        if !hold_time.is_zero() {
            return hold_time;
        }

        for withheld in self.withheld_answers.drain(..) {
            self.pending_syncs.answer(&withheld.call, withheld.answer);
        }
        Duration::MAX
    }

    /// Serves the callers that wait for a held sync, and those that want to complete one.
    fn serve_hold_requests(&mut self) {
        // No sync may complete for a caller that has given up, or after a power cut.
        self.step_requests
            .retain(|request| !request.is_closed() && !self.faults.is_power_off());

        while let Some(oldest) = self.pending_syncs.oldest() {
            let path = oldest.path.clone();
            for waiter in self.hold_waiters.drain(..) {
                // Sending fails if the caller has stopped waiting, which is harmless.
                let _ = waiter.send(path.clone());
            }

            let Some(request) = self.step_requests.pop_front() else {
                return;
            };
            let was_waiting = self.complete_oldest_sync();
            if was_waiting {
                // A failure is harmless here, too.
                let _ = request.send(path);
            } else {
                // The thread of that sync was killed or interrupted, so the request gets the next.
                self.step_requests.push_front(request);
            }
        }
    }

    /// Completes the syncs that have waited for `delay`, unless a follower holds them. Returns the
    /// time until the next one is due.
    fn complete_syncs_after(&mut self, delay: Duration) -> Duration {
        while let Some(oldest) = self.pending_syncs.oldest() {
            let remaining_delay = delay.saturating_sub(oldest.began.elapsed());
            let remaining_time = remaining_delay.max(self.followers.remaining_hold_time());
            if !remaining_time.is_zero() {
                return remaining_time;
            }
            self.complete_oldest_sync();
        }
        Duration::MAX
    }

    /// Returns whether the caller of the sync was still waiting.
    fn complete_oldest_sync(&mut self) -> bool {
        let Some(sync) = self.pending_syncs.take_oldest() else {
            return false;
        };

        // The sync of a killed process has no effect, unless a later sync builds on its changes.
        if self.pending_syncs.is_empty() && !sync.call.is_waiting() {
            self.fail_syncs(UnsavedPages::StayDirty);
            return false;
        }

        self.record_crash_point(&sync);
        self.image.journal.complete(sync.ticket);
        self.apply_effects(&sync.call, &sync.other_effects);
        self.followers.notify(&sync.path, SyncMoment::After);

        let answer = if self.is_tracking() && os::is_plain_sync(&sync.call.notification) {
            // The image records this sync, so skip the slow sync of the real disk.
            Answer::Value(0)
        } else {
            Answer::Continue
        };
        if self.followers.remaining_hold_time().is_zero() {
            return self.pending_syncs.answer(&sync.call, answer);
        }

        let call = sync.call.clone();
        self.withheld_answers.push(WithheldAnswer { call, answer });
        sync.call.is_waiting()
    }

    /// Undoes all unfinished syncs in the image, and answers the queued ones with `EIO`.
    fn fail_syncs(&mut self, unsaved_pages: UnsavedPages) {
        let syncs = self.pending_syncs.take_all();
        for sync in &syncs {
            self.record_crash_point(sync);
        }

        if let Err(error) = self.abort_syncs_in_image(unsaved_pages) {
            self.lose_track(error);
        }
        if unsaved_pages == UnsavedPages::Dropped && self.image.contents.may_miss_rewrites() {
            let text = "a dropped page stays dropped even if the node overwrites it with the same \
                        bytes: the simulated disk sees such a write only on ext4 with Linux 6.5";
            self.faults
                .note_limit_once(SimulationLimit::UnseenRewrites, text);
        }

        for sync in syncs {
            self.pending_syncs
                .answer(&sync.call, Answer::Error(Errno::IO));
        }
    }

    fn abort_syncs_in_image(&mut self, unsaved_pages: UnsavedPages) -> io::Result<()> {
        self.image.abort_syncs(unsaved_pages)?;
        self.report_spared_pages()
    }

    /// During a recording, records the moment just before this sync completes or fails. Records
    /// nothing if the disk has lost track of the syncs, or if the caller no longer waits.
    fn record_crash_point(&mut self, sync: &PendingSync) {
        let is_tracking = self.is_tracking();
        let Some(recorder) = &mut self.recorder else {
            return;
        };
        if !is_tracking || !sync.call.is_waiting() {
            return;
        }

        let notification = &sync.call.notification;
        let describe_sync = |number| SyncCall {
            number,
            name: os::sync_name(notification),
            path: sync.path.clone(),
            stack: BlockedStack::take(notification.tid),
        };
        if let Err(error) = recorder.record_sync(&mut self.image, describe_sync) {
            self.lose_track(error);
        }
    }
}
