//! Limits the share of a campaign that goes to shrinking, so that a finding does not end the hunt.
//!
//! The rounds earn the time that the jobs of all findings may spend. So the limit holds at each
//! moment, also if only one run fits into the node slots, or if other tests hold some of them.

use std::time::Duration;

/// The rounds get at least this many times the time of the jobs.
const ROUND_TIME_PER_JOB_TIME: u32 = 2;

/// The times that the rounds and the jobs have taken. Runs that overlap count separately.
pub(super) struct ShrinkShare {
    round_time: Duration,
    /// Includes the expected time of the running jobs.
    job_time: Duration,
    running_jobs: u32,
    max_running_jobs: u32,
}

impl ShrinkShare {
    /// The jobs get half of `max_parallel_runs`, but at least one.
    pub(super) fn new(max_parallel_runs: u32) -> Self {
        Self {
            round_time: Duration::ZERO,
            job_time: Duration::ZERO,
            running_jobs: 0,
            max_running_jobs: (max_parallel_runs / 2).max(1),
        }
    }

    pub(super) fn count_round(&mut self, took: Duration) {
        self.round_time += took;
    }

    /// Whether a job that is expected to take so long may begin now.
    pub(super) fn admits(&self, expected_time: Duration) -> bool {
        self.running_jobs < self.max_running_jobs
            && self.job_time + expected_time <= self.round_time / ROUND_TIME_PER_JOB_TIME
    }

    pub(super) fn begin_job(&mut self, expected_time: Duration) {
        self.running_jobs += 1;
        self.job_time += expected_time;
    }

    pub(super) fn end_job(&mut self, expected_time: Duration, took: Duration) {
        self.running_jobs -= 1;
        self.job_time = self.job_time - expected_time + took;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a campaign of 600 s in one slot, with rounds of 10 s and an endless supply of jobs.
    /// Returns the number of rounds and of jobs.
    fn run_in_one_slot(expected_seconds: u64, actual_seconds: u64) -> (u64, u64) {
        let expected = Duration::from_secs(expected_seconds);
        let mut share = ShrinkShare::new(1);
        let (mut rounds, mut jobs) = (0, 0);
        while rounds * 10 + jobs * actual_seconds < 600 {
            if share.admits(expected) {
                share.begin_job(expected);
                share.end_job(expected, Duration::from_secs(actual_seconds));
                jobs += 1;
            } else {
                share.count_round(Duration::from_secs(10));
                rounds += 1;
            }
        }
        (rounds, jobs)
    }

    #[test]
    fn in_one_slot_the_jobs_get_a_third_of_the_time_whatever_their_estimates_are() {
        assert_eq!(run_in_one_slot(5, 5), (40, 40));
        assert_eq!(run_in_one_slot(100, 100), (40, 2));
        assert_eq!(run_in_one_slot(1, 20), (40, 10));
        assert_eq!(run_in_one_slot(20, 1), (42, 186));
    }

    #[test]
    fn saved_time_does_not_give_the_jobs_more_than_half_of_the_slots() {
        for (slots, expected_jobs) in [(1, 1), (2, 1), (3, 1), (8, 4)] {
            let mut share = ShrinkShare::new(slots);
            share.count_round(Duration::from_secs(3600));

            let mut jobs = 0;
            while share.admits(Duration::from_secs(1)) {
                share.begin_job(Duration::from_secs(1));
                jobs += 1;
            }
            assert_eq!(jobs, expected_jobs, "{slots} slots");
        }
    }

    #[test]
    fn running_jobs_count_with_their_expected_time() {
        let mut share = ShrinkShare::new(8);
        share.count_round(Duration::from_secs(20));
        share.begin_job(Duration::from_secs(6));
        assert!(share.admits(Duration::from_secs(4)));
        assert!(!share.admits(Duration::from_secs(5)));
    }
}
