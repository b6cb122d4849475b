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
    /// When each current activity began, and how much of its time is off.
    in_progress: Vec<(Instant, Duration)>,
}

impl ExcludedTime {
    pub(super) fn exclude<T>(&self, activity: impl FnOnce() -> T) -> T {
        self.exclude_up_to(Duration::MAX, activity)
    }

    pub fn exclude_up_to<T>(&self, most: Duration, activity: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.0.lock().in_progress.push((began, most));
        let result = activity();
        let mut taken = self.0.lock();
        taken.in_progress.retain(|(other, _)| *other != began);
        taken.finished += began.elapsed().min(most);
        result
    }

    /// The time so far, including that of current activities and of all builds in this process.
    pub fn total(&self) -> Duration {
        self.total_without_builds() + BUILD_TIME.total_without_builds()
    }

    fn total_without_builds(&self) -> Duration {
        let taken = self.0.lock();
        taken.finished
            + taken
                .in_progress
                .iter()
                .map(|(began, most)| began.elapsed().min(*most))
                .sum::<Duration>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_gets_the_time_of_a_build_that_it_has_not_started() {
        let build = Duration::from_secs(1);
        BUILD_TIME.0.lock().finished += build;
        assert!(ExcludedTime::default().total() >= build);
    }
}
