//! Notices the steps of a run that are longer than a timer, which then ticks too rarely.

use super::pace::PendingTimer;
use crate::formula::{Nanos, duration};
use crate::interface::Shortfall;

/// The traffic is taken to come from a fast timer if it follows this many coarse steps, and three
/// quarters of them all.
const PERIODIC_TRAFFIC: u64 = 100;

#[derive(Default)]
pub(super) struct CoarseSteps {
    count: u64,
    with_traffic: u64,
    longest_step: Nanos,
    /// The longest timer that a step has overrun by more than its length.
    longest_timer: Nanos,
    node_of_longest_timer: usize,
}

impl CoarseSteps {
    /// Records a step, with the timers of each node before it. `has_traffic` is whether a node has
    /// sent data after the previous step.
    pub(super) fn record(&mut self, step: Nanos, timers: &[Vec<PendingTimer>], has_traffic: bool) {
        let mut is_coarse = false;
        for (node_index, of_node) in timers.iter().enumerate() {
            for timer in of_node {
                let misses_tick = timer.length > 0 && step - timer.left >= timer.length;
                is_coarse |= misses_tick;
                if misses_tick && timer.length > self.longest_timer {
                    self.longest_timer = timer.length;
                    self.node_of_longest_timer = node_index;
                }
            }
        }

        if is_coarse {
            self.count += 1;
            self.with_traffic += u64::from(has_traffic);
            self.longest_step = self.longest_step.max(step);
        }
    }

    /// Returns the index of a node and its shortfall, if there has been a coarse step.
    pub(super) fn shortfall(&self) -> Option<(usize, Shortfall)> {
        if self.count == 0 {
            return None;
        }

        let shortfall = Shortfall::CoarseSteps {
            step: duration(self.longest_step),
            timer: duration(self.longest_timer),
            has_traffic: self.with_traffic >= PERIODIC_TRAFFIC.max(self.count * 3 / 4),
        };
        Some((self.node_of_longest_timer, shortfall))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn shortfall_of(step: Nanos, steps_with_traffic: u64) -> Option<(usize, Shortfall)> {
        let timer = |length| PendingTimer {
            left: length,
            length,
        };
        let timers = [
            vec![PendingTimer::IMMINENT, timer(900)],
            vec![timer(3), timer(10)],
        ];

        let mut steps = CoarseSteps::default();
        for index in 0..1000 {
            steps.record(step, &timers, index < steps_with_traffic);
        }
        steps.shortfall()
    }

    #[test]
    fn the_longest_timer_that_has_lost_a_tick_is_named() {
        let expected = |has_traffic| Shortfall::CoarseSteps {
            step: Duration::from_nanos(200),
            timer: Duration::from_nanos(10),
            has_traffic,
        };
        assert_eq!(shortfall_of(5, 1000), None);
        assert_eq!(shortfall_of(200, 749), Some((1, expected(false))));
        assert_eq!(shortfall_of(200, 750), Some((1, expected(true))));
    }
}
