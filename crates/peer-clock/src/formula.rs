//! A node's clocks as functions of the machine's monotonic clock.
//!
//! The true wall clock is no usable base. On a machine whose vDSO falls back to system calls, each
//! reading of it would be intercepted.

use std::time::Duration;

use peer_report::facts::clock_fault::ClockFault;

use crate::interface::{ClockError, InjectedFault};

/// A time or a duration in nanoseconds. Unlike a `Duration`, it can be negative.
pub(crate) type Nanos = i64;

pub(crate) const SECOND: Nanos = 1_000_000_000;
pub(crate) const MILLISECOND: Nanos = SECOND / 1000;
/// The beginning of the year 2200, which leaves a fast clock room before its 64 bits overflow.
const LATEST_DATE: Nanos = 7_258_118_400 * SECOND;
/// The rate of a true clock, as a fixed-point number.
const TRUE_RATE: i128 = 1 << 32;

/// The code in `os/stubs.s` evaluates it as [`wall_time`](Self::wall_time) does.
///
/// In its methods, `now` is a reading of the machine's monotonic clock, and `node_now` one of the
/// node's monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[repr(C)]
pub(crate) struct ClockFormula {
    /// The true wall clock minus the monotonic clock.
    pub(crate) base: Nanos,
    /// By how much the node's monotonic clock is ahead. The drift and the strobe count by that
    /// clock.
    pub(crate) skipped: Nanos,
    /// The sum of all jumps, and of the drift before `drift_since`.
    pub(crate) offset: Nanos,
    /// The rate minus [`TRUE_RATE`].
    pub(crate) drift: i64,
    pub(crate) drift_since: Nanos,
    /// By how much the clock is ahead in every other `period`, or 0.
    pub(crate) strobe: Nanos,
    pub(crate) strobe_since: Nanos,
    pub(crate) period: Nanos,
}

pub(crate) fn nanos(time: Duration) -> Nanos {
    time.as_nanos().try_into().unwrap_or(Nanos::MAX)
}

/// A negative time becomes zero.
pub(crate) fn duration(time: Nanos) -> Duration {
    Duration::from_nanos(time.max(0).unsigned_abs())
}

impl ClockFormula {
    pub(crate) fn true_clock(base: Nanos) -> Self {
        Self {
            base,
            ..Self::default()
        }
    }

    /// Whether the wall clock has a jump, a drift or a strobe. Skipped time is no such fault.
    pub(crate) fn has_wall_fault(&self) -> bool {
        self.offset != 0 || self.drift != 0 || self.strobe != 0
    }

    pub(crate) fn with_fault(mut self, injected: InjectedFault) -> Self {
        let node_now = nanos(injected.at);
        match injected.fault {
            ClockFault::Advance(by) => self.offset = self.offset.saturating_add(nanos(by)),
            ClockFault::SetBack(by) => self.offset = self.offset.saturating_sub(nanos(by)),
            ClockFault::Skip(by) => return self.after_skip(nanos(by)),
            ClockFault::Drift(rate) => {
                self.offset = self.offset.saturating_add(self.gain_by_drift(node_now));
                self.drift = ((rate - 1.0) * TRUE_RATE as f64).round() as i64;
                self.drift_since = node_now;
            }
            ClockFault::Strobe { by, period } => {
                self.strobe = nanos(by);
                self.strobe_since = node_now;
                self.period = nanos(period);
            }
        }
        self
    }

    pub(crate) fn after_skip(self, skip: Nanos) -> Self {
        Self {
            skipped: self.skipped.saturating_add(skip),
            ..self
        }
    }

    /// Fails if the clock is outside of the years that it can show, or would be so after healing.
    pub(crate) fn check(&self, now: Nanos) -> Result<(), ClockError> {
        let node_now = now.saturating_add(self.skipped);
        let date = self.time_without_strobe(node_now);
        if date < 0 {
            return Err(ClockError::TooEarly);
        }

        let is_too_late = date >= LATEST_DATE - self.strobe;
        let is_too_late_when_healed = node_now >= LATEST_DATE - self.base;
        if is_too_late || is_too_late_when_healed {
            return Err(ClockError::TooLate);
        }
        Ok(())
    }

    /// Returns the time of the node's wall clock.
    pub(crate) fn wall_time(&self, now: Nanos) -> Nanos {
        let node_now = now + self.skipped;
        let mut time = self.time_without_strobe(node_now);
        if self.is_strobe_ahead(node_now) {
            time = time.saturating_add(self.strobe);
        }
        time.max(0)
    }

    /// Returns by how much the wall clock is ahead because of its faults.
    pub(crate) fn error(&self, now: Nanos) -> Nanos {
        self.wall_time(now) - now - self.skipped - self.base
    }

