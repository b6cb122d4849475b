//! Finds the level in the header of a line of text, and the message that follows the header.
//!
//! **The level is the first level word in the header that punctuation or capitals set apart.** The
//! header is what precedes the prose: times, numbers, names and anything in brackets. It ends at a
//! quotation, or at the second ordinary word, because the first one may name a host or a logger.
//!
//! | has a level | has none |
//! |---|---|
//! | `[10:00:00,123: ERROR/MainProcess] ..` | `no ERROR so far` |
//! | `[Sun Jan 03 10:00:00 2027] [core:error] ..` | `10:00:00 error rate is 0` |
//! | `10:00:00,123:kv:ERROR:..` | `10:00:00 uvicorn.error: ..` |
//! | `kv: warning: ..` | `10:00:00 GET /search/level:ERROR 200` |
//!
//! A word in lower case yields to one in capitals that follows it, as in `error - INFO - ..`.
//!
//! A level word is the name of a level, or a class such as `UserWarning`. Some programs write
//! something else in its place:
//!
//! | level | programs | example |
//! |---|---|---|
//! | a field | logfmt | `level=error msg="no quorum"` |
//! | a letter before the time | glog, CockroachDB, Tornado | `E1226 13:20:20.1 7 raft.cc:7] ..` |
//! | a letter after the time | etcd before 3.5, Gitea, Telegraf | `C \| ..`, `[E] ..`, `E! ..` |
//! | a mark after the time | Redis | `7:M 26 Dec 2026 13:31:49.570 # ..` |
//! | a heading | Erlang | `=ERROR REPORT==== 3-Jan-2027::10:00:00 ===` |
//! | a priority | syslog | `<131>Jan  3 10:00:00 kv[7]: ..` |

use std::ops::Range;

use super::levels::{WrittenLevel, parse_level_field};
use super::times::{is_calendar_word, is_number, without_time};
use crate::foreign::fields::{Token, Tokens};

/// The maximum number of words in a header, not counting fields.
const MAX_WORDS: usize = 24;

/// A word in capitals with at most this many letters is an abbreviation, such as `CEST` or `PHP`.
const MAX_ABBREVIATION_LENGTH: usize = 4;

/// The level that a header states.
pub(super) enum HeaderLevel<'a> {
    /// The level is the value of a field. So the line is structured, and its message is a field,
    /// too.
    Field(WrittenLevel),
    /// The line is plain text, and `message` follows its header.
    Text {
        level: WrittenLevel,
        message: &'a str,
    },
}

/// Finds the level of a line that is not JSON.
pub(super) fn find_level(line: &str) -> Option<HeaderLevel<'_>> {
    parse_leading_letter(line)
        .or_else(|| parse_erlang_heading(line))
        .or_else(|| find_first_level(line))
        .or_else(|| parse_syslog_priority(line))
}

/// Reads the tokens of `line` until one of them states the level, or until the header ends.
fn find_first_level(line: &str) -> Option<HeaderLevel<'_>> {
    let mut header = Header::default();
    let mut tokens = Tokens::new(line);
    while let Some(token) = tokens.next() {
        // After an ordinary word, as in `set level=error`, a field is a part of a sentence.
        if let Some(level) = parse_level_field(&token)
            && header.previous != WordKind::Ordinary
        {
            return Some(HeaderLevel::Field(level));
        }

        // A quotation ends the header, unless it is the name of a field or stands in brackets.
        if token.is_quoted {
            if token.name.is_some() || token.is_in_brackets {
                continue;
            }
            return None;
        }

        if is_url(token.first_part()) && !token.is_in_brackets {
            // A URL may contain any punctuation, which must not set a level word apart.
            tokens.skip_to_space();
        } else if let Some(first_word) = header.find_level_word(line, &token) {
            let level_word = header
                .find_level_after_logger(line, &first_word, tokens)
                .unwrap_or(first_word);
            return Some(HeaderLevel::Text {
                level: level_word.level,
                message: level_word.message(),
            });
        } else if let Some(found) = header.parse_level_sign(&token) {
            return Some(found);
        }

        if token.name.is_none() {
            header.push(&token);
            if header.has_ended() {
                return None;
            }
        }
    }
    None
}

