//! Performs the system calls that read a clock. Most programs read it through the vDSO instead.

use std::io;

use crate::formula::{ClockFormula, Nanos};
use crate::os::caller::Caller;
use crate::os::time::{self, Fraction};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ClockRead {
    /// `clock_gettime` with a monotonic clock.
    Monotonic,
    /// `clock_gettime` with a wall clock.
    Wall,
    Gettimeofday,
    Time,
}

impl ClockRead {
    /// Writes the node's time to the caller's memory, and returns the result of the call.
    pub(crate) fn perform(self, caller: &Caller, formula: &ClockFormula) -> io::Result<i64> {
        let [first, second, ..] = caller.call.args;
        match self {
            Self::Monotonic => {
                let now = time::read(first as i32) + formula.skipped;
                caller.write(second, &time::timespec(now))?;
                Ok(0)
            }
            Self::Wall => {
                let now = wall_time(first as i32, formula);
                caller.write(second, &time::timespec(now))?;
                Ok(0)
            }
            Self::Gettimeofday => {
                let now = wall_time(libc::CLOCK_REALTIME, formula);
                caller.write_unless_null(first, &Fraction::Micros.split(now))?;
                // The second argument receives the obsolete time zone.
                caller.write_unless_null(second, &[0])?;
                Ok(0)
            }
            Self::Time => {
                let [seconds, _] = time::timespec(wall_time(libc::CLOCK_REALTIME_COARSE, formula));
                caller.write_unless_null(first, &[seconds])?;
                Ok(seconds)
            }
        }
    }
}

/// Returns what one of the wall clocks shows in the node.
fn wall_time(clock: libc::clockid_t, formula: &ClockFormula) -> Nanos {
    let monotonic_clock = if clock == libc::CLOCK_REALTIME_COARSE {
        libc::CLOCK_MONOTONIC_COARSE
    } else {
        libc::CLOCK_MONOTONIC
    };
    formula
        .wall_time(time::read(monotonic_clock))
        .saturating_add(time::lead_of(clock))
}
