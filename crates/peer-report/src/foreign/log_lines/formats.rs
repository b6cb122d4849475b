//! Finds the level and the message of a line in the common log formats.

use crate::foreign::fields::field;

/// The maximum number of leading words that are searched for the log level.
const HEADER: usize = 10;

const LEVEL_FIELDS: [&str; 8] = ["level", "lvl", "severity", "levelname", "log.level", "@level", "error_severity", "s"];
const MESSAGE_FIELDS: [&str; 4] = ["message", "msg", "@message", "event"];
const ERROR_FIELDS: [&str; 2] = ["error", "err"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Error,
    Warning,
    /// Any level below warning.
    Info,
}

impl Level {
    fn named(name: &str) -> Option<Self> {
        let mut upper = [0; "INFORMATION".len()];
        let upper = upper.get_mut(..name.len())?;
        upper.copy_from_slice(name.as_bytes());
        upper.make_ascii_uppercase();
        match &*upper {
            b"ERROR" | b"ERRO" | b"ERR" | b"FATAL" | b"FATA" | b"FTL" | b"PANIC" | b"DPANIC" | b"SEVERE"
            | b"CRITICAL" | b"CRIT" | b"ALERT" | b"EMERG" => Some(Self::Error),
            // `LOG` counts as a warning, because PostgreSQL reports a failed `accept` system call at that level.
            b"WARNING" | b"WARN" | b"WRN" | b"LOG" => Some(Self::Warning),
            b"INFO" | b"INF" | b"INFORMATION" | b"NOTICE" | b"NOTE" | b"DEBUG" | b"DEBU" | b"DBG" | b"TRACE"
            | b"TRC" | b"FINE" | b"DETAIL" | b"HINT" | b"STATEMENT" | b"CONTEXT" | b"QUERY" => Some(Self::Info),
            _ => None,
        }
    }

    fn of_letter(letter: &str) -> Option<Self> {
        match letter {
            "E" | "F" | "C" => Some(Self::Error),
            "W" => Some(Self::Warning),
            "I" | "N" | "D" => Some(Self::Info),
            _ => None,
        }
    }

    /// Parses the value of a level field: a level name, a single letter, or a numeric level as pino and bunyan write
    /// it.
    fn of_value(value: &str) -> Option<Self> {
        match value {
            "50" | "60" => Some(Self::Error),
            "40" => Some(Self::Warning),
            "10" | "20" | "30" => Some(Self::Info),
            name => Self::named(name).or_else(|| Self::of_letter(name)),
        }
    }

    /// Parses a word such as `ERROR`, `[error]`, `error:` or `ERROR:root:no`. Returns the level, and the offset in the
    /// word at which the level name ends.
    fn of_word(word: &str, is_column: bool) -> Option<(Self, usize)> {
        let bare = word.trim_start_matches(['[', '<', '(', '=', '|']);
        let (name, after) = bare.split_at(bare.bytes().take_while(u8::is_ascii_alphabetic).count());
        let level = Self::named(name)?;
        let is_delimited = if name.bytes().all(|byte| byte.is_ascii_uppercase()) {
            after.is_empty() || after.starts_with([':', ']', '>', ')', '|', '['])
        } else {
            after == ":" || after.starts_with([']', '>']) || after.is_empty() && is_column
        };
        is_delimited.then_some((level, word.len() - after.len()))
    }
}

/// The parsed parts of a log line, from which colour codes were already removed.
#[derive(Debug)]
pub(super) struct LogEntry<'a> {
    pub(super) level: Option<Level>,
    pub(super) message: &'a str,
    /// The value of the error field in a structured log line.
    pub(super) error: Option<&'a str>,
}

impl<'a> LogEntry<'a> {
    pub(super) fn of(line: &'a str) -> Self {
        if line.starts_with("{\"") || line.starts_with("{ \"") {
            let level = LEVEL_FIELDS.iter().find_map(|name| Level::of_value(field(line, name)?));
            return Self::structured(line, level.unwrap_or(Level::Info));
        }
        Self::of_glog(line).or_else(|| Self::of_redis(line)).unwrap_or_else(|| Self::of_text(line))
    }

    fn new(level: Option<Level>, message: &'a str) -> Self {
        Self { level, message, error: None }
    }

    /// Parses a line in JSON or logfmt format.
    fn structured(line: &'a str, level: Level) -> Self {
        let first = |names: &[&str]| names.iter().find_map(|name| field(line, name).filter(|it| !it.starts_with('{')));
        match level {
            Level::Info => Self::new(Some(level), line),
            _ => Self {
                level: Some(level),
                message: first(&MESSAGE_FIELDS).unwrap_or(line),
                error: first(&ERROR_FIELDS),
            },
        }
    }

