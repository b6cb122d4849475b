//! Splits a log line into its level and its message, whether it is text, logfmt or JSON.

use super::header::{self, HeaderLevel};
use super::levels::{LEVEL_FIELDS, WrittenLevel, parse_level_field};
use super::times::without_time;
use crate::foreign::fields::{Token, Tokens, find_field};

/// The names of the field that holds the message. An earlier name is preferred.
const MESSAGE_FIELDS: [&str; 7] = [
    "message", "msg", "@message", "Message", "@m", "@mt", "event",
];
const ERROR_FIELDS: [&str; 2] = ["error", "err"];

/// The fields that a report leaves out, because they say when or where a line was written.
const HEADER_FIELDS: [&str; 11] = [
    "time",
    "timestamp",
    "@timestamp",
    "ts",
    "asctime",
    "$date",
    "target",
    "caller",
    "hostname",
    "pid",
    "v",
];

/// The parsed parts of a log line, from which colour codes were already removed.
#[derive(Debug)]
pub(super) struct LogEntry<'a> {
    /// `None` if the line states no level, so that its wording decides.
    pub(super) level: Option<WrittenLevel>,
    pub(super) message: &'a str,
    /// The value of the error field in a structured log line.
    pub(super) error: Option<&'a str>,
}

impl<'a> LogEntry<'a> {
    pub(super) fn parse(line: &'a str) -> Self {
        // A continuation, and JSON without a level, get the lowest level. So they are not judged by
        // their wording.
        if is_continuation(line) {
            return Self::from_text(Some(WrittenLevel::Info), line);
        }

        if is_json(line) {
            let level = Tokens::new(line).find_map(|token| parse_level_field(&token));
            return match level {
                Some(level) => Self::from_fields(line, level),
                None => Self::from_text(Some(WrittenLevel::Info), line),
            };
        }

        match header::find_level(line) {
            Some(HeaderLevel::Field(level)) => Self::from_fields(line, level),
            Some(HeaderLevel::Text { level, message }) => Self::from_text(Some(level), message),
            None => Self::from_text(None, without_time(line)),
        }
    }

    fn from_text(level: Option<WrittenLevel>, message: &'a str) -> Self {
        Self {
            level,
            message,
            error: None,
        }
    }

    fn from_fields(line: &'a str, level: WrittenLevel) -> Self {
        Self {
            level: Some(level),
            message: find_any_field(line, &MESSAGE_FIELDS).unwrap_or(line),
            error: find_any_field(line, &ERROR_FIELDS),
        }
    }
}

/// Returns the value of the first of `names` that is a field of `line` and is not empty.
fn find_any_field<'a>(line: &'a str, names: &[&str]) -> Option<&'a str> {
    names
        .iter()
        .filter_map(|name| find_field(line, name))
        .find(|value| !value.is_empty())
}

/// Whether a line continues the previous one, as the source lines in a traceback do.
///
/// Such a line is indented. But `tracing` pads its level names with leading spaces, so an indented
/// line that begins with a capital or a digit is not a continuation.
pub(super) fn is_continuation(line: &str) -> bool {
    line.starts_with([' ', '\t'])
        && !line
            .trim_start()
            .starts_with(|c: char| c.is_ascii_uppercase() || c.is_ascii_digit())
}

/// Returns the level of a line of JSON or logfmt in capitals, and a text with its message, its
/// error and its other fields. Returns `None` if the line lacks a level or a message.
///
/// ```text
/// time=13:20 level=warn job=7 msg=failed error="no tea"      WARN, failed: no tea job=7
/// ```
pub(super) fn flatten_structured(line: &str) -> Option<(String, String)> {
    let begins_with_field = Tokens::new(line).next()?.name.is_some();
    if !begins_with_field {
        return None;
    }

    let mut tokens: Vec<Token<'_>> = Tokens::new(line)
        .filter(|token| !token.text.is_empty())
        .collect();
    let level = take_field(&mut tokens, &LEVEL_FIELDS)?;
    let mut text = take_field(&mut tokens, &MESSAGE_FIELDS)?.to_owned();
    if let Some(error) = take_field(&mut tokens, &ERROR_FIELDS) {
        text.extend([": ", error]);
    }

    for token in tokens {
        match token.name {
            Some(name) if HEADER_FIELDS.contains(&name) => {}
            Some(name) => text.extend([" ", name, "=", token.text]),
            None => text.extend([" ", token.text]),
        }
    }

    let unescaped_text = text.replace("\\\"", "\"");
    Some((level.to_uppercase(), unescaped_text))
}

/// Removes the first of `names` that is a field in `tokens`, and returns its value.
fn take_field<'a>(tokens: &mut Vec<Token<'a>>, names: &[&str]) -> Option<&'a str> {
    let index = names
        .iter()
        .find_map(|name| tokens.iter().position(|token| token.name == Some(name)))?;
    Some(tokens.remove(index).text)
}

fn is_json(line: &str) -> bool {
    line.starts_with("{\"") || line.starts_with("{ \"")
}
