//! The history of a peer's activities, such as calls and barriers. Only the report of a failed test
//! shows the history, so a passing test formats none of it.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_report::facts::timeline::ActivityKind;

use crate::link::pending_calls::INTERNAL_QUERY;

/// Maximum number of activities kept for each peer. The oldest activities are dropped first.
const MAX_ACTIVITIES: usize = 2_000;

#[derive(Default)]
pub(crate) struct ActivityLog {
    records: Mutex<VecDeque<ActivityRecord>>,
    /// The lifetimes of the peer's earlier processes that crashed.
    crashed_lifetimes: Mutex<Vec<Range<Instant>>>,
    /// When the first process of the peer became ready.
    pub(crate) first_ready_at: Mutex<Option<Instant>>,
    /// When the test asked the peer to stop.
    pub(crate) stop_times: Mutex<Vec<Instant>>,
    /// Whether the peer has received a cast, which is a call without a reply. If so, the peer may
    /// be running a function that no caller waits for.
    pub(crate) has_cast: AtomicBool,
}

/// Something that a peer did, and for how long.
#[derive(Clone, Debug)]
pub(crate) struct ActivityRecord {
    pub(crate) kind: ActivityKind,
    pub(crate) name: Arc<str>,
    pub(crate) began_at: Instant,
    pub(crate) duration: Duration,
    /// Why a call has failed.
    pub(crate) error: Option<String>,
}

impl ActivityLog {
    /// Records an activity that began at `since` and ends now.
    pub(crate) fn add(&self, kind: ActivityKind, name: Arc<str>, since: Instant) {
        self.add_with_error(kind, name, since, None);
    }

    pub(crate) fn add_with_error(
        &self,
        kind: ActivityKind,
        name: Arc<str>,
        since: Instant,
        error: Option<String>,
    ) {
        if &*name == INTERNAL_QUERY {
            return;
        }
        if matches!(kind, ActivityKind::Cast) {
            self.has_cast.store(true, Ordering::Relaxed);
        }
        if kind == ActivityKind::Boot {
            self.first_ready_at.lock().get_or_insert_with(Instant::now);
        }
        let mut all = self.records.lock();
        if all.len() == MAX_ACTIVITIES {
            all.pop_front();
        }
        // Record an exit with a duration of zero. The origin may learn of the exit only after the
        // test has failed, and the test's timeline omits activities that end after its failure.
        let took = if matches!(kind, ActivityKind::End) {
            Duration::ZERO
        } else {
            since.elapsed()
        };
        all.push_back(ActivityRecord {
            kind,
            name,
            began_at: since,
            duration: took,
            error,
        });
    }

    pub(crate) fn add_stop(&self) {
        self.stop_times.lock().push(Instant::now());
    }

    /// Prepends `old`, the history of the process that a restart has replaced. `life` is the time
    /// span during which that process ran.
    pub(crate) fn inherit(&self, old: &Self, life: Range<Instant>, has_crashed: bool) {
        *self.crashed_lifetimes.lock() = old
            .crashed_lifetimes
            .lock()
            .iter()
            .cloned()
            .chain(has_crashed.then_some(life))
            .collect();
        if let Some(at) = *old.first_ready_at.lock() {
            *self.first_ready_at.lock() = Some(at);
        }
        let stops = old.stop_times.lock().clone();
        self.stop_times.lock().splice(
            0..0,
            stops[stops.len().saturating_sub(MAX_ACTIVITIES)..]
                .iter()
                .copied(),
        );
        let mut old = old.all();
        if let Some(end) = old
            .iter_mut()
            .rfind(|activity| has_crashed && matches!(activity.kind, ActivityKind::End))
        {
            end.kind = ActivityKind::Crash;
        }
        let mut all = self.records.lock();
        old.into_iter()
            .rev()
            .take(MAX_ACTIVITIES - all.len())
            .for_each(|activity| all.push_front(activity));
    }

    /// Whether an earlier process of the peer was running at time `at` and later crashed.
    pub(crate) fn crashed_after(&self, at: Instant) -> bool {
        self.crashed_lifetimes
            .lock()
            .iter()
            .any(|life| life.contains(&at))
    }

    pub(crate) fn all(&self) -> Vec<ActivityRecord> {
        self.records.lock().iter().cloned().collect()
    }
}