    /// Parses a glog line, such as `E1226 13:20:20.123456  4711 raft.cc:7] no quorum`.
    fn of_glog(line: &'a str) -> Option<Self> {
        let (letter, rest) = line.split_at_checked(1)?;
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let level = matches!(digits, 4 | 8).then(|| Level::of_letter(letter))??;
        Some(Self::new(Some(level), rest.split_once("] ")?.1))
    }

    /// Parses a Redis line, such as `4711:M 26 Dec 2026 13:20:20.123 # no quorum`. Redis marks errors, warnings and
    /// some informational messages with the same `#`, so such a line gets no level.
    fn of_redis(line: &'a str) -> Option<Self> {
        let digits = line.bytes().take_while(u8::is_ascii_digit).count();
        let [b':', b'M' | b'S' | b'C' | b'X', b' ', ..] = line.as_bytes()[digits..] else { return None };
        match line.splitn(6, ' ').nth(5)?.split_once(' ')? {
            ("#", message) => Some(Self::new(None, message)),
            ("." | "-" | "*", message) => Some(Self::new(Some(Level::Info), message)),
            _ => None,
        }
    }

    /// Parses a plain text line. The level may be among the first words, after a time, a process id or a logger name.
    fn of_text(line: &'a str) -> Self {
        // An indented line continues the previous one, as the source lines in a traceback do. The exception is
        // `tracing`, which pads its level names with leading spaces.
        if line.starts_with([' ', '\t'])
            && !line.trim_start().starts_with(|c: char| c.is_ascii_uppercase() || c.is_ascii_digit())
        {
            return Self::new(Some(Level::Info), line);
        }
        let (mut rest, mut message) = (line.trim_start(), line);
        let (mut has_prefix, mut has_name) = (false, false);
        for _ in 0..HEADER {
            let (word, after) = rest.split_at(rest.bytes().take_while(|byte| !matches!(byte, b' ' | b'\t')).count());
            if let Some((name, value)) = word.split_once('=')
                && LEVEL_FIELDS[..3].contains(&name)
                && let Some(level) = Level::of_value(value.trim_matches('"'))
            {
                return Self::structured(line, level);
            }
            // etcd before 3.5 writes `E | etcdmain: no quorum`.
            if let (Some(level), Some(message)) = (Level::of_letter(word), after.strip_prefix(" | ")) {
                return Self::new(Some(level), message);
            }
            if let Some((level, end)) = Level::of_word(word, after.starts_with('\t')) {
                let (header, message) = line.split_at(line.len() - rest.len() + end);
                return Self::new(Some(level), after_header(header, message));
            }
            if word.bytes().any(|byte| byte.is_ascii_digit()) {
                has_prefix = true;
                if message.trim_start().len() == rest.len() && is_stamp(word) {
                    message = after.trim_start();
                }
            } else if !is_label(word, has_prefix || after.trim_start().starts_with(|c: char| c.is_ascii_digit()))
                && (!has_prefix || std::mem::replace(&mut has_name, true))
            {
                // This word is part of the message, so the header has ended.
                break;
            }
            rest = after.trim_start();
        }
        Self::new(None, message)
    }
}

/// Whether a word looks like part of a log line's header. Examples are `[main]`, `kv:`, `app=kv`, `-`, a month and a
/// time zone.
fn is_label(word: &str, is_beside_number: bool) -> bool {
    let is_abbreviation =
        is_beside_number && word.len() <= "CEST".len() && word.starts_with(|c: char| c.is_ascii_uppercase());
    is_abbreviation || word.starts_with(['[', '-', '|']) || word.ends_with([']', ':']) || word.contains('=')
}

/// Whether a word is a date or a time.
fn is_stamp(word: &str) -> bool {
    word.contains([':', '-', '/']) && word.bytes().all(|byte| byte.is_ascii_digit() || b"-/:.,+TZ[]".contains(&byte))
}

/// Removes the remains of the header, such as a closing bracket or separators, from the start of `text`. `header` is
/// the line up to and including the log level, and `text` is the rest of the line.
fn after_header<'a>(header: &str, text: &'a str) -> &'a str {
    let is_open = header.rfind('[') > header.rfind(']');
    let text = text.split_once(']').filter(|_| is_open).map_or(text, |(_, text)| text);
    text.trim_start_matches([' ', '\t', ':', '>', ')', '|', '-'])
}