/// The kinds of words in a header.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum WordKind {
    /// A time, a name with punctuation, an abbreviation or the like.
    #[default]
    Label,
    /// A word that could be part of a sentence.
    Ordinary,
    /// A number that could be part of a sentence.
    Number,
}

/// What is known about the words that have been read.
#[derive(Default)]
struct Header {
    words: usize,
    /// The number of ordinary words outside brackets.
    ordinary_words: usize,
    /// Whether a word had a digit, which suggests that the header has a time.
    has_digit: bool,
    has_month: bool,
    /// The kind of the last word.
    previous: WordKind,
}

impl Header {
    fn has_ended(&self) -> bool {
        self.ordinary_words > 1 || self.words == MAX_WORDS
    }

    fn push(&mut self, token: &Token<'_>) {
        let is_part_of_date = is_calendar_word(token.text);
        let kind = if is_part_of_date {
            WordKind::Label
        } else if self.is_ordinary(token) {
            WordKind::Ordinary
        } else if is_number(token.text) && token.before.ends_with(' ') && !token.is_in_brackets {
            WordKind::Number
        } else {
            WordKind::Label
        };

        self.words += 1;
        if kind == WordKind::Ordinary && !token.is_in_brackets {
            self.ordinary_words += 1;
        }
        if is_part_of_date {
            self.has_month = true;
        }
        if !self.has_digit {
            self.has_digit = token.text.bytes().any(|byte| byte.is_ascii_digit());
        }

        // A sentence does not continue after a closing bracket.
        let is_closed = matches!(token.after.as_bytes(), [b']' | b')' | b'>', ..]);
        self.previous = if is_closed { WordKind::Label } else { kind };
    }

    /// Whether a token could be a word of a sentence.
    fn is_ordinary(&self, token: &Token<'_>) -> bool {
        let word = match token.text.as_bytes() {
            // `request failed:` is prose, but syslog writes `host program:` after the date.
            [word @ .., b':'] if self.previous == WordKind::Ordinary && !self.has_month => word,
            word => word,
        };
        let [b'a'..=b'z' | b'A'..=b'Z', rest @ ..] = word else {
            return false;
        };

        let is_lower = rest.iter().all(u8::is_ascii_lowercase);
        let is_word_in_capitals =
            word.len() > MAX_ABBREVIATION_LENGTH && word.iter().all(u8::is_ascii_uppercase);
        let is_column = token.after.starts_with('[') || begins_with_divider(token.after);
        (is_lower || is_word_in_capitals) && !is_column
    }

    /// Finds a level word in a token, which may join several parts, as `kv:ERROR:no` does.
    fn find_level_word<'a>(&self, line: &'a str, token: &Token<'a>) -> Option<LevelWord<'a>> {
        let bytes = token.first_part().as_bytes();

        // Try each run of letters.
        let mut end = 0;
        while end < bytes.len() {
            let start = end;
            while end < bytes.len() && bytes[end].is_ascii_alphabetic() {
                end += 1;
            }

            let may_be_level = end - start >= "ERR".len();
            if may_be_level
                && let Some(candidate) = LevelWord::parse(line, token, start..end)
                && candidate.is_whole()
                && self.sets_apart(&candidate)
            {
                return Some(candidate);
            }
            end += 1;
        }
        None
    }

