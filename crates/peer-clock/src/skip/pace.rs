//! Chooses the steps in which the time of a run passes.
//!
//! An *exact* step leads to the next timer. But a server that ticks every few milliseconds would
//! need millions of those for a day. So while exact steps make too little progress, the timers that
//! are shorter than a *grain* are passed in steps of one grain. Longer timers stay exact.

use crate::formula::{Nanos, SECOND};

/// The number of grains in a run.
const GRAINS_PER_RUN: i64 = 4000;
/// Steps stay exact as long as this many of them cover [`MIN_PROGRESS`]. One tick can take several
/// steps, since a timer wheel nears its deadline in several waits.
const EXACT_STEPS: u32 = 16;
/// The number of grains that count as enough progress.
const MIN_PROGRESS: i64 = 4;
/// After this many steps without enough progress, exact ones are tried again.
const RETRY_AFTER_STEPS: u32 = 256;
/// The real time for which a whole run may wait for replies.
const REPLY_BUDGET: Nanos = 20 * SECOND;

/// A wait or a timer of a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingTimer {
    pub(crate) left: Nanos,
    /// The time that it was to take when it began, as far as that is known.
    pub(crate) length: Nanos,
}

impl PendingTimer {
    /// Stands for the timer of a thread that has yet to begin its next wait.
    pub(crate) const IMMINENT: Self = Self { left: 0, length: 0 };
}

pub(crate) struct Pace {
    pub(crate) grain: Nanos,
    /// The number of steps since the last good progress.
    slow_steps: u32,
    /// The sum of those steps.
    slow_progress: Nanos,
}

impl Pace {
    pub(crate) fn new(run_time: Nanos) -> Self {
        Self {
            grain: run_time / GRAINS_PER_RUN + 1,
            slow_steps: 0,
            slow_progress: 0,
        }
    }

    /// Returns the length of the next step, which is unlimited if there is no timer.
    pub(crate) fn next_step(&self, timers: &[PendingTimer]) -> Nanos {
        let are_all_exact = self.slow_steps < EXACT_STEPS;
        let step_for = |timer: &PendingTimer| {
            if are_all_exact || timer.length >= self.grain {
                timer.left.max(1)
            } else {
                self.grain
            }
        };
        timers.iter().map(step_for).min().unwrap_or(Nanos::MAX)
    }

    pub(crate) fn record_step(&mut self, step: Nanos) {
        self.slow_steps += 1;
        self.slow_progress += step;

        // Steps of a grain soon add up, so only a single long step ends them.
        let progress = if self.slow_steps <= EXACT_STEPS {
            self.slow_progress
        } else {
            step
        };
        if progress >= MIN_PROGRESS * self.grain || self.slow_steps == RETRY_AFTER_STEPS {
            self.slow_steps = 0;
            self.slow_progress = 0;
        }
    }

    /// Returns for how much real time this step may wait for a reply.
    pub(crate) fn reply_allowance(&self, step: Nanos) -> Nanos {
        step / self.grain * (REPLY_BUDGET / GRAINS_PER_RUN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_OF_MILLIS: Nanos = 3_600_000;

    /// Runs timers with these periods for an hour of milliseconds, and counts their ticks.
    fn count_ticks(periods: [Nanos; 2]) -> [i64; 2] {
        let mut pace = Pace::new(HOUR_OF_MILLIS);
        let mut timers = periods.map(|length| PendingTimer {
            left: length,
            length,
        });
        let mut ticks = [0; 2];

        let mut now = 0;
        while now < HOUR_OF_MILLIS {
            let step = pace.next_step(&timers);
            pace.record_step(step);
            now += step;

            for (timer, ticks) in timers.iter_mut().zip(&mut ticks) {
                timer.left -= step;
                if timer.left <= 0 {
                    timer.left = timer.length;
                    *ticks += 1;
                }
            }
        }
        ticks
    }

    #[test]
    fn a_fast_timer_limits_the_steps_and_costs_a_slow_one_no_tick() {
        let ticks = count_ticks([1000, 3]);
        assert!(matches!(ticks, [3600, GRAINS_PER_RUN..8000]), "{ticks:?}");
        assert_eq!(count_ticks([800, 750]), [4500, 4800]);
    }
}
