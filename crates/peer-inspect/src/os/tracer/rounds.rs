//! Schedules the tracer's periodic checks ("rounds"), so that an idle process costs almost no CPU
//! time.
//!
//! Each round checks for missed stops and records which threads are blocked. Neither can change
//! while no thread of the process runs. So the interval grows with the idle time of the process:
//!
//! ```text
//! idle time   up to 200 ms   1 s      2 s      4 s or more
//! interval    50 ms          250 ms   500 ms   1 s
//! ```

use std::time::{Duration, Instant};

/// The interval between two rounds for a process that runs. A repeated system call can exceed its
/// time-out by up to the current interval.
const MIN_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between two rounds for a process that has long been idle.
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// Between these limits, the interval is the idle time of the process divided by this number.
const IDLE_TIME_DIVISOR: u32 = 4;
/// How many threads are sampled per round, in round-robin order. The threads that usually receive
/// signals are sampled in addition to this number.
pub(super) const THREADS_SAMPLED_PER_ROUND: usize = 4;

pub(super) struct RoundSchedule {
    last_round: Instant,
    /// The CPU time of the process at the last round.
    cpu_time: Option<Duration>,
    /// When a round first saw the present value of `cpu_time`.
    idle_since: Instant,
    /// How many threads have had their turn since the process last ran.
    sampled_threads: usize,
}

impl Default for RoundSchedule {
    fn default() -> Self {
        Self::new(Instant::now())
    }
}

impl RoundSchedule {
    fn new(now: Instant) -> Self {
        Self {
            last_round: now,
            cpu_time: None,
            idle_since: now,
            sampled_threads: 0,
        }
    }

    pub(super) fn earliest_next_round(&self) -> Instant {
        self.last_round + MIN_INTERVAL
    }

    pub(super) fn latest_next_round(&self) -> Instant {
        self.last_round + MAX_INTERVAL
    }

    pub(super) fn next_round_by_idle_time(&self) -> Instant {
        let idle_time = self.last_round - self.idle_since;
        self.last_round + (idle_time / IDLE_TIME_DIVISOR).clamp(MIN_INTERVAL, MAX_INTERVAL)
    }

    /// Begins a round for a process with this CPU time and number of threads. Returns whether the
    /// round must sample threads, because some may have run since their last turn.
    pub(super) fn begin_round(
        &mut self,
        now: Instant,
        cpu_time: Option<Duration>,
        thread_count: usize,
    ) -> bool {
        self.last_round = now;

        let may_have_run = cpu_time.is_none() || cpu_time != self.cpu_time;
        if may_have_run {
            self.cpu_time = cpu_time;
            self.idle_since = now;
            self.sampled_threads = 0;
        }

        let must_sample = self.sampled_threads < thread_count;
        self.sampled_threads = thread_count.min(self.sampled_threads + THREADS_SAMPLED_PER_ROUND);
        must_sample
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Begins the next round for a process with nine threads, and returns whether it samples them.
    fn run_round(rounds: &mut RoundSchedule, cpu_time_units: u32) -> bool {
        let now = rounds.next_round_by_idle_time();
        rounds.begin_round(now, Some(MIN_INTERVAL * cpu_time_units), 9)
    }

    #[test]
    fn an_idle_process_is_sampled_once_and_then_checked_seldom() {
        let mut rounds = RoundSchedule::new(Instant::now());

        assert_eq!((0..30).filter(|_| run_round(&mut rounds, 1)).count(), 3);
        let next_rounds = [
            rounds.next_round_by_idle_time(),
            rounds.earliest_next_round(),
        ];
        assert_eq!(
            next_rounds.map(|next| next - rounds.last_round),
            [MAX_INTERVAL, MIN_INTERVAL]
        );

        assert!(run_round(&mut rounds, 2));
        assert_eq!(
            rounds.next_round_by_idle_time() - rounds.last_round,
            MIN_INTERVAL
        );
    }
}
