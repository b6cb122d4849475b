//! The result of one check of whether a program is ready.

use std::net::SocketAddr;
use std::pin::Pin;

use crate::verdicts::pending_warning::WarningMessage;

pub(super) enum ReadyStatus {
    Ready,
    /// The program counts as ready, with a warning.
    Unclear(WarningMessage),
    NotYet(NotReadyReason),
    /// The check has failed permanently, so repeating it would not help.
    Never(PermanentFailure),
    /// The check has no result, usually because it was cancelled.
    Interrupted,
}

impl ReadyStatus {
    pub(super) fn not_yet(description: impl Into<String>) -> Self {
        Self::NotYet(NotReadyReason::new(description))
    }
}

/// Why the program can never become ready, and a hint on what to change.
#[derive(Debug)]
pub(super) struct PermanentFailure {
    pub(super) problem: String,
    pub(super) hint: &'static str,
}

/// What a check found instead of a ready program.
#[derive(Debug)]
pub(super) struct NotReadyReason {
    pub(super) description: String,
    /// A hint for the user, shown if the program does not become ready.
    pub(super) hint: Option<String>,
    /// The address of a server whose reaction suggests that it may expect another protocol.
    pub(super) wrong_protocol_suspect: Option<SocketAddr>,
}

impl NotReadyReason {
    pub(super) fn new(description: impl Into<String>) -> Self {
        Self {
            description: description.into(),
            hint: None,
            wrong_protocol_suspect: None,
        }
    }
}

/// A future that completes when the result of the check is no longer needed.
pub(super) type ReadyCheckInterrupt<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send)>;
