//! Tells the followers of a disk about its syncs, and tracks the holds that they have taken.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::event::{Moment, SyncFollower, SyncHold, Wake};

/// A hold ends after this time, because the thread that is to drop it may be waiting for the node.
const LONGEST: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Followers {
    all: Vec<(SyncFollower, Wake)>,
    holds: Vec<(Weak<SyncHold>, Instant)>,
}

impl Followers {
    pub(super) fn add(&mut self, follower: SyncFollower, wake: Wake) {
        self.all.push((follower, wake));
    }

    pub(super) fn tell(&mut self, path: &Path, moment: Moment) {
        self.all.retain_mut(|(follower, wake)| {
            let hold = Arc::new(SyncHold(Arc::clone(wake)));
            self.holds.push((Arc::downgrade(&hold), Instant::now()));
            follower(path, moment, &hold)
        });
    }

    /// Returns for how long the holds may still last. That is zero if there is none.
    pub(super) fn held_for(&mut self) -> Duration {
        self.holds.retain(|(hold, _)| hold.strong_count() > 0);
        self.holds.last().map_or(Duration::ZERO, |(_, since)| {
            LONGEST.saturating_sub(since.elapsed())
        })
    }
}
