//! Parses the durations and numbers in a schedule file.
//!
//! A function whose name begins with `parse` uses all of its words. One that begins with `take`
//! removes its value from the start of the words, and leaves the others.

use std::time::Duration;

use peer_base::util::setting;

use super::error::LineError;
use crate::nemesis::schedule::MAX_DURATION;

/// The maximum of `repeat`, `client_pace`, `client_retries` and `client_returns`.
const MAX_FACTOR: u32 = 1_000;

/// Parses a whole number such as `3`, `3x` or `3 times`.
pub(super) fn parse_factor(words: &[&str]) -> Result<u32, LineError> {
    let text = words.join(" ");
    let number = ["times", "x", "\u{d7}"]
        .iter()
        .find_map(|unit| text.strip_suffix(unit))
        .unwrap_or(&text);

    match number.trim().parse() {
        Ok(factor @ 1..=MAX_FACTOR) => Ok(factor),
        _ => {
            let rule = format!("a whole number from 1 to {MAX_FACTOR} must follow");
            Err(LineError::bad_value(&rule, &text))
        }
    }
}

/// Parses a duration of at most [`MAX_DURATION`].
pub(super) fn parse_duration(words: &[&str]) -> Result<Duration, LineError> {
    check_duration_limit(parse_unlimited_duration(words)?)
}

/// Takes a duration of at most [`MAX_DURATION`].
pub(super) fn take_duration(words: &mut &[&str]) -> Result<Duration, LineError> {
    check_duration_limit(take_unlimited_duration(words)?)
}

/// Takes a duration of any length. It may have several parts, and a space before each unit, as in
/// `1min 30 s`.
pub(super) fn take_unlimited_duration(words: &mut &[&str]) -> Result<Duration, LineError> {
    let mut length = 0;
    while let Some(part_length) = duration_part_length(&words[length..]) {
        length += part_length;
    }

    // Take at least one word. It may be a plain `0`, and otherwise the error quotes it.
    parse_unlimited_duration(take_words(words, length.max(1)))
}

/// If `words` begin with a number and its unit, returns how many words those are: one for `30s`,
/// and two for `30 s`.
fn duration_part_length(words: &[&str]) -> Option<usize> {
    let ends_with_unit = |word: &str| word.ends_with(char::is_alphabetic);
    let length = match words {
        [first, ..] if ends_with_unit(first) => 1,
        [_, second, ..] if ends_with_unit(second) => 2,
        _ => return None,
    };

    let is_duration = parse_unlimited_duration(&words[..length]).is_ok();
    is_duration.then_some(length)
}

fn parse_unlimited_duration(words: &[&str]) -> Result<Duration, LineError> {
    let text = words.join(" ");
    // Accept both the micro sign and the Greek letter mu.
    let with_plain_units = text.replace(['\u{b5}', '\u{3bc}'], "u");
    setting::parse_time_with_units(&with_plain_units).ok_or_else(|| {
        let rule = "a time is a number with a unit, such as `500ms` or `1.5s`";
        LineError::bad_value(rule, &text)
    })
}

pub(super) fn check_duration_limit(duration: Duration) -> Result<Duration, LineError> {
    if duration <= MAX_DURATION {
        Ok(duration)
    } else {
        Err(LineError::Rule(
            "the duration exceeds the maximum of 7 days",
        ))
    }
}

/// Takes a fraction or a percentage, such as `0.1`, `10%` or `10 %`.
pub(super) fn take_share(words: &mut &[&str]) -> Result<f64, LineError> {
    let length = if words.get(1) == Some(&"%") { 2 } else { 1 };
    let text = take_words(words, length).concat();
    let share = match text.strip_suffix('%') {
        Some(percent) => percent.parse::<f64>().map(|percent| percent / 100.0),
        None => text.parse(),
    };

    match share {
        Ok(share) if (0.0..=1.0).contains(&share) => Ok(share),
        _ => {
            let rule = "a share must be between 0 and 1, such as `0.1` or `10%`";
            Err(LineError::bad_value(rule, &text))
        }
    }
}

/// Takes the rate of a clock, such as `1.05` or `1.05x`.
pub(super) fn take_rate(words: &mut &[&str]) -> Result<f64, LineError> {
    let text = words.split_off_first().copied().unwrap_or_default();
    let number = text.strip_suffix(['x', '\u{d7}']).unwrap_or(text);
    number.parse().map_err(|_| {
        let rule = "a rate is a factor, such as `1.05` for a clock that is 5 % fast";
        LineError::bad_value(rule, text)
    })
}

/// Takes the seed of a step. `next_item` names what follows the seed, for the error message.
pub(super) fn take_seed(words: &mut &[&str], next_item: &str) -> Result<u64, LineError> {
    let text = words.split_off_first().copied().unwrap_or_default();
    text.parse().map_err(|_| {
        let rule =
            format!("a seed must come before {next_item}, and is a whole number such as `7`");
        LineError::bad_value(&rule, text)
    })
}

/// Takes `count` words, or all words if there are fewer.
fn take_words<'a, 'w>(words: &mut &'a [&'w str], count: usize) -> &'a [&'w str] {
    let (taken, rest) = words.split_at(count.min(words.len()));
    *words = rest;
    taken
}
