//! Records and reads histories.

use peer::history::{Checker, History, Verdict};

pub async fn reply<T>(value: T) -> Result<T, String> {
    Ok(value)
}

/// The explanation without times and padding.
#[track_caller]
pub fn explanation<C: Checker>(history: &History<C>) -> Vec<String> {
    let Verdict::Invalid(why) = history.verdict() else {
        panic!("{:?}", history.verdict())
    };
    let lines = why
        .lines()
        .map(|line| &line[line.find("  client").unwrap_or(0)..]);
    lines
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
        .collect()
}
