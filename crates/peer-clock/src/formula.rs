//! A node's clocks as functions of the machine's monotonic clock. All times are nanoseconds.
//!
//! The true wall clock is no usable base. On a machine whose vDSO falls back to system calls, each
//! reading of it would be intercepted.

use std::time::Duration;

use peer_report::facts::clock_fault::ClockFault;

use crate::interface::{Injected, Refusal};

pub(crate) const SECOND: i64 = 1_000_000_000;
/// The beginning of the year 2200, which leaves a fast clock room before its 64 bits overflow.
const LATEST: i64 = 7_258_118_400 * SECOND;
/// The rate of a true clock, as a fixed-point number.
const ONE: i128 = 1 << 32;

/// The code in `os/stubs.s` evaluates it as [`at`](Self::at) does.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[repr(C)]
pub(crate) struct Formula {
    /// The true wall clock minus the monotonic clock.
    pub(crate) base: i64,
    /// By how much the node's monotonic clock is ahead. The drift and the strobe count by that
    /// clock.
    pub(crate) skipped: i64,
    /// The sum of all jumps, and of the drift before `drift_since`.
    pub(crate) offset: i64,
    /// The rate minus [`ONE`].
    pub(crate) drift: i64,
    pub(crate) drift_since: i64,
    pub(crate) strobe: i64,
    pub(crate) strobe_since: i64,
    pub(crate) period: i64,
}

pub(crate) fn nanos(time: Duration) -> i64 {
    time.as_nanos().try_into().unwrap_or(i64::MAX)
}

impl Formula {
    pub(crate) fn true_clock(base: i64) -> Self {
        Self {
            base,
            ..Self::default()
        }
    }

    /// Whether any clock of the node differs from that of the machine.
    pub(crate) fn differs(&self) -> bool {
        self.skipped != 0 || !self.is_true()
    }

    /// Whether the wall clock has no fault. Skipped time is none.
    pub(crate) fn is_true(&self) -> bool {
        (self.offset, self.drift, self.strobe) == (0, 0, 0)
    }

    pub(crate) fn with(self, Injected { fault, at }: Injected) -> Self {
        let now = nanos(at);
        match fault {
            ClockFault::Advance(by) => Self {
                offset: self.offset.saturating_add(nanos(by)),
                ..self
            },
            ClockFault::SetBack(by) => Self {
                offset: self.offset.saturating_sub(nanos(by)),
                ..self
            },
            ClockFault::Skip(by) => self.after(nanos(by)),
            ClockFault::Drift(rate) => {
                let drift = ((rate - 1.0) * ONE as f64).round() as i64;
                Self {
                    offset: self.offset.saturating_add(self.drifted(now)),
                    drift,
                    drift_since: now,
                    ..self
                }
            }
            ClockFault::Strobe { by, period } => Self {
                strobe: nanos(by),
                strobe_since: now,
                period: nanos(period),
                ..self
            },
        }
    }

    pub(crate) fn after(self, skip: i64) -> Self {
        Self {
            skipped: self.skipped.saturating_add(skip),
            ..self
        }
    }

    /// Fails if the clock is outside of the years that it can show, or would be so after healing.
    pub(crate) fn check(&self, now: i64) -> Result<(), Refusal> {
        let now = now.saturating_add(self.skipped);
        match self.steady(now) {
            ..0 => Err(Refusal::TooEarly),
            time if time >= LATEST - self.strobe || now >= LATEST - self.base => {
                Err(Refusal::TooLate)
            }
            _ => Ok(()),
        }
    }

    /// Returns the time of the clock when the monotonic clock reads `now`.
    pub(crate) fn at(&self, now: i64) -> i64 {
        let now = now + self.skipped;
        self.steady(now)
            .saturating_add(if self.is_strobed(now) { self.strobe } else { 0 })
            .max(0)
    }

    /// Returns by how much the clock is ahead because of its faults.
    pub(crate) fn error(&self, now: i64) -> i64 {
        self.at(now) - now - self.skipped - self.base
    }

    /// Returns the first reading of the monotonic clock, from `now` on, at which this clock has
    /// reached `deadline`.
    pub(crate) fn reaches(&self, deadline: i64, now: i64) -> i64 {
        let now = now + self.skipped;
        let [strobed, steady] = [deadline.saturating_sub(self.strobe), deadline].map(|time| {
            // Only at the beginning of the drift does the clock show no fraction of a nanosecond.
            let left = i128::from(time) - i128::from(self.steady(self.drift_since));
            let wait = (left.max(0) * ONE)
                .unsigned_abs()
                .div_ceil((ONE + i128::from(self.drift)).unsigned_abs());
            self.drift_since
                .saturating_add(wait.try_into().unwrap_or(i64::MAX))
                .max(now)
        });
        if self.strobe == 0 || self.is_strobed(strobed) {
            return strobed - self.skipped;
        }
        steady
            .min(strobed.saturating_add(self.period - (strobed - self.strobe_since) % self.period))
            - self.skipped
    }

    /// The time without the strobe, when the node's monotonic clock reads `now`.
    fn steady(&self, now: i64) -> i64 {
        now.saturating_add(self.base)
            .saturating_add(self.offset)
            .saturating_add(self.drifted(now))
    }

    fn drifted(&self, now: i64) -> i64 {
        let gain = i128::from((now - self.drift_since).max(0)) * i128::from(self.drift);
        gain.div_euclid(ONE).try_into().unwrap_or(i64::MAX)
    }

    fn is_strobed(&self, now: i64) -> bool {
        self.strobe != 0 && (now - self.strobe_since).max(0) / self.period % 2 == 0
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use peer_report::facts::clock_fault::ClockFault::{Advance, Drift, SetBack, Skip, Strobe};

    use super::*;

    const NS: fn(u64) -> Duration = Duration::from_nanos;

    /// A clock that showed 1,000 at first, and got one fault every 100 ns from 100 ns on.
    fn after(faults: &[ClockFault]) -> Formula {
        let injected = (1..).zip(faults).map(|(number, fault)| Injected {
            fault: *fault,
            at: NS(100 * number),
        });
        injected.fold(Formula::true_clock(1000), Formula::with)
    }

    /// The clocks after each pair of some faults.
    pub(crate) fn samples() -> impl Iterator<Item = Formula> {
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
        assert_eq!(after(&[Advance(NS(50)), SetBack(NS(20))]).at(300), 1330);
        assert!(after(&[Advance(NS(50)), SetBack(NS(50))]).is_true());
        assert_eq!(
            [200, 300].map(|now| after(&[Drift(2.0), Drift(0.5)]).at(now)),
            [1300, 1350]
        );
        assert_eq!(after(&[Drift(2.0), Skip(NS(50))]).at(200), 1400);
        let strobe = after(&[Strobe {
            by: NS(500),
            period: NS(10),
        }]);
        assert_eq!(
            [100, 109, 110, 120].map(|now| strobe.at(now)),
            [1600, 1609, 1110, 1620]
        );
    }

    #[test]
    fn a_deadline_is_due_when_the_clock_first_shows_it() {
        for formula in samples() {
            for deadline in (0..2000).step_by(13) {
                let first = (210..).find(|now| formula.at(*now) >= deadline).unwrap();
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
