//! Finds the level and the message of a log line. The level is the first token of the line's header
//! that names one.
//!
//! | token | example |
//! |---|---|
//! | a word: `tracing`, `env_logger`, `slog`, PostgreSQL, nginx, Python, Java | `2026-12-26 13:31:59.579 UTC [696] ERROR:  deadlock detected` |
//! | a field of JSON or logfmt | `{"level":"error","msg":"no quorum"}`, `level=error msg="no quorum"` |
//! | a letter: glog, etcd before 3.5 | `E1226 13:20:20.123456 4711 raft.cc:7] no quorum` |

use crate::foreign::fields::{Token, Tokens, field};

/// The maximum number of words in a header, not counting fields.
const HEADER: usize = 16;

const LEVEL_FIELDS: [&str; 8] = [
    "level",
    "lvl",
    "severity",
    "levelname",
    "log.level",
    "@level",
    "error_severity",
    "s",
];
const MESSAGE_FIELDS: [&str; 4] = ["message", "msg", "@message", "event"];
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

/// The level that a logger has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Written {
    Error,
    /// The `#` of Redis.
    ErrorOrWarning,
    Warning,
    /// The `LOG` of PostgreSQL.
    WarningOrInfo,
    /// Any level below warning.
    Info,
}

impl Written {
    fn named(name: &str) -> Option<Self> {
        let mut upper = [0; "INFORMATION".len()];
        let upper = upper.get_mut(..name.len())?;
        upper.copy_from_slice(name.as_bytes());
        upper.make_ascii_uppercase();
        match &*upper {
            b"ERROR" | b"ERRO" | b"EROR" | b"ERR" | b"FATAL" | b"FATA" | b"FTL" | b"PANIC"
            | b"DPANIC" | b"SEVERE" | b"CRITICAL" | b"CRIT" | b"ALERT" | b"EMERG" => {
                Some(Self::Error)
            }
            b"WARNING" | b"WARN" | b"WRN" => Some(Self::Warning),
            b"LOG" => Some(Self::WarningOrInfo),
            b"INFO" | b"INF" | b"INFORMATION" | b"NOTICE" | b"NOTE" | b"DEBUG" | b"DEBU"
            | b"DEBG" | b"DBUG" | b"DBG" | b"TRACE" | b"TRCE" | b"TRC" | b"FINE" | b"DETAIL"
            | b"HINT" | b"STATEMENT" | b"CONTEXT" | b"QUERY" => Some(Self::Info),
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

    /// Parses the value of a level field: a name, a letter, or a number as pino and bunyan write
    /// it.
    fn of_value(value: &str) -> Option<Self> {
        match value {
            "50" | "60" => Some(Self::Error),
            "40" => Some(Self::Warning),
            "10" | "20" | "30" => Some(Self::Info),
            // Go's slog writes the levels between the named ones as `ERROR+4`.
            name => Self::named(name.split(['+', '-']).next()?).or_else(|| Self::of_letter(name)),
        }
    }

    /// Parses a word that is set apart as a level. Also returns how many bytes of the word belong
    /// to the message.
    fn of_word(
        Token {
            text,
            before,
            after,
            is_in_brackets,
            ..
        }: Token<'_>,
    ) -> Option<(Self, usize)> {
        // Erlang writes `=ERROR REPORT====`.
        let bare = text.trim_start_matches('=');
        // Python's formats may join their parts with colons, as in
        // `10:00:00,123:kv:ERROR:no quorum`.
        let is_level = |rest: &&str| {
            let name = rest.split_once(':').map_or("", |(name, _)| name);
            name.bytes().all(|byte| byte.is_ascii_uppercase()) && Self::named(name).is_some()
        };
        let parts = bare
            .match_indices(':')
            .filter(|(at, _)| !bare[..*at].ends_with(':'))
            .map(|(at, _)| &bare[at + 1..]);
        let bare = [bare]
            .into_iter()
            .chain(parts)
            .find(is_level)
            .unwrap_or(bare);
        let (name, rest) = bare.split_at(bare.bytes().take_while(u8::is_ascii_alphabetic).count());
        let follows_time =
            || !is_in_brackets && before.trim_end().ends_with(|c: char| c.is_ascii_digit());
        let is_date =
            || matches!(rest.len(), 4 | 8) && rest.bytes().all(|byte| byte.is_ascii_digit());
        match name.len() {
            0 if text == "#" && follows_time() => Some((Self::ErrorOrWarning, 0)),
            0 if text == "*" && follows_time() => Some((Self::Info, 0)),
            // glog writes `E1226`, and etcd before 3.5 writes `E |`.
            1 if before.is_empty() && is_date() || rest.is_empty() && after.starts_with(" |") => {
                Some((Self::of_letter(name)?, 0))
            }
            _ => {
                let is_upper = name.bytes().all(|byte| byte.is_ascii_uppercase());
                let is_column = after.starts_with('\t')
                    || is_in_brackets && after.trim_start().starts_with([']', '>']);
                let is_apart = rest == ":"
                    || is_upper && rest.starts_with(':')
                    || rest.is_empty() && (is_upper || is_column);
                Some((Self::named(name).filter(|_| is_apart)?, rest.len()))
            }
        }
    }
}

/// The parsed parts of a log line, from which colour codes were already removed.
#[derive(Debug)]
pub(super) struct LogEntry<'a> {
    pub(super) level: Option<Written>,
    pub(super) message: &'a str,
    /// The value of the error field in a structured log line.
    pub(super) error: Option<&'a str>,
}

impl<'a> LogEntry<'a> {
    pub(super) fn of(line: &'a str) -> Self {
        if is_continuation(line) {
            return Self {
                level: Some(Written::Info),
                message: line,
                error: None,
            };
        }
        let (mut words, mut has_number, mut has_name) = (0, false, false);
        for token in Tokens::of(line) {
            if let Some(name) = token.name {
                match Written::of_value(token.text).filter(|_| LEVEL_FIELDS.contains(&name)) {
                    Some(level) => return Self::structured(line, level),
                    None => continue,
                }
            }
            if let Some((level, kept)) = Written::of_word(token) {
                let message = after_header(token, &line[line.len() - token.after.len() - kept..]);
                return Self {
                    level: Some(level),
                    message,
                    error: None,
                };
            }
            words += 1;
            has_number |= token.text.bytes().any(|byte| byte.is_ascii_digit());
            // After a time or a process id, one ordinary word may be the name of the logger.
            let is_header = is_label(token, has_number)
                || has_number && !std::mem::replace(&mut has_name, true);
            if !is_json(line) && (!is_header || words == HEADER) {
                break;
            }
        }
        Self {
            level: is_json(line).then_some(Written::Info),
            message: without_time(line),
            error: None,
        }
    }

