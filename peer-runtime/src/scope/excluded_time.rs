//! The time that this library spends on a test's thread, and that does not count against the test's
//! time limit.

use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

/// The time of builds. Every test of the process gets it, because any of them may be waiting for
/// the result, as in a `LazyLock`.
pub(super) static BUILD_TIME: ExcludedTime = ExcludedTime(Mutex::new(ExcludedTimeState {
    finished: Duration::ZERO,
    in_progress: Vec::new(),
}));

#[derive(Default)]
pub struct ExcludedTime(Mutex<ExcludedTimeState>);

#[derive(Default)]
struct ExcludedTimeState {
    /// The time of the finished activities.
    finished: Duration,
    in_progress: Vec<ExcludedActivity>,
}

#[derive(Clone, Copy, PartialEq)]
struct ExcludedActivity {
    started_at: Instant,
    /// The time beyond this limit counts against the test again.
    limit: Duration,
}

impl ExcludedActivity {
    fn excluded_so_far(&self) -> Duration {
        self.started_at.elapsed().min(self.limit)
    }
}

/// Finishes an activity, also after a panic. An activity that stayed in progress would keep the
/// time limit from ever expiring.
#[must_use]
pub struct ActivityGuard<'a> {
    time: &'a ExcludedTime,
    activity: ExcludedActivity,
}

impl Drop for ActivityGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.time.0.lock();
        let position = state
            .in_progress
            .iter()
            .position(|other| *other == self.activity);
        if let Some(position) = position {
            state.in_progress.swap_remove(position);
        }
        state.finished += self.activity.excluded_so_far();
    }
}

impl ExcludedTime {
    pub(super) fn exclude<T>(&self, activity: impl FnOnce() -> T) -> T {
        self.exclude_up_to(Duration::MAX, activity)
    }

    /// Calls `run`, and excludes the time that it takes, but no more than `limit`.
    pub fn exclude_up_to<T>(&self, limit: Duration, run: impl FnOnce() -> T) -> T {
        let _guard = self.begin_activity(limit);
        run()
    }

    /// Excludes the time until the guard is dropped, but no more than `limit`.
    pub fn begin_activity(&self, limit: Duration) -> ActivityGuard<'_> {
        let started_at = Instant::now();
        let activity = ExcludedActivity { started_at, limit };
        self.0.lock().in_progress.push(activity);

        ActivityGuard {
            time: self,
            activity,
        }
    }

    /// The time so far, including that of current activities and of all builds in this process.
    pub fn total(&self) -> Duration {
        self.own_total() + BUILD_TIME.own_total()
    }

    /// The time of the finished and the current activities of this counter alone.
    fn own_total(&self) -> Duration {
        let state = self.0.lock();
        let in_progress: Duration = state
            .in_progress
            .iter()
            .map(ExcludedActivity::excluded_so_far)
            .sum();
        state.finished + in_progress
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_activity_that_panics_is_finished() {
        let time = ExcludedTime::default();
        let panicking = || time.exclude(|| std::panic::resume_unwind(Box::new(())));
        let result: Result<(), _> =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(panicking));

        assert!(result.is_err());
        assert!(time.0.lock().in_progress.is_empty());
    }

    #[test]
    fn a_test_gets_the_time_of_a_build_that_it_has_not_started() {
        let build = Duration::from_secs(1);
        BUILD_TIME.0.lock().finished += build;
        assert!(ExcludedTime::default().total() >= build);
    }
}
