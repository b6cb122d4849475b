//! The *shape* of a warning or an error: what stays the same when a program logs it again, in
//! another test or on another day.
//!
//! These two lines have the same shape:
//!
//! ```text
//! 2027-01-03 10:00:00.1 UTC [7] me@first ERROR:  no row 17 in "users"
//! 2027-02-14 11:30:00.2 UTC [91] me@second ERROR:  no row 4 in "users"
//! ```
//!
//! Passing tests record the shapes of their messages, so that the report of a failure can mark the
//! messages that passing tests log, too.

use std::collections::{BTreeSet, HashSet};

use peer_base::text::truncate;
use serde::{Deserialize, Serialize};

use super::log_groups::mask_numbers;
use super::log_lines::{LogLevel, ParsedLine, message_pattern};

/// The constants of the hash function FNV-1a. Unlike the standard library's, its results are the
/// same in every build.
const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// How many of the first bytes of a message make its shape. The runtime truncates the text of a
/// long exception, and that text must have the same shape as the whole line.
const HASHED_BYTES: usize = 200;

/// The maximum number of lines that [`find_in_newest_lines`] examines.
const MAX_LINES: usize = 400;
/// The budget of [`find_in_newest_lines`], in bytes that it may parse. Parsing is slow in the
/// unoptimized build of a test.
const MAX_PARSED_BYTES: usize = 20 << 10;
/// The fixed cost of parsing a line, which is added to its length.
const LINE_COST_BYTES: usize = 60;
/// A warning or an error costs this many times as much as another line, because it is also hashed
/// and recorded.
const MESSAGE_COST_FACTOR: usize = 3;

/// A hash of the level and the words of a message, without the words that contain a digit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MessageShape(pub u64);

impl MessageShape {
    pub(crate) fn new(level: LogLevel, message: &str) -> Self {
        let words = message_pattern(truncate::prefix(message, HASHED_BYTES));
        let mut hash = FNV_OFFSET_BASIS;
        for byte in std::iter::once(level as u8).chain(words.bytes()) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
        }
        Self(hash)
    }

    /// The shape of the line that states an exception.
    pub fn from_exception(line: &str) -> Self {
        Self::new(LogLevel::Error, &ParsedLine::parse(line).message)
    }
}

/// Returns the shapes of the warnings and errors among `lines`, which begin with the newest. Every
/// passing test calls this, so it stops after a fixed amount of work.
pub fn find_in_newest_lines<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeSet<MessageShape> {
    let mut shapes = BTreeSet::new();
    let mut parsed_lines = HashSet::new();
    let mut budget = MAX_PARSED_BYTES;

    for line in lines.take(MAX_LINES) {
        let is_stack_frame = line.starts_with("  ") || line.starts_with('\t');
        if is_stack_frame {
            continue;
        }

        // Most lines differ from a parsed one only in their numbers.
        let mut without_numbers = Vec::new();
        mask_numbers(line, &mut without_numbers);
        let is_new = parsed_lines.insert(without_numbers);
        if !is_new {
            continue;
        }

        let mut cost = line.len() + LINE_COST_BYTES;
        let parsed = ParsedLine::parse(line);
        if parsed.level > LogLevel::Info {
            shapes.insert(MessageShape::new(parsed.level, &parsed.message));
            cost *= MESSAGE_COST_FACTOR;
        }
        let Some(remaining) = budget.checked_sub(cost) else {
            break;
        };
        budget = remaining;
    }
    shapes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shapes(lines: &[&str]) -> BTreeSet<MessageShape> {
        find_in_newest_lines(lines.iter().copied())
    }

    #[test]
    fn times_numbers_and_headers_do_not_matter() {
        let today = "2027-01-03 10:00:00.1 UTC [7] me@first ERROR:  no row 17 in \"users\"";
        let later = "2027-02-14 11:30:00.2 UTC [91] me@second ERROR:  no row 4 in \"users\"";
        assert_eq!(shapes(&[today]).len(), 1);
        assert_eq!(shapes(&[today]), shapes(&[later]));
    }

    #[test]
    fn the_level_and_the_words_matter() {
        let lines = ["WARN no row", "ERROR no row", "ERROR no table", "INFO up"];
        assert_eq!(shapes(&lines).len(), 3);
    }

    #[test]
    fn a_cut_exception_has_the_shape_of_its_line() {
        let line = format!("KeyError: {}", "a long key ".repeat(60));
        let cut = MessageShape::from_exception(&line[..300]);
        assert_eq!(shapes(&[&line]), BTreeSet::from([cut]));
    }

    #[test]
    fn repeated_lines_leave_room_for_older_warnings() {
        let requests: Vec<_> = (0..300).map(|n| format!("INFO served {n}")).collect();
        let lines = requests.iter().map(String::as_str).chain(["WARN no TLS"]);
        assert_eq!(find_in_newest_lines(lines), shapes(&["WARN no TLS"]));
    }

    #[test]
    fn endless_output_is_not_read_to_its_end() {
        assert_eq!(
            find_in_newest_lines(std::iter::repeat("WARN again")).len(),
            1
        );
    }
}
