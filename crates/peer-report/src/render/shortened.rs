//! Shortens the parts of a report that could fill a screen.
//!
//! The terminal may leave out only what a bundle has, so an attempt is shortened only if its bundle
//! was written. All other formats use the full text.
//!
//! | part | in the brief report | in the full report |
//! |---|---|---|
//! | the failure | the first 24 and the last 8 lines of its message, and the values between them | up to 64 KiB |
//! | source code | the line of the cause, or else that of the failure; of a wrapped call, up to 4 more lines on each side | none; the page of the bundle has it |
//! | backtraces | four frames of the user's code | all frames |
//! | nodes | one line each for up to nine nodes, or one for all if they only run; a node that has not started, as in the full report | also their names, process ids and options, and the command line of a node that is down |
//! | a value, such as a struct or a diff | up to 200 lines of 4,000 bytes; of a longer one, both ends and the first changes | all lines |
//! | output | the `digest` | all lines, also those after the failure |
//! | lasting faults | the last 5 | the last 30 |

use peer_base::text::{sanitize, truncate};

use crate::foreign::{backtraces, printed_values};

/// How many of its first lines a long message keeps.
const KEPT_FIRST_LINES: usize = 24;
/// How many of its last lines a long message keeps.
const KEPT_LAST_LINES: usize = 8;
/// How many lines a value may have before its middle is left out.
const MAX_VALUE_LINES: usize = 200;
/// How many lines before and after each change a long diff keeps.
const DIFF_CONTEXT_LINES: usize = 2;
/// The maximum length of a line of output or of source code.
pub(super) const MAX_LINE_BYTES: usize = 200;
/// The maximum length of a line of a value, such as a list that `assert_eq!` has compared.
pub(super) const MAX_VALUE_LINE_BYTES: usize = 4_000;

/// How much of an attempt a report shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReportLength {
    /// The report leaves out what the bundle has, so that it fits on one screen.
    Brief,
    Full,
}

/// What remains of some lines of a long text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remainder {
    /// The line with this index.
    Line(usize),
    /// A note in place of `count` lines, which begin at the index `start`.
    Omission { start: usize, count: usize },
}

impl Remainder {
    /// The index of the first line that this stands for.
    pub(super) fn start(self) -> usize {
        match self {
            Self::Line(start) | Self::Omission { start, .. } => start,
        }
    }

    pub(super) fn text(self, lines: &[&str]) -> String {
        match self {
            Self::Line(index) => lines[index].to_owned(),
            Self::Omission { count, .. } => format!("[{count} more lines are in the bundle]"),
        }
    }
}

/// Cuts the backtraces in a message to the user's frames, removes its empty lines, and leaves out
/// the middle of a long message, except for the values in it.
pub(super) fn shorten_message(message: &str) -> String {
    let message = backtraces::shorten(message);
    let mut lines = Vec::new();
    let mut colorless_lines = Vec::new();
    for line in message.lines() {
        let colorless = sanitize::text(line);
        if !colorless.trim().is_empty() {
            lines.push(line);
            colorless_lines.push(colorless);
        }
    }
    let colorless_lines: Vec<&str> = colorless_lines.iter().map(AsRef::as_ref).collect();

    let mut is_kept = keep_both_ends(lines.len());
    let mut kept_value_lines = 0;
    for value in printed_values::find(&colorless_lines) {
        if kept_value_lines >= MAX_VALUE_LINES {
            break;
        }
        let is_kept_of_value = keep_of_value(&colorless_lines[value.clone()]);
        for (index, is_needed) in value.zip(is_kept_of_value) {
            is_kept[index] |= is_needed;
            kept_value_lines += usize::from(is_needed);
        }
    }

    let texts: Vec<String> = remainders(&is_kept)
        .into_iter()
        .map(|remainder| remainder.text(&lines))
        .collect();
    texts.join("\n")
}

/// Returns what a brief report shows of the lines of one value.
pub(super) fn shorten_value(lines: &[&str]) -> Vec<Remainder> {
    remainders(&keep_of_value(lines))
}

/// Says for each line of a value whether it is shown.
fn keep_of_value(lines: &[&str]) -> Vec<bool> {
    if lines.len() <= MAX_VALUE_LINES {
        return vec![true; lines.len()];
    }

    let mut is_kept = keep_both_ends(lines.len());
    let max_changes = MAX_VALUE_LINES / (2 * DIFF_CONTEXT_LINES + 1);
    let changes = (0..lines.len()).filter(|index| printed_values::is_change(lines[*index]));
    for change in changes.take(max_changes) {
        let start = change.saturating_sub(DIFF_CONTEXT_LINES);
        let end = lines.len().min(change + DIFF_CONTEXT_LINES + 1);
        is_kept[start..end].fill(true);
    }
    is_kept
}

fn keep_both_ends(line_count: usize) -> Vec<bool> {
    (0..line_count)
        .map(|index| index < KEPT_FIRST_LINES || index + KEPT_LAST_LINES >= line_count)
        .collect()
}

fn remainders(is_kept: &[bool]) -> Vec<Remainder> {
    let mut remainders = Vec::new();
    let mut start = 0;
    for run in is_kept.chunk_by(PartialEq::eq) {
        let count = run.len();
        // The note about one omitted line would itself take a line.
        if run[0] || count == 1 {
            remainders.extend((start..start + count).map(Remainder::Line));
        } else {
            remainders.push(Remainder::Omission { start, count });
        }
        start += count;
    }
    remainders
}

/// Follows a text of which a part is left out.
pub(super) const CUT_MARK: &str = " ..";

pub(super) fn shorten_line(line: &str, max_bytes: usize) -> String {
    let beginning = truncate::prefix(line, max_bytes);
    if beginning.len() < line.len() {
        format!("{beginning}{CUT_MARK}")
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

    #[test]
    fn a_value_in_a_long_message_is_whole() {
        let log: Vec<u32> = (0..100).collect();
        let message = format!("the logs differ: {log:#?}\nand {log:#?}");
        assert_eq!(shorten_message(&message), message);
    }

    #[test]
    fn a_very_long_diff_keeps_its_changes() {
        let mut message = "\x1b[1mDiff\x1b[0m < left / right > :\n".to_owned();
        for number in 0..1000 {
            let sign = if number == 500 { "\x1b[31m<" } else { " " };
            message.push_str(&format!("{sign}    -{number},\n"));
        }

        let text = shorten_message(&message);
        let change =
            "[475 more lines are in the bundle]\n     -498,\n     -499,\n\x1b[31m<    -500,\n";
        assert!(text.contains(change), "{text}");
        assert_eq!(text.lines().count(), 39, "{text}");
    }
}
