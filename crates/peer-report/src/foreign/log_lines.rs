//! Recognises the lines in which a server reports an error.
//!
//! If a line has a log level, the level decides whether it is an error. Only a line without a level is judged by its
//! wording.

mod formats;
#[cfg(test)]
mod tests;
mod wording;

use std::borrow::Cow;

use peer_base::util::truncate;

use self::formats::{Level, LogEntry};
use crate::foreign::logged_panic::logged;

/// The maximum number of bytes that are examined in each line.
const READ: usize = 4 << 10;

/// Whether a line of output reports an error.
pub fn is_error(line: &str) -> bool {
    reports_error(&LogEntry::of(&plain(line)))
}

/// Returns the message of a line that reports an error, without its colours, its time and its level. Returns `None` for
/// other lines.
///
/// Also returns `None` for a Rust panic, and for the first line of a Python traceback. The message of a traceback is in
/// its last line.
pub fn error_message(line: &str) -> Option<String> {
    let line = plain(line);
    let entry = Some(LogEntry::of(&line)).filter(reports_error)?;
    let has_own_message = !entry.message.starts_with(wording::TRACEBACK) && logged(&line).is_none();
    has_own_message.then(|| match (entry.message.trim(), entry.error) {
        ("", None) => line.trim().to_owned(),
        (message, None) | ("", Some(message)) => message.to_owned(),
        (message, Some(error)) => format!("{message}: {error}"),
    })
}

/// A key for grouping similar messages. It omits all words that contain a digit, such as times, addresses, ports and
/// ids.
pub fn pattern(message: &str) -> String {
    let words = message.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| !word.is_empty());
    words.filter(|word| !word.contains(|c: char| c.is_ascii_digit())).collect::<Vec<_>>().join(" ")
}

fn reports_error(entry: &LogEntry<'_>) -> bool {
    match entry.level {
        Some(Level::Error) => true,
        Some(Level::Warning) => std::iter::once(entry.message).chain(entry.error).any(wording::is_shortage),
        Some(Level::Info) => false,
        None => wording::is_error(entry.message),
    }
}

fn plain(line: &str) -> Cow<'_, str> {
    let line = truncate::start(line, READ);
    if line.contains('\x1b') { anstream::adapter::strip_str(line).to_string().into() } else { line.into() }
}
