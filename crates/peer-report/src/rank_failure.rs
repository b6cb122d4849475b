//! Why an `everywhere` test did not pass on one of its ranks.

use std::fmt;
use std::time::SystemTime;

use peer_base::diag::location::Location;
use serde::Serialize;

/// Why a rank did not pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub enum RankCause {
    Panicked,
    #[default]
    Failed,
    Skipped,
    /// The node went down before it reported a result.
    Down,
    /// The node did not report a result for another reason.
    Lost,
}

/// A rank that did not pass. The first such rank causes all other ranks to be stopped.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RankFailure {
    pub rank: usize,
    pub node: String,
    pub cause: RankCause,
    /// The message of the panic or the error, the reason for the skip, or the exit reason.
    pub message: String,
    /// When the rank failed, if it has reported that itself.
    pub at: Option<SystemTime>,
    pub location: Option<Location>,
    pub backtrace: Option<String>,
    /// Whether the machine caused the failure, not the test: a peer that the rank started could not
    /// boot.
    pub is_infrastructure: bool,
    /// A one-line description of each rank that failed after this rank.
    pub later_failures: Vec<String>,
    /// The ranks that were still running.
    pub running: Vec<usize>,
}

impl RankFailure {
    /// Names the rank and its node, for the start of a message.
    pub fn subject(&self) -> String {
        format!("rank {}, `{}`", self.rank, self.node)
    }

    /// A sort key that puts the most likely cause first.
    ///
    /// Lost nodes, which have no time, come first: a loss is noticed late, after it has already
    /// made other ranks fail. Reported failures follow in order of time. Skips come last, because a
    /// skip must not hide a failure.
    pub fn sort_key(&self) -> (bool, Option<SystemTime>, usize) {
        (self.cause == RankCause::Skipped, self.at, self.rank)
    }

    pub fn is_panic(&self) -> bool {
        self.cause == RankCause::Panicked
    }

    /// Describes what went wrong, without the source location and the backtrace.
    pub fn reason(&self) -> String {
        format!("{}: {}", self.verb(), self.message)
    }

    /// Like [`reason`](Self::reason), but with the source location.
    pub(crate) fn located_reason(&self) -> String {
        match &self.location {
            Some(location) => format!("{} at {location}:\n{}", self.verb(), self.message),
            None => self.reason(),
        }
    }

    fn verb(&self) -> &'static str {
        match self.cause {
            RankCause::Panicked => "panicked",
            RankCause::Failed => "failed",
            RankCause::Skipped => "skipped",
            RankCause::Down => "went down",
            RankCause::Lost => "was lost",
        }
    }
}

/// Describes the failure, the ranks that failed after it, and those that were still running.
impl fmt::Display for RankFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.located_reason())?;
        if let Some(backtrace) = &self.backtrace {
            write!(f, "\nremote backtrace:\n{backtrace}")?;
        }
        for later_failure in &self.later_failures {
            write!(f, "\nthen {later_failure}")?;
        }
        if !self.running.is_empty() {
            write!(f, "\n{} had not finished", list_ranks(&self.running))?;
        }
        Ok(())
    }
}

/// Names ranks in a sentence, as in "rank 1" or "ranks 0, 2 and 3".
pub fn list_ranks(ranks: &[usize]) -> String {
    let ranks: Vec<String> = ranks.iter().map(ToString::to_string).collect();
    match &ranks[..] {
        [] => "no rank".to_owned(),
        [one] => format!("rank {one}"),
        [others @ .., last] => format!("ranks {} and {last}", others.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn failures_sort_before_skips_and_lost_nodes_first() {
        let at = |seconds| Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));
        let failure = |rank, cause, at| RankFailure {
            rank,
            cause,
            at,
            ..RankFailure::default()
        };
        let mut all = [
            failure(0, RankCause::Skipped, at(1)),
            failure(1, RankCause::Failed, at(3)),
            failure(2, RankCause::Failed, at(2)),
            failure(3, RankCause::Lost, None),
        ];
        all.sort_by_key(RankFailure::sort_key);
        assert_eq!(all.map(|failed| failed.rank), [3, 2, 1, 0]);
    }
}
