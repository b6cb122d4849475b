//! The warnings in the output of a test run.

use crate::Ran;

/// Returns each warning without the prefix of its line.
pub fn warnings(output: &str) -> Vec<&str> {
    output
        .lines()
        .filter_map(|line| line.split_once("[peer] "))
        .map(|(_, note)| note)
        .filter(|note| note.starts_with('`') || note.starts_with("warning"))
        .collect()
}

/// Asserts that a run has passed without a warning.
#[track_caller]
pub fn assert_silent(ran: Ran) {
    let text = ran.passed().text();
    assert!(warnings(&text).is_empty(), "{text}");
}
