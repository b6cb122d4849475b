//! Recognises a panic in a line that a program's own panic hook has logged.

use crate::foreign::fields::{field, quoted};

/// The end of the first line that `color-eyre` and `color-backtrace` print for a panic.
pub const COLOR_EYRE: &str = "panicked (crashed).";

/// Extracts the source location of a panic from `line`, which must have no colour codes. Also
/// returns the message, unless that is in the next line.
pub fn logged(line: &str) -> Option<(String, Option<&str>)> {
    if let Some(file) = field(line, "panic.file") {
        let message = field(line, "message").or_else(|| line.split(" panic.file").next());
        return Some((format!("{file}:{}", field(line, "panic.line")?), message));
    }
    if let Some(at) = field(line, "panic.location") {
        return Some((
            location(at)?.1.to_owned(),
            field(line, "panic.payload").or(Some("")),
        ));
    }
    let (before, at, after) = location(line.split_once("panicked at ")?.1)?;
    let message = match after.strip_prefix(":\\n") {
        // The newline is escaped, so the message is inside a JSON string or a field's `Debug` text.
        Some(rest) => Some(quoted(rest)),
        None if !before.is_empty() => Some(before.strip_prefix('\'')?.rsplit_once('\'')?.0),
        None => (after != ":").then(|| after.trim_start_matches([':', ' '])),
    };
    Some((at.to_owned(), message))
}

/// Splits a text around its first `file.rs:line` or `file.rs:line:column`.
fn location(text: &str) -> Option<(&str, &str, &str)> {
    let (before, after) = text
        .split_once(".rs:")
        .filter(|(_, after)| after.starts_with(|c: char| c.is_ascii_digit()))?;
    let numbers = after
        .split(|c: char| !c.is_ascii_digit() && c != ':')
        .next()?
        .trim_end_matches(':');
    let (start, end) = (
        before.rfind(' ').map_or(0, |space| space + 1),
        text.len() - after.len() + numbers.len(),
    );
    Some((&text[..start], &text[start..end], &text[end..]))
}
