//! Notifies the followers of a disk of its syncs, and tracks the holds that they have taken.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::event::{SyncFollower, SyncHold, SyncMoment, WakeDisk};

/// A hold ends after this time, because the thread that is to drop it may be waiting for the node.
const MAX_HOLD_TIME: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Followers {
    followers: Vec<Follower>,
    /// The holds that were offered to the followers, oldest first.
    holds: Vec<OfferedHold>,
}

struct Follower {
    callback: SyncFollower,
    wake_disk: WakeDisk,
}

struct OfferedHold {
    /// The hold is in effect while its follower keeps a strong reference.
    hold: Weak<SyncHold>,
    offered_at: Instant,
}

impl Followers {
    pub(super) fn add(&mut self, callback: SyncFollower, wake_disk: WakeDisk) {
        self.followers.push(Follower {
            callback,
            wake_disk,
        });
    }

    /// Calls each follower with a new hold, and removes the followers that return false.
    pub(super) fn notify(&mut self, path: &Path, moment: SyncMoment) {
        self.followers.retain_mut(|follower| {
            let hold = Arc::new(SyncHold {
                wake_disk: Arc::clone(&follower.wake_disk),
            });
            self.holds.push(OfferedHold {
                hold: Arc::downgrade(&hold),
                offered_at: Instant::now(),
            });
            (follower.callback)(path, moment, &hold)
        });
    }

    /// Returns for how long the holds may still last. That is zero if there is none.
    pub(super) fn remaining_hold_time(&mut self) -> Duration {
        self.holds.retain(|offered| offered.hold.strong_count() > 0);

        match self.holds.last() {
            Some(newest) => MAX_HOLD_TIME.saturating_sub(newest.offered_at.elapsed()),
            None => Duration::ZERO,
        }
    }
}
