//! Recognises a panic in a line that a program's own panic hook has logged.
//!
//! Each of these lines has the location `kv.rs:3` and the message `no quorum`:
//!
//! ```text
//! message="no quorum" panic.file=kv.rs panic.line=3
//! panic.location=kv.rs:3 panic.payload="no quorum"
//! {"msg":"panicked at kv.rs:3:\nno quorum"}
//! ERROR panicked at 'no quorum', kv.rs:3
//! ERROR panicked at kv.rs:3: no quorum
//! ```

use crate::foreign::fields::{find_field, until_closing_quote};

/// The end of the first line that `color-eyre` and `color-backtrace` print for a panic.
pub const COLOR_EYRE_HEADING_END: &str = "panicked (crashed).";

/// What one line says about a panic.
pub struct PanicLine<'a> {
    /// `file:line` or `file:line:column`.
    pub location: String,
    /// `None` if the message is in the next line.
    pub message: Option<&'a str>,
}

/// Parses a line that announces a panic. The line must have no colour codes.
pub fn parse(line: &str) -> Option<PanicLine<'_>> {
    if let Some(file) = find_field(line, "panic.file") {
        let line_number = find_field(line, "panic.line")?;
        // Without a field of its own, the message is the text before the fields.
        let message = find_field(line, "message").or_else(|| line.split(" panic.file").next());
        return Some(PanicLine {
            location: format!("{file}:{line_number}"),
            message,
        });
    }

    if let Some(value) = find_field(line, "panic.location") {
        let location = split_at_location(value)?.location;
        let message = find_field(line, "panic.payload").unwrap_or("");
        return Some(PanicLine {
            location: location.to_owned(),
            message: Some(message),
        });
    }

    let (_, announcement) = line.split_once("panicked at ")?;
    let parts = split_at_location(announcement)?;
    let message = if let Some(rest) = parts.after.strip_prefix(":\\n") {
        // The newline is escaped, so the message is inside a JSON string or a field's `Debug` text.
        Some(until_closing_quote(rest))
    } else if !parts.before.is_empty() {
        // The message precedes the location, in single quotes.
        let (message, _) = parts.before.strip_prefix('\'')?.rsplit_once('\'')?;
        Some(message)
    } else if parts.after == ":" {
        // The message is in the next line.
        None
    } else {
        Some(parts.after.trim_start_matches([':', ' ']))
    };
    Some(PanicLine {
        location: parts.location.to_owned(),
        message,
    })
}

/// A text that is split around a source location.
struct SplitText<'a> {
    before: &'a str,
    location: &'a str,
    after: &'a str,
}

/// Splits a text around its first `file.rs:line` or `file.rs:line:column`.
fn split_at_location(text: &str) -> Option<SplitText<'_>> {
    let (before_extension, after_extension) = text.split_once(".rs:")?;
    if !after_extension.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let line_and_column = after_extension
        .split(|c: char| !c.is_ascii_digit() && c != ':')
        .next()?
        .trim_end_matches(':');

    let start = before_extension.rfind(' ').map_or(0, |space| space + 1);
    let end = text.len() - after_extension.len() + line_and_column.len();
    Some(SplitText {
        before: &text[..start],
        location: &text[start..end],
        after: &text[end..],
    })
}
