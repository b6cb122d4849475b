//! The parts of a peer's snapshot that go into the bundle of a failed test.

use std::time::Instant;

use peer_base::diag::stacks::NodeStacks;
use peer_base::util::sort;
use peer_report::facts::timeline::{Activity, ActivityKind};

use super::Snapshot;
use super::footprint::Footprint;
use crate::link::pending_calls::CallInFlight;
use crate::state::timeline::Done;

impl Snapshot {
    /// Returns the peer's activities between `since` and the time of the snapshot, oldest first.
    pub fn activities(&self, since: Instant) -> Vec<Activity> {
        let mut all = self.peer.history.all();
        // Drop the activities that finished after the snapshot. Those that were in flight are added
        // from `self.calls`.
        all.retain(|activity| activity.since + activity.took <= self.at);
        all.extend(
            self.calls
                .iter()
                .map(|CallInFlight { name, time, .. }| Done {
                    kind: ActivityKind::Call,
                    name: name.shown(),
                    since: self.at.checked_sub(*time).unwrap_or(self.at),
                    took: *time,
                    error: None,
                }),
        );
        all.retain(|activity| activity.since + activity.took >= since);
        sort::by_key(&mut all, |activity| activity.since);
        let activity = |Done {
                            kind,
                            name,
                            since: begun,
                            took,
                            error,
                        }| Activity {
            kind,
            name: name.to_string(),
            at: begun.saturating_duration_since(since),
            took,
            error,
        };
        all.into_iter().map(activity).collect()
    }

    /// Returns the threads and tasks that the peer had when it was killed because its stop hung.
    pub fn hung_stacks(&self) -> Option<NodeStacks> {
        self.peer.crash_site.hung.get().cloned()
    }

    /// Returns the information that a bundle needs to find the peer's files.
    pub fn footprint(&self) -> Footprint {
        Footprint::of(&self.peer, self.state())
    }
}
