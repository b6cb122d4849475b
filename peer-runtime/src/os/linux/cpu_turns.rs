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
            ProcessActivity::read(*pid).is_some_and(|now| !turn.is_over(now))
        });
    }
}

/// The first and the latest reading of a process.
struct CpuTurn {
    first: ProcessActivity,
    latest: ProcessActivity,
}

impl CpuTurn {
    fn new(first: ProcessActivity) -> Self {
        Self {
            first,
            latest: first,
        }
    }

    /// Records a new reading, and returns whether the process has had its turn. One idle reading is
    /// not enough: the threads are read one after another, so a reading can miss work that one
    /// thread hands to another.
    fn is_over(&mut self, now: ProcessActivity) -> bool {
        let before = std::mem::replace(&mut self.latest, now);
        !(before.is_runnable || now.is_runnable)
            || now.cpu_time.saturating_sub(self.first.cpu_time) >= CPU_TIME_PER_TURN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the index of the reading that ends the turn. A reading has the CPU time in
    /// milliseconds.
    fn end(readings: &[(bool, u64)]) -> Option<usize> {
        let activity = |&(is_runnable, millis): &_| ProcessActivity {
            is_runnable,
            cpu_time: Duration::from_millis(millis),
        };
        let mut turn = CpuTurn::new(activity(&readings[0]));
        (1..readings.len()).find(|at| turn.is_over(activity(&readings[*at])))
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
