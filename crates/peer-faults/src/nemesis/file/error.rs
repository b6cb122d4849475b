//! The reasons for which a schedule file is refused.

use peer_base::text::truncate;

use crate::nemesis::invalid_fault::InvalidFault;
use crate::nemesis::schedule::{HEADER, VERSIONS};
use crate::nemesis::words::QuoteError;

/// The maximum number of bytes of a line that an error message quotes.
const MAX_QUOTED_BYTES: usize = 80;

/// Why a schedule is refused. Every message begins with a line number.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum ParseError {
    #[error("line {number}, `{}`: {why}", truncate::prefix(.text, MAX_QUOTED_BYTES))]
    Line {
        number: usize,
        text: String,
        why: LineError,
    },
    #[error("line {last}: the schedule is incomplete; the last line must be `end`")]
    Incomplete { last: usize },
}

impl ParseError {
    pub(super) fn in_line(number: usize, line: &str, why: LineError) -> Self {
        Self::Line {
            number,
            text: line.trim().to_owned(),
            why,
        }
    }
}

/// What is wrong with one line.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum LineError {
    /// A broken rule that needs no further facts.
    #[error("{0}")]
    Rule(&'static str),
    #[error("{rule}; it is missing")]
    MissingValue { rule: String },
    #[error("{rule}, not `{}`", truncate::prefix(.text, MAX_QUOTED_BYTES))]
    WrongValue { rule: String, text: String },
    #[error("a schedule must begin with `{HEADER} {}`", VERSIONS[0])]
    NoHeader,
    #[error("this release of `peer` reads only version {}", VERSIONS.join(" or "))]
    UnknownVersion,
    #[error("`{0}` applies to the whole schedule, so write it once, before the first fault")]
    MisplacedSetting(String),
    #[error(transparent)]
    Quote(#[from] QuoteError),
    #[error(transparent)]
    Fault(#[from] InvalidFault),
}

impl LineError {
    /// Returns the error for a `text` that violates `rule`. An empty text is a missing value.
    pub(super) fn bad_value(rule: &str, text: &str) -> Self {
        let rule = rule.to_owned();
        if text.is_empty() {
            Self::MissingValue { rule }
        } else {
            Self::WrongValue {
                rule,
                text: text.to_owned(),
            }
        }
    }
}
