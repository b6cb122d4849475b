//! The status of a test, for `end_per_testcase`.

use std::fmt;
use std::time::Duration;

use peer_base::util::timeouts;

/// The status of a test, which an `#[end_per_testcase]` hook can take as a parameter. It
/// corresponds to `tc_status` in Common Test.
///
/// Needs the feature `test`.
///
/// ```test_harness
/// use peer::prelude::*;
///
/// #[peer_group]
/// mod cluster {
///     use super::*;
///
///     #[end_per_testcase]
///     async fn keep(status: peer::TestStatus) {
///         if let peer::TestStatus::Failed { reason, .. } = status {
///             eprintln!("keeping the data directory: {reason}");
///         }
///     }
///
///     #[peer_test]
///     async fn elects_a_leader() {}
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TestStatus {
    /// The test passed. An `end_per_testcase` hook that runs later may still fail it.
    Passed,
    /// The test failed.
    Failed {
        /// The error or the panic.
        reason: String,
        /// `file:line:column`, if it is known.
        place: Option<String>,
    },
    /// The test exceeded its timetrap. The value is the time limit.
    TimedOut(Duration),
    /// The test or its `#[init_per_testcase]` hook called [`skip`](crate::skip), or that hook
    /// failed.
    Skipped(String),
}

impl fmt::Display for TestStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("passed"),
            Self::Failed {
                reason,
                place: Some(place),
            } => write!(f, "failed at {place}: {reason}"),
            Self::Failed {
                reason,
                place: None,
            } => write!(f, "failed: {reason}"),
            Self::TimedOut(limit) => {
                write!(f, "timed out after {}", timeouts::format_duration(*limit))
            }
            Self::Skipped(reason) => write!(f, "skipped: {reason}"),
        }
    }
}
