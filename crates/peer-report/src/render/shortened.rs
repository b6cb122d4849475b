//! Shortens the parts of a report that could fill a screen.
//!
//! The terminal may leave out only what a bundle has, so an attempt is shortened only if its bundle
//! was written. All other formats use the full text.
//!
//! | part | in the brief report | in the full report |
//! |---|---|---|
//! | the failure | the first 24 and the last 8 lines of its message | up to 64 KiB |
//! | source code | the line of the cause, or else that of the failure; of a wrapped call, up to 4 more lines on each side | none; the page of the bundle has it |
//! | backtraces | four frames of the user's code | all frames |
//! | nodes | one line each for up to nine nodes, or one for all if they only run; a node that has not started, as in the full report | also their names, process ids and options, and the command line of a node that is down |
//! | output | the `digest` | all lines, also those after the failure |
//! | lasting faults | the last 5 | the last 30 |

use peer_base::text::truncate;

use crate::foreign::backtraces;

/// How many of its first lines a long message keeps.
const KEPT_FIRST_LINES: usize = 24;
/// How many of its last lines a long message keeps.
const KEPT_LAST_LINES: usize = 8;
/// The maximum length of a line of output or of source code.
const MAX_LINE_BYTES: usize = 200;

/// How much of an attempt a report shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReportLength {
    /// The report leaves out what the bundle has, so that it fits on one screen.
    Brief,
    Full,
}

/// Cuts the backtraces in a message to the user's frames, removes its empty lines, and leaves out
/// the middle of a long message.
pub(super) fn shorten_message(message: &str) -> String {
    let message = backtraces::shorten(message);
    let lines: Vec<&str> = message
        .lines()
        .filter(|line| !line.trim().is_empty())
        .collect();

    let omitted_count = lines
        .len()
        .saturating_sub(KEPT_FIRST_LINES + KEPT_LAST_LINES);
    if omitted_count <= 1 {
        // The note about omitted lines would itself take a line.
        return lines.join("\n");
    }

    let beginning = lines[..KEPT_FIRST_LINES].join("\n");
    let end = lines[KEPT_FIRST_LINES + omitted_count..].join("\n");
    format!("{beginning}\n[{omitted_count} more lines are in the bundle]\n{end}")
}

pub(super) fn shorten_line(line: &str) -> String {
    let beginning = truncate::prefix(line, MAX_LINE_BYTES);
    if beginning.len() < line.len() {
        format!("{beginning} ..")
    } else {
        line.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_both_ends() {
        let message: String = (1..=100).map(|number| format!("{number}\n")).collect();
        let text = shorten_message(&message);
        assert!(
            text.contains("\n24\n[68 more lines are in the bundle]\n93\n") && text.ends_with("100"),
            "{text}"
        );
    }
}
