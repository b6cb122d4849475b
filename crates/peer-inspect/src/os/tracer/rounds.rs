//! Schedules the tracer's periodic checks ("rounds"), so that an idle process costs almost no CPU
//! time.
//!
//! Each round checks for missed stops and records which threads are blocked. Neither can change
//! while no thread of the process runs.

use std::time::{Duration, Instant};

/// The interval between two rounds for a process that runs. A repeated system call can exceed its
/// time-out by up to the current interval.
const SHORTEST: Duration = Duration::from_millis(50);
/// For an idle process, the interval is its idle time divided by `PART_OF_IDLE`, and at most
/// `LONGEST`.
const PART_OF_IDLE: u32 = 4;
const LONGEST: Duration = Duration::from_secs(1);
/// How many threads are sampled per round, in round-robin order. The threads that usually receive
/// signals are sampled in addition to this number.
pub(super) const THREADS_IN_TURN: usize = 4;

pub(super) struct Rounds {
    last: Instant,
    /// The CPU time of the process, and since when it has had this value.
    cpu_time: Option<Duration>,
    idle_since: Instant,
    /// How many threads have had their turn since the process last ran.
    sampled: usize,
}

impl Default for Rounds {
    fn default() -> Self {
        Self::new(Instant::now())
    }
}

impl Rounds {
    fn new(now: Instant) -> Self {
        Self {
            last: now,
            cpu_time: None,
            idle_since: now,
            sampled: 0,
        }
    }

    /// Returns when the next round is due. With `is_urgent`, the idle time of the process does not
    /// delay it.
    pub(super) fn next(&self, is_urgent: bool) -> Instant {
        let idle = if is_urgent {
            Duration::ZERO
        } else {
            self.last - self.idle_since
        };
        self.last + (idle / PART_OF_IDLE).clamp(SHORTEST, LONGEST)
    }

    pub(super) fn latest(&self) -> Instant {
        self.last + LONGEST
    }

    /// Begins a round for a process with this CPU time and number of threads. Returns whether the
    /// round must sample threads, because some may have run since their last turn.
    pub(super) fn begin(
        &mut self,
        now: Instant,
        cpu_time: Option<Duration>,
        threads: usize,
    ) -> bool {
        if cpu_time.is_none() || cpu_time != self.cpu_time {
            *self = Self {
                cpu_time,
                ..Self::new(now)
            };
        }
        let is_needed = self.sampled < threads;
        (self.last, self.sampled) = (now, threads.min(self.sampled + THREADS_IN_TURN));
        is_needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_process_is_sampled_once_and_then_checked_seldom() {
        let mut rounds = Rounds::new(Instant::now());
        let round =
            |rounds: &mut Rounds, used| rounds.begin(rounds.next(false), Some(SHORTEST * used), 9);
        assert_eq!((0..30).filter(|_| round(&mut rounds, 1)).count(), 3);
        assert_eq!(
            [false, true].map(|is_urgent| rounds.next(is_urgent) - rounds.last),
            [LONGEST, SHORTEST]
        );
        assert!(round(&mut rounds, 2));
        assert_eq!(rounds.next(false) - rounds.last, SHORTEST);
    }
}
