//! The time that this library spends on a test's thread, and that does not count against the test's
//! time limit.

use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

/// The time of builds. Every test of the process gets it, because any of them may be waiting for
/// the result, as in a `LazyLock`.
pub(super) static BUILDS: TimeOff = TimeOff(Mutex::new(TimeTaken {
    total: Duration::ZERO,
    current: Vec::new(),
}));

#[derive(Default)]
pub struct TimeOff(Mutex<TimeTaken>);

#[derive(Default)]
struct TimeTaken {
    /// The time of the finished activities.
    total: Duration,
    /// When each current activity began, and how much of its time is off.
    current: Vec<(Instant, Duration)>,
}

impl TimeOff {
    pub(super) fn during<T>(&self, activity: impl FnOnce() -> T) -> T {
        self.up_to(Duration::MAX, activity)
    }

    pub fn up_to<T>(&self, most: Duration, activity: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.0.lock().current.push((began, most));
        let result = activity();
        let mut taken = self.0.lock();
        taken.current.retain(|(other, _)| *other != began);
        taken.total += began.elapsed().min(most);
        result
    }

    /// The time so far, including that of current activities and of all builds in this process.
    pub fn total(&self) -> Duration {
        self.own() + BUILDS.own()
    }

    fn own(&self) -> Duration {
        let taken = self.0.lock();
        taken.total
            + taken
                .current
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
        BUILDS.0.lock().total += build;
        assert!(TimeOff::default().total() >= build);
    }
}
