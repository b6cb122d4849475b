//! Makes the texts with which a report quotes a log.

use std::collections::HashSet;

use peer_base::text::truncate;

use super::log_groups;
use super::log_lines::{LogLevel, ParsedLine, parse_structured};

/// A message with more bytes keeps only its beginning and its end.
const MAX_MESSAGE_BYTES: usize = 200;
/// How many messages of a log file are quoted.
const MAX_MESSAGES_PER_FILE: usize = 3;

/// Returns the message of a line, followed by its fields if it is structured.
pub(crate) fn message_with_fields(line: &str) -> String {
    match parse_structured(line) {
        Some((_level, text)) => shorten(text),
        None => shorten(ParsedLine::parse(line).message),
    }
}

/// Returns the last distinct warnings and errors in the text of a log, oldest first.
pub fn last_messages(log: &str) -> Vec<String> {
    let lines: Vec<&str> = log.lines().collect();
    let classes = log_groups::classify(lines.iter().copied());

    let mut quoted_groups = HashSet::new();
    let mut messages = Vec::new();
    for (line, class) in lines.iter().zip(classes).rev() {
        if messages.len() == MAX_MESSAGES_PER_FILE {
            break;
        }

        let is_message = class.level > LogLevel::Info && !class.is_heading;
        if is_message && !quoted_groups.contains(&class.group) {
            quoted_groups.insert(class.group);
            messages.push(message_with_fields(line));
        }
    }
    messages.reverse();
    messages
}

/// Omits the middle of a long message. The end is kept, because the reason often comes last, behind
/// a list of fields.
pub(crate) fn shorten(message: String) -> String {
    if message.len() <= MAX_MESSAGE_BYTES {
        return message;
    }

    let kept_bytes = MAX_MESSAGE_BYTES / 2;
    let beginning = truncate::prefix(&message, kept_bytes);
    // `prefix` finds a position that splits neither a character nor a secret.
    let end_offset = truncate::prefix(&message, message.len() - kept_bytes).len();
    format!("{beginning} .. {}", &message[end_offset..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_distinct_warnings_and_errors_of_a_log_are_found() {
        let log = "ERROR old\nERROR no file\nWARN denied 1\nWARN slow\nWARN denied 2\nINFO up\n";
        assert_eq!(last_messages(log), ["no file", "slow", "denied 2"]);
        assert!(last_messages("INFO served\n").is_empty());
    }
}
