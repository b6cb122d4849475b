//! The one-line explanation that follows the exit reason of a process in errors and reports.

use peer_base::diag::location::Location;
use peer_base::diag::reason::Reason;

/// An explanation of why a process exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Explanation {
    /// The explanation, as a single line.
    pub(crate) text: String,
    /// The source location of the panic or crash that `text` mentions.
    pub(crate) location: Option<Location>,
    /// Whether `text` only says where the process crashed, as in `at src/kv.rs:7:5`.
    pub(crate) is_crash_site: bool,
}

impl Explanation {
    pub(crate) fn without_location(text: impl Into<String>) -> Self {
        Self { text: text.into(), location: None, is_crash_site: false }
    }
}

/// Formats `reason`, followed by its explanation.
pub(crate) fn explained(reason: &Reason, explanation: Option<&Explanation>) -> String {
    format!("{reason}{}", suffix(explanation))
}

/// Formats `explanation` as the text that follows a [`Reason`]. A crash site continues the phrase, and any other
/// explanation follows a colon.
pub(crate) fn suffix(explanation: Option<&Explanation>) -> String {
    match explanation {
        Some(Explanation { text, is_crash_site: true, .. }) => format!(" {text}"),
        Some(Explanation { text, .. }) => format!(": {text}"),
        None => String::new(),
    }
}
