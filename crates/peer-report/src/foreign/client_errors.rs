//! Classifies the error message of a failed test, for example as a time-out or a lost connection.
//! Each client library uses its own wording for these errors.

use peer_base::text::truncate;

mod causes;

pub use causes::{is_consequence_of_panic, is_lost_connection, is_poisoned_lock, mentions};

/// The phrases with which clients report a time-out. A socket time-out appears as `EAGAIN`.
const TIMEOUT_PHRASES: [&str; 15] = [
    "timed out",
    "timedout",
    "timeout",
    "time-out",
    " within ",
    " in ",
    " after ",
    "no reply",
    "no answer",
    "no response",
    " in time",
    "elapsed",
    "deadline",
    "wouldblock",
    "temporarily unavailable",
];

/// The words that make ` within ` a time limit, wherever they follow it in the line.
const LIMIT_WORDS: [&str; 5] = ["second", "minute", "time limit", "attempts", "tries"];

/// The units that make a number after ` in ` or ` after ` a duration.
const TIME_UNITS: [&str; 8] = [
    "s", "ms", "sec", "secs", "second", "seconds", "min", "minutes",
];

/// Whether `text` says that something did not happen in time.
pub fn mentions_timeout(text: &str) -> bool {
    let text = truncate::omit_middle(text).to_lowercase();
    text.lines()
        .filter(|line| !is_asserted_value(line))
        .any(has_timeout_phrase)
}

/// Whether `line` is one of the two values that a failed assertion prints, and is not an error.
/// Such a value may have a field such as `timeout`, which says nothing about the failure.
fn is_asserted_value(line: &str) -> bool {
    let text = line.trim_start();
    let is_value = text.starts_with("left: ") || text.starts_with("right: ");
    is_value && !line.contains("err(")
}

fn has_timeout_phrase(line: &str) -> bool {
    let mut matches = TIMEOUT_PHRASES
        .iter()
        .flat_map(|phrase| line.match_indices(phrase));
    matches.any(|(start, phrase)| {
        // Ignore the end of an identifier, as in `election_timeout` and `config.timeout`.
        let ends_identifier = line[..start].ends_with(['_', '.']);
        !ends_identifier && describes_timeout(phrase, &line[start + phrase.len()..])
    })
}

/// Whether a `phrase` from [`TIMEOUT_PHRASES`] really describes a time-out, given the text `rest`
/// that follows it. For example, "after 500ms" does, but "after 2 restarts" does not.
fn describes_timeout(phrase: &str, rest: &str) -> bool {
    match phrase {
        " within " => {
            LIMIT_WORDS.iter().any(|word| rest.contains(word))
                || strip_number(rest).is_some_and(|unit| unit.starts_with(['s', 'm', 'h', 'µ']))
        }
        " in " | " after " => strip_number(rest)
            .and_then(|text| text.split(|c: char| !c.is_alphabetic()).next())
            .is_some_and(|unit| TIME_UNITS.contains(&unit)),
        // The phrase must end with its word, unlike in "in timestamp order".
        " in time" => !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'),
        // Ignore the beginning of an identifier, as in `timeout_ms`.
        _ => !rest.starts_with('_'),
    }
}

/// Removes a number, and the white space after it, from the start of `text`. Returns `None` if
/// `text` does not begin with a number.
fn strip_number(text: &str) -> Option<&str> {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let has_number = rest.len() < text.len();
    has_number.then_some(rest.trim_start())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_outs_of_clients_are_recognised() {
        for text in [
            "a reply: Elapsed(())",
            "timeout: global",
            "code: DeadlineExceeded",
            "failed\n  left: Err(TimedOut)",
        ] {
            assert!(mentions_timeout(text), "{text}");
        }
        for text in [
            "no leader within 1.5 s",
            "no leader within 200ms",
            "no leader within a second",
            "it did not answer in time.",
            "only 40 of 130 updates arrived in 3 s",
            "gave up after 500ms",
            "no reply from the leader",
        ] {
            assert!(mentions_timeout(text), "{text}");
        }
        for text in [
            "rows are not in timestamp order",
            "not within range",
            "a gap in 3 segments",
            "lost after 2 restarts",
            "not within 5 % of the mean",
        ] {
            assert!(!mentions_timeout(text), "{text}");
        }
        for text in [
            "election_timeout > 5",
            "config.timeout == 5",
            "failed\n  left: Config { timeout: 5 }",
        ] {
            assert!(!mentions_timeout(text), "{text}");
        }
    }
}