    /// Whether a word stands out as a level here, and is not merely mentioned.
    fn sets_apart(&self, word: &LevelWord<'_>) -> bool {
        let after = word.after();
        if after.is_empty() && word.before_token.ends_with(": ") {
            // It is a value, as in `status: ERROR`.
            return false;
        }
        if word.is_class {
            // `UserWarning: ..` states a level, unless it continues a sentence.
            return after.starts_with(": ") && self.previous != WordKind::Ordinary;
        }

        let is_punctuated = after.starts_with(": ")
            || after == ":"
            || after.starts_with("  ")
            || begins_with_divider(after)
            || word.ends_brackets();
        if word.is_in_capitals() {
            // In `no ERROR so far`, the ordinary word before the level word begins a sentence. In
            // `10:00:00 kv ERROR ..`, such a word follows a time, and so names a logger.
            let continues_sentence = self.previous == WordKind::Ordinary && !self.has_digit;
            return is_punctuated || !continues_sentence;
        }

        // `shard s1 error: no disk` has no header. The module `wording` finds its level instead.
        let follows_word = word
            .before_token
            .trim_end()
            .ends_with(char::is_alphanumeric);
        let is_in_sentence = self.ordinary_words > 0 && follows_word;
        if is_in_sentence && word.name == "error" && after.starts_with(':') {
            return false;
        }

        // `last error: none` and `ok: 5 fail: 0` are prose.
        let opens_brackets = word.before_token.trim_end().ends_with(['[', '(', '<']);
        is_punctuated && (opens_brackets || self.previous == WordKind::Label)
    }

    /// Returns a second level word if it shows that `first` names a logger, as in
    /// `error - INFO - ..`. Only dividers and brackets may stand between the two.
    fn find_level_after_logger<'a>(
        &self,
        line: &'a str,
        first: &LevelWord<'a>,
        tokens: Tokens<'a>,
    ) -> Option<LevelWord<'a>> {
        // A word in capitals is never taken for a logger. Nor is a word before a colon, because
        // `error: DEBUG must be off` has only one level.
        let is_certainly_level = first.is_in_capitals() || first.after().starts_with(": ");
        if is_certainly_level || first.level == WrittenLevel::Info {
            return None;
        }

        for token in tokens.take(MAX_WORDS) {
            if let Some(second) = self.find_level_word(line, &token) {
                return second.is_in_capitals().then_some(second);
            }
            if token.text != "-" && !token.is_in_brackets {
                break;
            }
        }
        None
    }

    /// Parses a single character that stands for a level after the time.
    fn parse_level_sign<'a>(&self, token: &Token<'a>) -> Option<HeaderLevel<'a>> {
        let ([sign] | [sign, b'!']) = *token.text.as_bytes() else {
            return None;
        };
        let follows_time = self.has_digit && self.ordinary_words == 0;
        if token.name.is_some() || !follows_time {
            return None;
        }

        let is_digit = |c: char| c.is_ascii_digit();
        let (level, message) = if let Some(message) = token.after.strip_prefix(" | ") {
            // etcd before 3.5 writes `C | ..`.
            (WrittenLevel::from_letter(sign)?, message)
        } else if token.text.ends_with('!') {
            // Telegraf writes `E! ..`.
            (WrittenLevel::from_letter(sign)?, token.after)
        } else if token.before.ends_with('[') && sign != b'C' {
            // Gitea writes `[E] ..`. But `[C]` is more likely the third node of a cluster.
            (
                WrittenLevel::from_letter(sign)?,
                token.after.strip_prefix(']')?,
            )
        } else if self.previous == WordKind::Label && token.before.trim_end().ends_with(is_digit) {
            // Redis writes a mark directly after the time: `13:31:49.570 # ..`.
            (WrittenLevel::from_redis_mark(sign)?, token.after)
        } else {
            return None;
        };
        Some(HeaderLevel::Text {
            level,
            message: message.trim_start(),
        })
    }
}

/// A level word with its surroundings.
struct LevelWord<'a> {
    level: WrittenLevel,
    name: &'a str,
    /// Whether it is a class such as `UserWarning`, which is also a part of the message.
    is_class: bool,
    is_in_brackets: bool,
    /// The line before the token that contains the word.
    before_token: &'a str,
    /// The part of the token before the word.
    prefix: &'a str,
    /// The line from the word on.
    text: &'a str,
}

