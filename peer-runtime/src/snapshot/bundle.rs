//! The parts of a peer's snapshot that go into the bundle of a failed test.

use std::time::Instant;

use peer_base::diag::stacks::NodeStacks;
use peer_base::util::sort;
use peer_report::facts::timeline::{Activity, ActivityKind};

use super::PeerSnapshot;
use super::file_search::FileSearchInfo;
use crate::link::pending_calls::CallInFlight;
use crate::state::timeline::ActivityRecord;

impl PeerSnapshot {
    /// Returns the peer's activities between `since` and the time of the snapshot, oldest first.
    pub fn activities(&self, since: Instant) -> Vec<Activity> {
        let mut all = self.peer.activities.all();
        // Drop the activities that finished after the snapshot. Those that were in flight are added
        // from `self.calls`.
        all.retain(|activity| activity.began_at + activity.duration <= self.taken_at);
        all.extend(self.calls.iter().map(
            |CallInFlight {
                 name,
                 elapsed: time,
                 ..
             }| ActivityRecord {
                kind: ActivityKind::Call,
                name: name.display_name(),
                began_at: self.taken_at.checked_sub(*time).unwrap_or(self.taken_at),
                duration: *time,
                error: None,
            },
        ));
        all.retain(|activity| activity.began_at + activity.duration >= since);
        sort::by_key(&mut all, |activity| activity.began_at);
        let activity = |ActivityRecord {
                            kind,
                            name,
                            began_at: begun,
                            duration: took,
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
        self.peer.crash_site.hung_stacks.get().cloned()
    }

    /// Returns the information that a bundle needs to find the peer's files.
    pub fn file_search_info(&self) -> FileSearchInfo {
        FileSearchInfo::for_peer(&self.peer, self.state())
    }
}
