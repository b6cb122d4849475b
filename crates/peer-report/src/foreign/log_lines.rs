//! Recognises the lines in which a server reports an error or a warning.
//!
//! If a line has a log level, the level decides. Only a line without a clear level is judged by its
//! wording. The level is a field of JSON or logfmt, or else the first level word in the line's
//! header that punctuation or capitals set apart. The module `header` has the details.
//!
//! | line | counts as |
//! |---|---|
//! | its level is `ERROR`, `FATAL`, `PANIC`, `CRITICAL`, `SEVERE` or the like | an error |
//! | its level is `WARN` | a warning |
//! | it has a lower level | neither |
//! | it has no level | an error if it is worded as one |
//! | Redis marks it with `#` | an error if it is worded as one, and otherwise a warning |
//! | it has PostgreSQL's `LOG` | a warning if it is worded as an error |
//!
//! These lines are worded as errors: `accept failed: ..`, `failed to ..`, `.. (os error 24)`,
//! `..: Connection refused`, an exception of Python, Java, Node, Ruby or Elixir, and a panic of Go.
//!
//! The table has two exceptions. The checks that Redis marks with `#` at each start count as
//! neither. A warning or a `LOG` counts as an error if it says that descriptors, memory or disk
//! space ran out, or that a signal has ended a process.

mod formats;
mod header;
mod levels;
#[cfg(test)]
mod tests;
mod times;
mod wording;

use std::borrow::Cow;

use peer_base::text::{secrets, truncate};
use serde::{Deserialize, Serialize};

use self::formats::LogEntry;
use self::levels::WrittenLevel;
pub use self::times::without_time;
use crate::foreign::logged_panic;

/// The maximum number of bytes that are examined in each line.
pub(super) const MAX_EXAMINED_BYTES: usize = 4 << 10;

/// How serious a line is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LogLevel {
    /// Any line that is neither a warning nor an error.
    Info,
    Warning,
    Error,
}

/// What a line of output says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedLine {
    pub level: LogLevel,
    /// The line without its colours, its time and its level, and without the threads, process ids
    /// and clients that its header names. The name of a logger stays if it follows the level.
    pub message: String,
    /// Whether the line only announces a Rust panic or a Python traceback, whose message a report
    /// takes from elsewhere.
    pub is_heading: bool,
}

impl ParsedLine {
    pub fn parse(line: &str) -> Self {
        let line = sanitize(line);
        let entry = LogEntry::parse(&line);
        let level = classify(&entry);

        let message = match (entry.message.trim(), entry.error) {
            ("", None) => line.trim().to_owned(),
            (message, None) | ("", Some(message)) => message.to_owned(),
            (message, Some(error)) => format!("{message}: {error}"),
        };

        let is_heading = level > LogLevel::Info
            && (message.starts_with(wording::TRACEBACK) || logged_panic::parse(&line).is_some());
        Self {
            level,
            message,
            is_heading,
        }
    }
}

/// Returns the level of a line of JSON or logfmt, and its message followed by its other fields.
pub fn parse_structured(line: &str) -> Option<(String, String)> {
    let (level, mut text) = formats::flatten_structured(&sanitize(line))?;
    if line.len() > MAX_EXAMINED_BYTES {
        text.push_str(" ..");
    }
    Some((level, text))
}

/// Whether a line has a level, and so does not continue the line before it.
pub fn begins_record(line: &str) -> bool {
    let line = sanitize(line);
    !formats::is_continuation(&line) && LogEntry::parse(&line).level.is_some()
}

/// A key for grouping similar messages. It omits all words that contain a digit, such as times,
/// addresses, ports and ids, and the names of months and weekdays, so that it is the same on any
/// day.
pub fn message_pattern(message: &str) -> String {
    let words: Vec<&str> = message
        .split(|c: char| !c.is_alphanumeric() && c != '-')
        .filter(|word| !word.is_empty())
        .filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
        .filter(|word| !times::is_calendar_word(word))
        .collect();
    words.join(" ")
}

/// Decides how serious a line is, by the rules in the documentation of this module.
fn classify(entry: &LogEntry<'_>) -> LogLevel {
    let message = entry.message;
    let Some(written_level) = entry.level else {
        return if wording::is_error(message) {
            LogLevel::Error
        } else {
            LogLevel::Info
        };
    };

    match written_level {
        WrittenLevel::Error => LogLevel::Error,
        WrittenLevel::ErrorOrWarning => {
            if wording::is_redis_greeting(message) {
                LogLevel::Info
            } else if wording::is_error(message) || is_grave(entry) {
                LogLevel::Error
            } else {
                LogLevel::Warning
            }
        }
        WrittenLevel::Warning | WrittenLevel::WarningOrInfo if is_grave(entry) => LogLevel::Error,
        WrittenLevel::Warning => LogLevel::Warning,
        WrittenLevel::WarningOrInfo if wording::is_error(message) => LogLevel::Warning,
        WrittenLevel::WarningOrInfo | WrittenLevel::Info => LogLevel::Info,
    }
}

/// Whether the message or the error field is about an exhausted resource or a dead process.
fn is_grave(entry: &LogEntry<'_>) -> bool {
    wording::is_grave(entry.message) || entry.error.is_some_and(wording::is_grave)
}

/// Truncates a line and removes its colours. Also masks its secrets, because they could no longer
/// be recognised once the parsers have split them.
fn sanitize(line: &str) -> Cow<'_, str> {
    let line = truncate::prefix(line, MAX_EXAMINED_BYTES);
    if line.contains('\x1b') {
        let line = anstream::adapter::strip_str(line).to_string();
        secrets::mask(&line).into_owned().into()
    } else {
        secrets::mask(line)
    }
}