impl<'a> LevelWord<'a> {
    /// Parses the letters at `range` in the first part of `token`, which is a token of `line`.
    fn parse(line: &'a str, token: &Token<'a>, range: Range<usize>) -> Option<Self> {
        let word = token.first_part();
        let start = range.start;
        let name = &word[range];

        let is_class = name.len() > "Warning".len() && name.ends_with("Warning");
        let level = if is_class {
            WrittenLevel::Warning
        } else {
            WrittenLevel::from_name(name)?
        };

        Some(Self {
            level,
            name,
            is_class,
            is_in_brackets: token.is_in_brackets,
            before_token: token.before,
            prefix: &word[..start],
            text: &line[token.before.len() + start..],
        })
    }

    /// The rest of the line after the word.
    fn after(&self) -> &'a str {
        &self.text[self.name.len()..]
    }

    fn is_in_capitals(&self) -> bool {
        self.name.bytes().all(|byte| byte.is_ascii_uppercase())
    }

    /// Whether it is the last word in brackets. The brackets of an argument, as in `Result<Error>`,
    /// do not count.
    fn ends_brackets(&self) -> bool {
        let is_argument = match self.before_token.as_bytes() {
            [.., owner, b'[' | b'(' | b'<'] => owner.is_ascii_alphabetic(),
            _ => false,
        };
        let is_last = self.after().trim_start().starts_with([']', ')', '>']);
        self.is_in_brackets && is_last && !is_argument
    }

    /// Whether the word is not just a piece of a name or a path, such as `kv::error`, `ERROR_PAGE`
    /// or `logs/ERROR.txt`.
    fn is_whole(&self) -> bool {
        let after = self.after().as_bytes();
        // A time may be joined to the other parts by hyphens: `10:00:00,123-kv-ERROR-no quorum`.
        let hyphens_divide = matches!(self.prefix.as_bytes(), [b'0'..=b'9', .., b'-']);

        let has_clean_start = match self.prefix.as_bytes() {
            [.., b':', b':'] => false,
            [] | [.., b':' | b';' | b'*' | b'#'] => true,
            [.., b'/'] => self.is_in_capitals() && self.ends_brackets(),
            // Monolog writes `channel.ERROR: `.
            [.., b'.'] => self.is_in_capitals() && after.starts_with(b": "),
            _ => hyphens_divide,
        };
        let has_clean_end = match after {
            [b':', b':', ..] => false,
            [b'/', ..] => self.is_in_brackets,
            [b'-', ..] => hyphens_divide,
            // PostgreSQL and Apache number their lowest levels.
            [b'0'..=b'9', ..] => self.level == WrittenLevel::Info,
            [b'.' | b'_' | b'=', ..] => false,
            _ => true,
        };
        has_clean_start && has_clean_end
    }

    /// Returns the message: the rest of the line after the word and after the remaining parts of
    /// the header.
    fn message(&self) -> &'a str {
        if self.is_class {
            return self.text;
        }

        let mut rest = self.after();
        if self.is_in_brackets
            && let Some((_, after_brackets)) = rest.split_once([']', ')', '>'])
        {
            rest = after_brackets;
        }

        // A colon ends the header, so brackets after it belong to the message.
        if let Some(message) = rest.strip_prefix(':') {
            return without_time(message.trim_start());
        }

        rest = rest.strip_prefix(['-', '*', '!', ';', ',']).unwrap_or(rest);
        // The last part is never removed, because it may be the message, as in `[no quorum]`.
        loop {
            rest = rest.trim_ascii_start();
            match strip_header_part(rest) {
                Some(shorter) if !shorter.trim_ascii_start().is_empty() => rest = shorter,
                _ => return rest,
            }
        }
    }
}

fn is_url(word: &str) -> bool {
    match word.as_bytes() {
        [b'/', ..] => true,
        [b'h', b't', b't', b'p', ..] => word.contains("://"),
        _ => false,
    }
}

/// Whether a text begins with something that divides columns.
fn begins_with_divider(text: &str) -> bool {
    matches!(
        text.as_bytes(),
        [b'\t' | b'|', ..] | [b' ', b'-' | b'|' | b':', b' ', ..]
    )
}

