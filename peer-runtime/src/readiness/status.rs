//! The result of one attempt to find out whether a program is ready.

use std::net::SocketAddr;
use std::pin::Pin;

use crate::verdicts::caveat::Doubt;

pub(super) enum ReadyStatus {
    Ready,
    /// The program counts as ready, with a warning.
    Unclear(Doubt),
    NotYet(Miss),
    /// The check has failed permanently, so another attempt would not help.
    Never {
        problem: String,
        hint: &'static str,
    },
    /// The attempt was interrupted.
    Ended,
}

impl ReadyStatus {
    pub(super) fn not_yet(found: impl Into<String>) -> Self {
        Self::NotYet(Miss::new(found))
    }
}

/// What an attempt found instead of a ready program.
#[derive(Debug)]
pub(super) struct Miss {
    pub(super) found: String,
    /// A hint for the user, shown if the program does not become ready.
    pub(super) advice: Option<String>,
    /// The address of a server whose reaction suggests that it may expect another protocol.
    pub(super) suspect: Option<SocketAddr>,
}

impl Miss {
    pub(super) fn new(found: impl Into<String>) -> Self {
        Self {
            found: found.into(),
            advice: None,
            suspect: None,
        }
    }
}

/// A future that completes when the result of the attempt is no longer needed.
pub(super) type Interrupt<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send)>;
