//! The parts of a peer's snapshot that go into the bundle of a failed test.

use std::time::Instant;

use peer_base::diag::stacks::NodeStacks;
use peer_base::util::sort;
use peer_report::facts::timeline::{Activity, ActivityKind};

use super::PeerSnapshot;
use super::file_search::FileSearchInfo;
use crate::link::pending_calls::CallInFlight;
use crate::state::crash_log::NumberedCrash;
use crate::state::timeline::ActivityRecord;

impl PeerSnapshot {
    /// Returns the peer's activities between `since` and the time of the snapshot, oldest first.
    pub fn activities(&self, since: Instant) -> Vec<Activity> {
        let ended_at = |record: &ActivityRecord| record.began_at + record.duration;

        // Drop the activities that finished after the snapshot. Those that were in flight are added
        // from `self.calls`.
        let mut records = self.peer.activities.all();
        records.retain(|record| ended_at(record) <= self.taken_at);
        records.extend(self.calls.iter().map(|call| self.to_record(call)));

        records.retain(|record| ended_at(record) >= since);
        sort::by_key(&mut records, |record| record.began_at);

        records
            .into_iter()
            .map(|record| Activity {
                kind: record.kind,
                name: record.name.to_string(),
                at: record.began_at.saturating_duration_since(since),
                took: record.duration,
                error: record.error,
            })
            .collect()
    }

    /// Describes a call in flight as an activity that lasts until the snapshot.
    fn to_record(&self, call: &CallInFlight) -> ActivityRecord {
        let began_at = self.taken_at.checked_sub(call.elapsed);
        ActivityRecord {
            kind: ActivityKind::Call,
            name: call.name.display_name(),
            began_at: began_at.unwrap_or(self.taken_at),
            duration: call.elapsed,
            error: None,
        }
    }

    /// Returns the threads and tasks that the peer had when it was killed because its stop hung.
    pub fn hung_stacks(&self) -> Option<NodeStacks> {
        self.peer.crash_site.hung_stacks.get().cloned()
    }

    /// Returns the crashes of the peer that have ended at `since` or later. The crash of the process
    /// in this snapshot counts in any case, because it has left the peer down.
    pub fn crashes(&self, since: Instant) -> Vec<NumberedCrash> {
        let identity = &self.peer.identity;
        let mut crashes = self.peer.crash_log.crashes();
        crashes.retain(|NumberedCrash { record, .. }| {
            let is_of_this_process = *record.lifetime.start() == identity.spawned_at;
            record.node.id.name == identity.name
                && (is_of_this_process || *record.lifetime.end() >= since)
        });
        crashes
    }

    /// Returns the information that a bundle needs to find the peer's files.
    pub fn file_search_info(&self) -> FileSearchInfo {
        FileSearchInfo::for_peer(&self.peer, self.state())
    }
}