    fn structured(line: &'a str, level: Written) -> Self {
        let first = |names: &[&str]| {
            names
                .iter()
                .find_map(|name| field(line, name).filter(|it| !it.is_empty()))
        };
        Self {
            level: Some(level),
            message: first(&MESSAGE_FIELDS).unwrap_or(line),
            error: first(&ERROR_FIELDS),
        }
    }
}

/// An indented line continues the previous one, as the source lines in a traceback do. The
/// exception is `tracing`, which pads its level names with leading spaces.
pub(super) fn is_continuation(line: &str) -> bool {
    line.starts_with([' ', '\t'])
        && !line
            .trim_start()
            .starts_with(|c: char| c.is_ascii_uppercase() || c.is_ascii_digit())
}

pub(super) fn structured(line: &str) -> Option<(String, String)> {
    Tokens::of(line).next()?.name?;
    let mut fields = Vec::from_iter(Tokens::of(line).filter(|token| !token.text.is_empty()));
    let mut take = |names: &[&str]| {
        let at = names
            .iter()
            .find_map(|name| fields.iter().position(|field| field.name == Some(name)))?;
        Some(fields.remove(at).text)
    };
    let (level, mut text) = (take(&LEVEL_FIELDS)?, take(&MESSAGE_FIELDS)?.to_owned());
    text.extend(take(&ERROR_FIELDS).map(|error| format!(": {error}")));
    for Token {
        name, text: value, ..
    } in fields
    {
        match name {
            Some(name) if HEADER_FIELDS.contains(&name) => {}
            Some(name) => text.extend([" ", name, "=", value]),
            None => text.extend([" ", value]),
        }
    }
    Some((level.to_uppercase(), text.replace("\\\"", "\"")))
}

fn is_json(line: &str) -> bool {
    line.starts_with("{\"") || line.starts_with("{ \"")
}

/// Whether a word looks like part of a header. Examples are a time, `[main]`, `kv:`, `-`, a month
/// and a time zone.
fn is_label(
    Token {
        text,
        after,
        is_in_brackets,
        ..
    }: Token<'_>,
    follows_number: bool,
) -> bool {
    let is_beside_number =
        follows_number || after.trim_start().starts_with(|c: char| c.is_ascii_digit());
    let is_abbreviation = is_beside_number
        && text.len() <= "CEST".len()
        && text.starts_with(|c: char| c.is_ascii_uppercase());
    let has_digit = text.bytes().any(|byte| byte.is_ascii_digit());
    let is_column = [" - ", " | ", " : "]
        .iter()
        .any(|separator| after.starts_with(separator));
    is_in_brackets
        || has_digit
        || is_abbreviation
        || is_column
        || text.starts_with('-')
        || text.ends_with(':')
}

/// Removes the date and the time from the beginning of a line.
pub fn without_time(line: &str) -> &str {
    let is_stamp = |word: &str| {
        word.matches([':', '-', '/']).count() > 1
            && word
                .bytes()
                .all(|byte| byte.is_ascii_digit() || b"-/:.,+TZ[]".contains(&byte))
            && word.starts_with('[') == word.ends_with(']')
    };
    match line.split_once([' ', '\t']) {
        Some((word, rest)) if is_stamp(word) && word.contains(|c: char| c.is_ascii_digit()) => {
            let rest = rest.trim_start();
            let rest = rest
                .split_once([' ', '\t'])
                .filter(|(time, _)| is_stamp(time))
                .map_or(rest, |(_, rest)| rest.trim_start());
            ["UTC ", "GMT "]
                .iter()
                .find_map(|zone| rest.strip_prefix(zone))
                .unwrap_or(rest)
        }
        _ => line,
    }
}

/// Removes the remains of the header from `text`, which follows the `level`.
fn after_header<'a>(level: Token<'_>, text: &'a str) -> &'a str {
    // The header of glog ends with a bracket that it has not opened.
    let is_open = level.is_in_brackets || level.text.ends_with(|c: char| c.is_ascii_digit());
    let text = text
        .split_once([']', '>', ')'])
        .filter(|_| is_open)
        .map_or(text, |(_, text)| text);
    text.trim_start_matches([' ', '\t', ':', '|', '-'])
}
