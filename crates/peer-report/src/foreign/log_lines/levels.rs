//! The names, letters and numbers that loggers have for their levels.

use crate::foreign::fields::Token;

/// The names of the field that holds the level in JSON and logfmt.
pub(super) const LEVEL_FIELDS: [&str; 11] = [
    "level",
    "lvl",
    "severity",
    "levelname",
    "level_name",
    "LogLevel",
    "log.level",
    "@level",
    "@l",
    "error_severity",
    "s",
];

/// The level that a logger has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WrittenLevel {
    Error,
    /// The `#` of Redis. The wording of the message decides.
    ErrorOrWarning,
    Warning,
    /// The `LOG` of PostgreSQL. The wording of the message decides.
    WarningOrInfo,
    /// Any level below warning.
    Info,
}

impl WrittenLevel {
    /// Parses the name of a level.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        // PostgreSQL's own words count only in capitals, because a word such as `query` may also be
        // the name of a logger.
        match name.as_bytes() {
            b"LOG" => return Some(Self::WarningOrInfo),
            b"DETAIL" | b"HINT" | b"STATEMENT" | b"CONTEXT" | b"QUERY" => return Some(Self::Info),
            _ => {}
        }

        // The buffer has room for the longest name, and saves an allocation for each word.
        let mut buffer = [0; "INFORMATION".len()];
        let upper = buffer.get_mut(..name.len())?;
        upper.copy_from_slice(name.as_bytes());
        upper.make_ascii_uppercase();
        match &*upper {
            b"ERROR" | b"ERRO" | b"EROR" | b"ERR" | b"FAIL" | b"FATAL" | b"FATA" | b"FTL"
            | b"PANIC" | b"DPANIC" | b"SEVERE" | b"CRITICAL" | b"CRITI" | b"CRIT" | b"ALERT"
            | b"EMERG" | b"EMERGENCY" => Some(Self::Error),
            b"WARNING" | b"WARNI" | b"WARN" | b"WRN" | b"DEPRECATED" => Some(Self::Warning),
            b"INFO" | b"INF" | b"INFORMATION" | b"NOTICE" | b"NOTE" | b"DEBUG" | b"DEBU"
            | b"DEBG" | b"DBUG" | b"DBG" | b"TRACE" | b"TRCE" | b"TRC" | b"FINE" | b"FINER"
            | b"FINEST" | b"VERBOSE" | b"VRB" | b"SUCCESS" => Some(Self::Info),
            _ => None,
        }
    }

    /// Parses the first letter of the name of a level, as glog writes it.
    pub(super) fn from_letter(letter: u8) -> Option<Self> {
        match letter {
            b'E' | b'F' | b'C' => Some(Self::Error),
            b'W' => Some(Self::Warning),
            b'I' | b'N' | b'D' => Some(Self::Info),
            _ => None,
        }
    }

    /// Parses the mark that Redis writes after the time.
    pub(super) fn from_redis_mark(mark: u8) -> Option<Self> {
        match mark {
            b'#' => Some(Self::ErrorOrWarning),
            b'*' => Some(Self::Info),
            _ => None,
        }
    }

    /// Parses a priority of syslog, which is the level plus eight times the facility.
    pub(super) fn from_syslog_priority(priority: u8) -> Self {
        match priority % 8 {
            0..=3 => Self::Error,
            4 => Self::Warning,
            _ => Self::Info,
        }
    }

    /// Parses the value of a level field: a name, a letter, or a number as pino and bunyan write
    /// it.
    fn from_field_value(value: &str) -> Option<Self> {
        match value.as_bytes() {
            b"50" | b"60" => Some(Self::Error),
            b"40" => Some(Self::Warning),
            b"10" | b"20" | b"30" => Some(Self::Info),
            [letter] => Self::from_letter(*letter),
            // Go's slog writes the levels between the named ones as `ERROR+4`.
            _ => Self::from_name(value.split(['+', '-']).next()?),
        }
    }
}

/// Returns the level that a token states, if it is a level field.
pub(super) fn parse_level_field(token: &Token<'_>) -> Option<WrittenLevel> {
    if !LEVEL_FIELDS.contains(&token.name?) {
        return None;
    }
    WrittenLevel::from_field_value(token.text)
}
