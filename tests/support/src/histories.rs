//! Requests for the clients of a history, and the explanation of its verdict.

use peer::history::{Checker, History, Verdict};

/// A request that succeeds at once.
pub async fn reply<T>(value: T) -> Result<T, String> {
    Ok(value)
}

/// The lines that explain why a history is invalid, without times and padding. Panics if the
/// history has another verdict.
#[track_caller]
pub fn explanation<C: Checker>(history: &History<C>) -> Vec<String> {
    match history.verdict() {
        Verdict::Invalid(why) => why.lines().map(without_times_and_padding).collect(),
        verdict => panic!("the history is not invalid: {verdict:?}"),
    }
}

fn without_times_and_padding(line: &str) -> String {
    let end_of_times = line.find("  client").unwrap_or(0);
    with_single_spaces(&line[end_of_times..])
}

/// Replaces each run of spaces and line breaks with one space.
pub fn with_single_spaces(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
