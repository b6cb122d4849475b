//! The faults of a node's clock.

use std::fmt;
use std::time::Duration;

/// The limit of a jump. A clock counts nanoseconds in 64 bits, which last until the year 2262.
const LONGEST: Duration = Duration::from_secs(200 * 365 * 24 * 60 * 60);

/// Its `Display` is its form in a schedule file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ClockFault {
    Advance(Duration),
    SetBack(Duration),
    /// Time passes, also on the monotonic clock. This cannot be undone.
    Skip(Duration),
    /// The clock runs at this multiple of its true rate.
    Drift(f64),
    /// The clock is ahead by `by` during every other `period`.
    Strobe {
        by: Duration,
        period: Duration,
    },
}

impl ClockFault {
    /// Returns an error with the reason if no clock can have this fault.
    pub fn check(self) -> Result<(), String> {
        Err(match self {
            Self::Drift(rate) if !(0.001..=1000.0).contains(&rate) => {
                "the rate must be between 0.001 and 1000; a clock that is 5 % fast has the rate \
                 1.05"
            }
            Self::Advance(by) | Self::SetBack(by) | Self::Skip(by) | Self::Strobe { by, .. }
                if by >= LONGEST =>
            {
                "a clock cannot jump by 200 years or more"
            }
            Self::Strobe { period, .. } if period.is_zero() || period >= LONGEST => {
                "the period must be above zero and below 200 years"
            }
            _ => return Ok(()),
        }
        .to_owned())
    }
}

impl fmt::Display for ClockFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Advance(by) => write!(f, "advance_clock {}", in_one_unit(by)),
            Self::SetBack(by) => write!(f, "set_back_clock {}", in_one_unit(by)),
            Self::Skip(by) => write!(f, "skip_clock {}", in_one_unit(by)),
            Self::Drift(rate) => write!(f, "drift_clock {rate}"),
            Self::Strobe { by, period } => write!(
                f,
                "strobe_clock {} every {}",
                in_one_unit(by),
                in_one_unit(period)
            ),
        }
    }
}

/// Shows a duration exactly, in days, hours or minutes if it is a whole number of them.
pub fn in_one_unit(time: Duration) -> String {
    let is_whole = |unit| {
        time.subsec_nanos() == 0 && time.as_secs() >= unit && time.as_secs().is_multiple_of(unit)
    };
    let unit = [(24 * 60 * 60, "d"), (60 * 60, "h"), (60, "min")]
        .into_iter()
        .find(|(unit, _)| is_whole(*unit));
    unit.map_or_else(
        || format!("{time:?}"),
        |(unit, name)| format!("{}{name}", time.as_secs() / unit),
    )
}

/// Shows a duration with at most one decimal, in the largest unit that it fills.
pub fn approximately(time: Duration) -> String {
    const UNITS: [(f64, &str); 4] = [(86_400.0, "d"), (3600.0, "h"), (60.0, "min"), (1.0, "s")];

    // A timer of a second may be a little shorter, and is still shown in seconds.
    let seconds = time.as_secs_f64();
    let (unit, name) = UNITS
        .into_iter()
        .find(|(unit, _)| seconds >= 0.995 * unit)
        .unwrap_or((0.001, "ms"));
    let tenths = (10.0 * seconds / unit).round();
    format!("{}{name}", tenths / 10.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approximate_duration_has_one_unit_and_one_decimal() {
        let millis = [0, 640, 998, 21_600, 400_000, 4_000_000, 172_800_000];
        assert_eq!(
            millis.map(|millis| approximately(Duration::from_millis(millis))),
            ["0ms", "640ms", "1s", "21.6s", "6.7min", "1.1h", "2d"]
        );
    }
}
