//! The settings of the tests that repeat.

use std::ops::Range;

/// One seed for each round.
pub(crate) fn seeds(default_rounds: u64) -> Range<u64> {
    let first = number_in_variable("DISK_SEED", 0);
    first..first + number_in_variable("DISK_ROUNDS", default_rounds)
}

pub(crate) fn number_in_variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}
