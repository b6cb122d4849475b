//! Why an `everywhere` test did not pass on one of its ranks.

use std::fmt;
use std::time::SystemTime;

use peer_node::diag::error::Error;
use peer_node::diag::panic::RemotePanic;
use serde::{Deserialize, Serialize};

/// Why the body did not pass, as its node reports it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum RankError {
    Panicked { panic: RemotePanic, at: SystemTime },
    Failed { text: String, place: Option<String>, infrastructure: bool, at: SystemTime },
    Skipped { why: String, at: SystemTime },
}

/// Why a rank did not pass.
#[derive(Clone, Debug)]
pub(crate) enum RankCause {
    Reported(RankError),
    /// The node went down or was lost before it reported a result.
    Lost(Error),
}

/// A rank that did not pass. The first such rank causes all other ranks to be stopped.
#[derive(Clone, Debug)]
pub(crate) struct RankFailure {
    pub(crate) rank: usize,
    pub(crate) node: String,
    pub(crate) cause: RankCause,
    /// A one-line description of each rank that failed after this rank.
    pub(crate) then: Vec<String>,
    /// The ranks that were still running.
    pub(crate) running: Vec<usize>,
}

impl RankFailure {
    /// Names the rank and its node, for the start of a message.
    pub(crate) fn subject(&self) -> String {
        format!("rank {}, `{}`", self.rank, self.node)
    }

    /// A sort key that puts the most likely cause first. Lost nodes come first: a loss is noticed late, after it has
    /// already made other ranks fail. Reported failures follow in order of time. Skips come last, because a skip must
    /// not hide a failure.
    pub(crate) fn order(&self) -> (bool, Option<SystemTime>, usize) {
        let (is_skip, at) = match &self.cause {
            RankCause::Lost(_) => (false, None),
            RankCause::Reported(RankError::Panicked { at, .. } | RankError::Failed { at, .. }) => (false, Some(*at)),
            RankCause::Reported(RankError::Skipped { at, .. }) => (true, Some(*at)),
        };
        (is_skip, at, self.rank)
    }

    /// Whether the machine caused the failure, not the test: a peer that the rank started could not boot.
    pub(crate) fn is_infrastructure(&self) -> bool {
        matches!(self.cause, RankCause::Reported(RankError::Failed { infrastructure: true, .. }))
    }

    pub(crate) fn panic(&self) -> Option<&RemotePanic> {
        match &self.cause {
            RankCause::Reported(RankError::Panicked { panic, .. }) => Some(panic),
            _ => None,
        }
    }

    /// `file:line:column`, if it is known.
    pub(crate) fn location(&self) -> Option<String> {
        match &self.cause {
            RankCause::Reported(RankError::Panicked { panic, .. }) => Some(panic.location().to_owned()),
            RankCause::Reported(RankError::Failed { place, .. }) => place.clone(),
            _ => None,
        }
    }

    /// Describes what went wrong, without the source location and the backtrace.
    pub(crate) fn reason(&self) -> String {
        match &self.cause {
            RankCause::Reported(RankError::Panicked { panic, .. }) => format!("panicked: {}", panic.message()),
            RankCause::Reported(RankError::Failed { text, .. }) => format!("failed: {text}"),
            RankCause::Reported(RankError::Skipped { why, .. }) => format!("skipped: {why}"),
            RankCause::Lost(error) => match error.down_reason() {
                // Omit the node's output, which the report shows elsewhere.
                Some(reason) => format!("went down: {reason}"),
                None => format!("was lost: {error}"),
            },
        }
    }
}

/// Describes the failure, the ranks that failed after it, and those that were still running.
impl fmt::Display for RankFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            RankCause::Reported(RankError::Panicked { panic, .. }) => fmt::Display::fmt(panic, f)?,
            RankCause::Reported(RankError::Failed { text, place: Some(place), .. }) => {
                write!(f, "failed at {place}:\n{text}")?
            }
            _ => f.write_str(&self.reason())?,
        }
        self.then.iter().try_for_each(|then| write!(f, "\nthen {then}"))?;
        let running: Vec<String> = self.running.iter().map(ToString::to_string).collect();
        match &running[..] {
            [] => Ok(()),
            [one] => write!(f, "\nrank {one} had not finished"),
            [others @ .., last] => {
                write!(f, "\nranks {} and {last} had not finished", others.join(", "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use peer_node::diag::error::ErrorKind;

    #[test]
    fn failures_sort_before_skips_and_lost_nodes_first() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let failed = |at| RankError::Failed { text: "no quorum".to_owned(), place: None, infrastructure: false, at };
        let of =
            |rank, cause| RankFailure { rank, node: "a@b".to_owned(), cause, then: Vec::new(), running: Vec::new() };
        let mut all = [
            of(0, RankCause::Reported(RankError::Skipped { why: "not here".to_owned(), at: at(1) })),
            of(1, RankCause::Reported(failed(at(3)))),
            of(2, RankCause::Reported(failed(at(2)))),
            of(3, RankCause::Lost(Error::new(ErrorKind::Timeout, "a call", "it is gone"))),
        ];
        all.sort_by_key(RankFailure::order);
        assert_eq!(all.map(|failed| failed.rank), [3, 2, 1, 0]);
    }
}
