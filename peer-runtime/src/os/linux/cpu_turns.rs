//! Waits until processes have had their turn on a CPU, so that a process on a busy machine is not
//! mistaken for one that neglects its work.

use std::time::Duration;

use peer_base::util::timeouts::{CONDITION_POLL_INTERVAL, Deadline};

use crate::os::processes::ProcessActivity;

/// The CPU time after which a process that stays runnable has had its turn.
const CPU_TIME_PER_TURN: Duration = Duration::from_millis(50);
/// The longest wait for processes that get no CPU time.
const STARVATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Blocks until each process is idle, is gone, or has used [`CPU_TIME_PER_TURN`] of CPU time.
#[expect(
    clippy::disallowed_methods,
    reason = "the kernel sends no event when another process runs or goes to sleep"
)]
pub(super) fn wait_for_cpu_turns(pids: impl Iterator<Item = u32>) {
    let deadline = Deadline::after(STARVATION_TIMEOUT);
    let mut turns: Vec<_> = pids
        .filter_map(|pid| Some((pid, CpuTurn::new(ProcessActivity::read(pid)?))))
        .collect();

    while !turns.is_empty() && !deadline.remaining().is_zero() {
        std::thread::sleep(CONDITION_POLL_INTERVAL);
        turns.retain_mut(|(pid, turn)| {
            let Some(activity) = ProcessActivity::read(*pid) else {
                return false;
            };
            turn.record(activity);
            !turn.is_over()
        });
    }
}

/// The first reading of a process, and its two most recent ones.
struct CpuTurn {
    first: ProcessActivity,
    previous: ProcessActivity,
    latest: ProcessActivity,
}

impl CpuTurn {
    fn new(first: ProcessActivity) -> Self {
        Self {
            first,
            previous: first,
            latest: first,
        }
    }

    fn record(&mut self, activity: ProcessActivity) {
        self.previous = self.latest;
        self.latest = activity;
    }

    /// Whether the process has had its turn. Call this only after [`record`](Self::record).
    fn is_over(&self) -> bool {
        // One idle reading is not enough: the threads are read one after another, so a reading can
        // miss work that one thread hands to another.
        let is_idle = !self.previous.is_runnable && !self.latest.is_runnable;
        let used_cpu_time = self.latest.cpu_time.saturating_sub(self.first.cpu_time);
        is_idle || used_cpu_time >= CPU_TIME_PER_TURN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the index of the reading that ends the turn. A reading says whether the process is
    /// runnable, and has its CPU time in milliseconds.
    fn end(readings: &[(bool, u64)]) -> Option<usize> {
        let activity = |&(is_runnable, millis): &_| ProcessActivity {
            is_runnable,
            cpu_time: Duration::from_millis(millis),
        };

        let mut turn = CpuTurn::new(activity(&readings[0]));
        for (index, reading) in readings.iter().enumerate().skip(1) {
            turn.record(activity(reading));
            if turn.is_over() {
                return Some(index);
            }
        }
        None
    }

    #[test]
    fn a_process_that_gets_no_cpu_time_has_not_had_its_turn() {
        assert_eq!(end(&[(true, 900); 9]), None);
    }

    #[test]
    fn two_idle_readings_in_a_row_end_a_turn() {
        assert_eq!(end(&[(false, 0), (false, 0)]), Some(1));
        assert_eq!(
            end(&[(false, 0), (true, 0), (false, 10), (false, 10)]),
            Some(3)
        );
    }

    #[test]
    fn a_process_that_spins_has_had_its_turn_after_some_cpu_time() {
        assert_eq!(
            end(&[(true, 900), (true, 940), (true, 950), (true, 990)]),
            Some(2)
        );
    }
}