    /// Returns the first reading of the machine's monotonic clock, from `now` on, at which the
    /// node's wall clock has reached `deadline`.
    pub(crate) fn reaches(&self, deadline: Nanos, now: Nanos) -> Nanos {
        let node_now = now + self.skipped;

        // From this time on, the clock shows the deadline whenever the strobe puts it ahead.
        let if_ahead = self.reaches_without_strobe(deadline.saturating_sub(self.strobe), node_now);
        if self.strobe == 0 || self.is_strobe_ahead(if_ahead) {
            return if_ahead - self.skipped;
        }

        // Otherwise it shows the deadline at the strobe's next jump, unless it gets there earlier.
        let until_jump = self.period - (if_ahead - self.strobe_since) % self.period;
        let next_jump = if_ahead.saturating_add(until_jump);
        next_jump.min(self.reaches_without_strobe(deadline, node_now)) - self.skipped
    }

    /// Like [`reaches`](Self::reaches) without the strobe, and on the node's monotonic clock.
    fn reaches_without_strobe(&self, deadline: Nanos, node_now: Nanos) -> Nanos {
        // Count from the beginning of the drift, because only then does the clock show no fraction
        // of a nanosecond.
        let date_at_beginning = self.time_without_strobe(self.drift_since);
        let distance = (i128::from(deadline) - i128::from(date_at_beginning)).max(0);
        let rate = TRUE_RATE + i128::from(self.drift);
        let duration = (distance * TRUE_RATE)
            .unsigned_abs()
            .div_ceil(rate.unsigned_abs());

        self.drift_since
            .saturating_add(duration.try_into().unwrap_or(Nanos::MAX))
            .max(node_now)
    }

    fn time_without_strobe(&self, node_now: Nanos) -> Nanos {
        node_now
            .saturating_add(self.base)
            .saturating_add(self.offset)
            .saturating_add(self.gain_by_drift(node_now))
    }

    fn gain_by_drift(&self, node_now: Nanos) -> Nanos {
        let elapsed = (node_now - self.drift_since).max(0);
        let gain = (i128::from(elapsed) * i128::from(self.drift)).div_euclid(TRUE_RATE);
        gain.try_into().unwrap_or(Nanos::MAX)
    }

    fn is_strobe_ahead(&self, node_now: Nanos) -> bool {
        if self.strobe == 0 {
            return false;
        }
        let whole_periods = (node_now - self.strobe_since).max(0) / self.period;
        whole_periods % 2 == 0
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use peer_report::facts::clock_fault::ClockFault::{Advance, Drift, SetBack, Skip, Strobe};

    use super::*;

    const NS: fn(u64) -> Duration = Duration::from_nanos;

    /// A clock that showed 1,000 at first, and got one fault every 100 ns from 100 ns on.
    fn after(faults: &[ClockFault]) -> ClockFormula {
        let injected = (1..).zip(faults).map(|(number, fault)| InjectedFault {
            fault: *fault,
            at: NS(100 * number),
        });
        injected.fold(ClockFormula::true_clock(1000), ClockFormula::with_fault)
    }

    /// The clocks after each pair of some faults.
    pub(crate) fn samples() -> impl Iterator<Item = ClockFormula> {
        let strobes = [(70, 9), (5, 40)].map(|(by, period)| Strobe {
            by: NS(by),
            period: NS(period),
        });
        let faults = [
            Advance(NS(50)),
            SetBack(NS(590)),
            Skip(NS(33)),
            Drift(0.5),
            Drift(3.0),
            strobes[0],
            strobes[1],
        ];
        faults
            .into_iter()
            .flat_map(move |first| faults.map(|second| after(&[first, second])))
    }

    #[test]
    fn jumps_add_up_and_a_new_rate_makes_no_jump() {
        assert_eq!(
            after(&[Advance(NS(50)), SetBack(NS(20))]).wall_time(300),
            1330
        );
        assert!(!after(&[Advance(NS(50)), SetBack(NS(50))]).has_wall_fault());
        assert_eq!(
            [200, 300].map(|now| after(&[Drift(2.0), Drift(0.5)]).wall_time(now)),
            [1300, 1350]
        );
        assert_eq!(after(&[Drift(2.0), Skip(NS(50))]).wall_time(200), 1400);
        let strobe = after(&[Strobe {
            by: NS(500),
            period: NS(10),
        }]);
        assert_eq!(
            [100, 109, 110, 120].map(|now| strobe.wall_time(now)),
            [1600, 1609, 1110, 1620]
        );
    }

    #[test]
    fn a_deadline_is_due_when_the_clock_first_shows_it() {
        for formula in samples() {
            for deadline in (0..2000).step_by(13) {
                let first = (210..)
                    .find(|now| formula.wall_time(*now) >= deadline)
                    .unwrap();
                assert_eq!(
                    formula.reaches(deadline, 210),
                    first,
                    "{formula:?}, {deadline}"
                );
            }
            assert!(formula.reaches(i64::MAX, 210) > i64::MAX / 4);
        }
    }

    #[test]
    fn a_clock_stays_within_its_years() {
        let results = [SetBack(NS(1100)), SetBack(NS(1101)), Advance(Duration::MAX)]
            .map(|it| after(&[it]).check(100));
        assert_eq!(results.map(|result| result.is_ok()), [true, false, false]);
    }
}
