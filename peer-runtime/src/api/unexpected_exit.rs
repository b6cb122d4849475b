//! Unexpected exits of peers: crashes, and graceful stops that failed.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use crate::api::options::Crashes;
use crate::diag::reason::Reason;

/// The end of a linked peer that the test did not request, or not in this way.
#[derive(Debug)]
pub(crate) struct UnexpectedExit {
    /// The name of the peer.
    pub(crate) node: String,
    pub(crate) reason: Reason,
    /// The part of its last output that explains the reason.
    pub(crate) explanation: Option<String>,
    pub(crate) at: Instant,
    /// Whether the peer was being stopped gracefully.
    pub(crate) was_stopping: bool,
    /// What this exit means for a passing test, if the options of the peer decide that.
    pub(crate) policy: Option<Crashes>,
    /// Whether the test knows about it, for example because a call failed with it or the test read the state.
    is_known: AtomicBool,
}

impl UnexpectedExit {
    /// The exit of the peer `node` at this moment, without an explanation and without a policy.
    pub(crate) fn new(node: &str, reason: Reason) -> Self {
        let (node, is_known) = (node.to_owned(), AtomicBool::new(false));
        Self { node, reason, explanation: None, at: Instant::now(), was_stopping: false, policy: None, is_known }
    }

    pub(crate) fn is_crash(&self) -> bool {
        self.reason != Reason::Exited(0)
    }

    pub(crate) fn learn(&self) {
        self.is_known.store(true, Ordering::Release);
    }

    pub(crate) fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Acquire)
    }
}

/// Formats the exit in one line.
impl fmt::Display for UnexpectedExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.was_stopping { "did not stop gracefully" } else { "went down" };
        write!(f, "`{}` {what}: {}", self.node, self.reason.explained(self.explanation.as_deref()))
    }
}
