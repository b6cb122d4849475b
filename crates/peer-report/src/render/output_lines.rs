//! Formats the lines of the timeline, which merges the output of all nodes.
//!
//! ```text
//!    0.120s leader   | elected
//!    0.250s follower | ERROR no disk
//!    0.300s ---- the failure ----
//! ```

use std::borrow::Cow;
use std::time::Duration;

use super::palette::Palette;
use super::short_names::ShortNames;
use crate::facts::line::{Line, LineKind};
use crate::foreign::log_lines::{LogLevel, ParsedLine};
use crate::phrases::format_seconds;

/// The character with which a terminal's color codes begin.
const ESCAPE: char = '\u{1b}';

/// A line that points out a moment in the timeline.
#[derive(Clone, Copy)]
pub(super) struct TimelineMark {
    pub(super) at: Duration,
    pub(super) text: &'static str,
}

/// Formats the lines, with the `mark` before the first line that is later than it.
pub(super) fn format_lines(
    lines: &[&Line],
    mark: Option<TimelineMark>,
    short_names: &ShortNames<'_>,
    palette: Palette,
) -> String {
    let mut rows: Vec<String> = lines
        .iter()
        .map(|line| format_line(line, short_names, palette))
        .collect();

    if let Some(mark) = mark {
        let earlier_count = lines.iter().take_while(|line| line.at <= mark.at).count();
        let row = format_row(mark.at, &palette.failure(mark.text), palette);
        rows.insert(earlier_count, row);
    }
    rows.concat()
}

fn format_line(line: &Line, short_names: &ShortNames<'_>, palette: Palette) -> String {
    let text = paint_by_level(line, palette);
    if !line.has_node() {
        return format_row(line.at, &text, palette);
    }
    let column = short_names.column(&line.node, palette);
    format_row(line.at, &format!("{column}| {text}"), palette)
}

/// Formats a text with the column of times before it, and a newline after it.
fn format_row(at: Duration, text: &str, palette: Palette) -> String {
    let time = palette.dim(format_args!("{:>9}", format_seconds(at)));
    format!("{time} {text}\n")
}

/// Colors errors and warnings, unless a line already has its own colors.
fn paint_by_level(line: &Line, palette: Palette) -> Cow<'_, str> {
    if palette == Palette::Plain || line.kind != LineKind::Output || line.text.contains(ESCAPE) {
        return Cow::Borrowed(&line.text);
    }
    match ParsedLine::parse(&line.text).level {
        LogLevel::Error => palette.failure(&line.text).into(),
        LogLevel::Warning => palette.warning(&line.text).into(),
        _ => Cow::Borrowed(&line.text),
    }
}
