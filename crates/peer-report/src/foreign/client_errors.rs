//! Classifies the error message of a failed test, for example as a time-out or a lost connection.
//! Each client library uses its own wording for these errors.

use peer_base::text::truncate;

mod causes;

pub use causes::{is_consequence, is_lost_connection, is_poisoned_lock, mentions};

/// The phrases with which clients report a time-out. A socket time-out appears as `EAGAIN`.
const TIMEOUTS: [&str; 15] = [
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

pub fn mentions_timeout(text: &str) -> bool {
    let text = truncate::omit_middle(text).to_lowercase();
    // Ignore the values that a failed assertion prints, unless they are errors. Also ignore
    // identifiers such as `election_timeout`.
    let is_value = |line: &&str| {
        ["left: ", "right: "]
            .iter()
            .any(|side| line.trim_start().starts_with(side))
            && !line.contains("err(")
    };
    text.lines().filter(|line| !is_value(line)).any(|line| {
        let mut found = TIMEOUTS.iter().flat_map(|words| line.match_indices(words));
        found.any(|(at, words)| {
            !line[..at].ends_with(['_', '.']) && completes(words, &line[at + words.len()..])
        })
    })
}

/// Whether the phrase `words` from `TIMEOUTS` really describes a time-out, given the text `rest`
/// that follows it. For example, "after 500ms" does, but "after 2 restarts" does not.
fn completes(words: &str, rest: &str) -> bool {
    let unit = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    match words {
        " within "
            if ["second", "minute", "time limit", "attempts", "tries"]
                .iter()
                .any(|it| rest.contains(it)) =>
        {
            true
        }
        " within " => {
            unit.len() < rest.len() && unit.trim_start().starts_with(['s', 'm', 'h', 'µ'])
        }
        " in " | " after " => {
            let unit = unit
                .trim_start()
                .split(|c: char| !c.is_alphabetic())
                .next()
                .filter(|_| unit.len() < rest.len());
            unit.is_some_and(|unit| {
                [
                    "s", "ms", "sec", "secs", "second", "seconds", "min", "minutes",
                ]
                .contains(&unit)
            })
        }
        " in time" => !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'),
        _ => !rest.starts_with('_'),
    }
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