/// Removes one part of a header from the text after the level: a divider, a time, a process id, or
/// brackets with the name of a thread or a client. The name of a logger stays, because it does not
/// vary and says where the message comes from.
fn strip_header_part(text: &str) -> Option<&str> {
    let closing = match text.as_bytes() {
        [b'|', ..] => return Some(&text[1..]),
        // A message may begin with a list of strings, or with Python's `[Errno 2]`.
        [b'[', b'"', ..] | [b'[', b'E', b'r', b'r', b'n', b'o', ..] => return None,
        [b'[', ..] => ']',
        [b'(', ..] => ')',
        [b'<', ..] => '>',
        [b'a'..=b'z' | b'A'..=b'Z', ..] => return strip_time(text),
        _ => return strip_divider_or_id(text).or_else(|| strip_time(text)),
    };

    let (inside, rest) = text.split_once(closing)?;
    let is_remark = closing != ']' && inside.contains(' ');
    // The brackets of `[::1]:80` are only a part of a word.
    let ends_word = rest.starts_with([' ', '\t', '[']) || rest.starts_with(": ");
    (ends_word && !is_remark).then_some(rest)
}

/// Removes a time from the start of `text`. Returns `None` if there is none.
fn strip_time(text: &str) -> Option<&str> {
    let rest = without_time(text);
    (rest.len() < text.len()).then_some(rest)
}

/// Removes a divider such as `-`, or a process id, from the start of `text`.
fn strip_divider_or_id(text: &str) -> Option<&str> {
    let (word, rest) = text.split_once(' ')?;
    let is_divider = word.bytes().all(|byte| matches!(byte, b'-' | b':'));
    // nginx writes `7#7: *12`, and Spring Boot `7 ---`. Any other number may begin the message.
    let is_id = if word.contains(['#', '*']) {
        word.bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'#' | b'*' | b':'))
    } else {
        is_number(word) && rest.starts_with("--- ")
    };
    (is_divider || is_id).then_some(rest)
}

/// Parses a header that begins with a letter and a time, as in `E1226 13:20:20.1 7 raft.cc:7] ..`
/// and `[E 2027-01-03 10:00:00.123 kv] ..`.
fn parse_leading_letter(line: &str) -> Option<HeaderLevel<'_>> {
    let (letter, rest) = match line.as_bytes() {
        [b'[', letter, b' ', b'0'..=b'9', ..] => (*letter, &line[3..]),
        [letter, b'0'..=b'9', ..] => (*letter, &line[1..]),
        _ => return None,
    };
    let level = WrittenLevel::from_letter(letter)?;

    // The first word must be the whole time, or a date with four, six or eight digits that the time
    // follows. So `C1 10:00:00` and `E501 too long` have no level.
    let (first, after_first) = rest.split_once(' ')?;
    let rest = if !is_number(first) {
        strip_time(rest)?
    } else if matches!(first.len(), 4 | 6 | 8)
        && matches!(after_first.as_bytes(), [b'0'..=b'9', ..])
    {
        without_time(after_first)
    } else {
        return None;
    };
    let message = rest.split_once("] ").map_or(rest, |(_, message)| message);
    Some(HeaderLevel::Text { level, message })
}

/// Parses `=ERROR REPORT==== 3-Jan-2027::10:00:00 ===`, whose message is in the next lines.
fn parse_erlang_heading(line: &str) -> Option<HeaderLevel<'_>> {
    let (title, _) = line.strip_prefix('=')?.split_once("====")?;
    let level = match title.strip_suffix(" REPORT")? {
        "CRASH" | "SUPERVISOR" => WrittenLevel::Error,
        name => WrittenLevel::from_name(name)?,
    };
    Some(HeaderLevel::Text {
        level,
        message: title,
    })
}

/// Parses a line that begins with a priority, as in `<131>Jan  3 10:00:00 kv[7]: ..`.
fn parse_syslog_priority(line: &str) -> Option<HeaderLevel<'_>> {
    let (priority, rest) = line.strip_prefix('<')?.split_once('>')?;
    Some(HeaderLevel::Text {
        level: WrittenLevel::from_syslog_priority(priority.parse().ok()?),
        message: without_time(rest),
    })
}
