//! The time that this library spends on a test's thread, and that does not count against the test's time limit.

use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;

#[derive(Default)]
pub struct TimeOff(Mutex<Taken>);

#[derive(Default)]
struct Taken {
    /// The time of the finished activities.
    total: Duration,
    /// When each current activity began.
    current: Vec<Instant>,
}

impl TimeOff {
    pub(super) fn during<T>(&self, activity: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.0.lock().current.push(began);
        let result = activity();
        let mut taken = self.0.lock();
        taken.current.retain(|other| *other != began);
        taken.total += began.elapsed();
        result
    }

    /// The time so far, including that of current activities.
    pub fn total(&self) -> Duration {
        let taken = self.0.lock();
        taken.total + taken.current.iter().map(Instant::elapsed).sum::<Duration>()
    }
}
