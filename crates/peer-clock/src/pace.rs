//! Chooses the steps in which a longer time passes.

/// A timer is late by at most this part of the whole time. Otherwise, a server that ticks every few milliseconds would
/// need millions of steps for a day.
const PARTS: i64 = 4000;
/// How many short steps may follow a long one. A timer wheel, for example, nears its deadline in several waits.
const SHORT_STEPS: u32 = 8;

pub(crate) struct Pace {
    grain: i64,
    short_steps: u32,
}

impl Pace {
    pub(crate) fn new(time: i64) -> Self {
        Self { grain: time / PARTS + 1, short_steps: 0 }
    }

    /// Returns the next step, given the remaining time and the whole length of each timer.
    pub(crate) fn step(&mut self, timers: &[(i64, i64)]) -> i64 {
        let is_short = timers.iter().any(|(left, _)| *left < self.grain);
        self.short_steps = if is_short { self.short_steps + 1 } else { 0 };
        let is_exact = |length| length >= self.grain || self.short_steps <= SHORT_STEPS;
        timers
            .iter()
            .map(|&(left, length)| if is_exact(length) { left.max(1) } else { self.grain })
            .fold(i64::MAX, i64::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_timer_limits_the_steps_and_costs_a_slow_one_no_tick() {
        let (mut pace, mut timers, mut ticks, mut now) = (Pace::new(3_600_000), [(1000, 1000), (3, 3)], [0; 2], 0);
        while now < 3_600_000 {
            let step = pace.step(&timers);
            now += step;
            for ((left, length), ticks) in timers.iter_mut().zip(&mut ticks) {
                (*left, *ticks) = if *left > step { (*left - step, *ticks) } else { (*length, *ticks + 1) };
            }
        }
        assert!(ticks[0] == 3600 && ticks[1] < 2 * PARTS, "{ticks:?}");
        assert_eq!([&[(5000, 5000)][..], &[(3, 3)], &[]].map(|timers| pace.step(timers)), [5000, 3, i64::MAX]);
    }
}
