//! The faults of a node's clock.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

const SECONDS_PER_MINUTE: u64 = 60;
const SECONDS_PER_HOUR: u64 = 60 * SECONDS_PER_MINUTE;
const SECONDS_PER_DAY: u64 = 24 * SECONDS_PER_HOUR;

/// The units above a second, each with its symbol. The largest comes first.
const LARGE_UNITS: [(u64, &str); 3] = [
    (SECONDS_PER_DAY, "d"),
    (SECONDS_PER_HOUR, "h"),
    (SECONDS_PER_MINUTE, "min"),
];

/// A jump and a period must be shorter than this. A clock counts nanoseconds in 64 bits, which last
/// until the year 2262.
const DURATION_LIMIT: Duration = Duration::from_secs(200 * 365 * SECONDS_PER_DAY);

const VALID_DRIFT_RATES: RangeInclusive<f64> = 0.001..=1000.0;

/// A fault of a node's clock. `Display` writes it as a schedule file has it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ClockFault {
    /// The wall clock jumps forward.
    Advance(Duration),
    /// The wall clock jumps back.
    SetBack(Duration),
    /// Time passes, also on the monotonic clock. This cannot be undone.
    Skip(Duration),
    /// The clock runs at this multiple of its true rate.
    Drift(f64),
    /// The clock is ahead by `by` during every other `period`.
    Strobe { by: Duration, period: Duration },
}

impl ClockFault {
    /// Returns an error with the reason if no clock can have this fault.
    pub fn check(self) -> Result<(), String> {
        let reason = match self {
            Self::Drift(rate) if !VALID_DRIFT_RATES.contains(&rate) => {
                "the rate must be between 0.001 and 1000; a clock that is 5 % fast has the rate \
                 1.05"
            }
            Self::Advance(by) | Self::SetBack(by) | Self::Skip(by) | Self::Strobe { by, .. }
                if by >= DURATION_LIMIT =>
            {
                "a clock cannot jump by 200 years or more"
            }
            Self::Strobe { period, .. } if period.is_zero() || period >= DURATION_LIMIT => {
                "the period must be above zero and below 200 years"
            }
            _ => return Ok(()),
        };
        Err(reason.to_owned())
    }
}

impl fmt::Display for ClockFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Advance(by) => write!(f, "advance_clock {}", format_exact_duration(by)),
            Self::SetBack(by) => write!(f, "set_back_clock {}", format_exact_duration(by)),
            Self::Skip(by) => write!(f, "skip_clock {}", format_exact_duration(by)),
            Self::Drift(rate) => write!(f, "drift_clock {rate}"),
            Self::Strobe { by, period } => write!(
                f,
                "strobe_clock {} every {}",
                format_exact_duration(by),
                format_exact_duration(period)
            ),
        }
    }
}

/// Formats a duration exactly, in days, hours or minutes if it is a whole number of them.
pub fn format_exact_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    if seconds > 0 && duration.subsec_nanos() == 0 {
        for (unit_seconds, symbol) in LARGE_UNITS {
            if seconds.is_multiple_of(unit_seconds) {
                return format!("{}{symbol}", seconds / unit_seconds);
            }
        }
    }
    format!("{duration:?}")
}

/// Formats a duration with at most one decimal, in the largest unit that it fills.
pub fn format_approximate_duration(duration: Duration) -> String {
    const UNITS: [(f64, &str); 4] = [
        (SECONDS_PER_DAY as f64, "d"),
        (SECONDS_PER_HOUR as f64, "h"),
        (SECONDS_PER_MINUTE as f64, "min"),
        (1.0, "s"),
    ];
    const SMALLEST_UNIT: (f64, &str) = (0.001, "ms");
    /// The fraction of a unit that counts as filling it. A timer of a second may be a little
    /// shorter, and is still shown in seconds.
    const MIN_FRACTION: f64 = 0.995;

    let seconds = duration.as_secs_f64();
    let (unit_seconds, symbol) = UNITS
        .into_iter()
        .find(|(unit_seconds, _)| seconds >= MIN_FRACTION * unit_seconds)
        .unwrap_or(SMALLEST_UNIT);

    let tenths = (10.0 * seconds / unit_seconds).round();
    format!("{}{symbol}", tenths / 10.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approximate_duration_has_one_unit_and_one_decimal() {
        let millis = [0, 640, 998, 21_600, 400_000, 4_000_000, 172_800_000];
        assert_eq!(
            millis.map(|millis| format_approximate_duration(Duration::from_millis(millis))),
            ["0ms", "640ms", "1s", "21.6s", "6.7min", "1.1h", "2d"]
        );
    }
}
