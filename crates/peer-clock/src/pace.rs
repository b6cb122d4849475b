//! Chooses the steps in which a longer time passes.

use crate::formula::SECOND;

/// A timer is late by at most this part of the whole time, a "grain". Otherwise, a server that
/// ticks every few milliseconds would need millions of steps for a day.
const PARTS: i64 = 4000;
/// Steps lead exactly to each timer as long as this many of them cover `GRAINS`. One tick can take
/// several steps, since a timer wheel nears its deadline in several waits.
const EXACT_STEPS: u32 = 16;
const GRAINS: i64 = 4;
/// After this many steps, exact ones are tried again.
const RETRY: u32 = 256;
/// The real time for which a whole run may wait for replies.
const REPLIES: i64 = 20 * SECOND;

pub(crate) struct Pace {
    pub(crate) grain: i64,
    /// The number and the sum of the recent steps.
    recent: (u32, i64),
}

impl Pace {
    pub(crate) fn new(time: i64) -> Self {
        Self {
            grain: time / PARTS + 1,
            recent: (0, 0),
        }
    }

    /// Returns the next step, given the remaining time and the whole length of each timer.
    pub(crate) fn step(&self, timers: &[(i64, i64)]) -> i64 {
        let is_exact = |length| length >= self.grain || self.recent.0 < EXACT_STEPS;
        let steps = timers.iter().map(|&(left, length)| {
            if is_exact(length) {
                left.max(1)
            } else {
                self.grain
            }
        });
        steps.fold(i64::MAX, i64::min)
    }

    pub(crate) fn record(&mut self, step: i64) {
        let (count, sum) = (self.recent.0 + 1, self.recent.1 + step);
        let is_fast = if count <= EXACT_STEPS { sum } else { step } >= GRAINS * self.grain;
        self.recent = if is_fast || count == RETRY {
            (0, 0)
        } else {
            (count, sum)
        };
    }

    /// Returns for how much real time this step may wait for a reply.
    pub(crate) fn grace(&self, step: i64) -> i64 {
        step / self.grain * (REPLIES / PARTS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs timers with these periods for an hour of milliseconds, and counts their ticks.
    fn ticks(periods: [i64; 2]) -> [i64; 2] {
        let (mut pace, mut timers, mut ticks, mut now) =
            (Pace::new(3_600_000), periods.map(|it| (it, it)), [0; 2], 0);
        while now < 3_600_000 {
            let step = pace.step(&timers);
            pace.record(step);
            now += step;
            for ((left, length), ticks) in timers.iter_mut().zip(&mut ticks) {
                (*left, *ticks) = if *left > step {
                    (*left - step, *ticks)
                } else {
                    (*length, *ticks + 1)
                };
            }
        }
        ticks
    }

    #[test]
    fn a_fast_timer_limits_the_steps_and_costs_a_slow_one_no_tick() {
        assert!(
            matches!(ticks([1000, 3]), [3600, PARTS..8000]),
            "{:?}",
            ticks([1000, 3])
        );
        assert_eq!(ticks([800, 750]), [4500, 4800]);
    }
}
