//! The record of a process that exited without being asked to, or that failed while it was stopping.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use crate::api::observation::Observations;
use crate::api::options::Crashes;
use crate::api::verdict::{self, Cause, Ending, Facts, Observation, Verdict};
use crate::diag::explanation::{Explanation, explained};

/// A peer exit that the test did not request, or that did not happen in the way that the test requested.
#[derive(Debug)]
pub(crate) struct UnexpectedExit {
    /// The name of the peer.
    pub(crate) node: String,
    pub(crate) ending: Ending,
    pub(crate) explanation: Option<Explanation>,
    /// When the process began to exit.
    pub(crate) at: Instant,
    pub(crate) is_tool: bool,
    /// The policy for crashes, if the options of the peer set one.
    pub(crate) policy: Option<Crashes>,
    pub(crate) observations: Arc<Observations>,
}

impl UnexpectedExit {
    /// Decides how the exit affects the test, given what the test has observed so far. `default` is the test's crash
    /// policy, which applies if the peer has no policy of its own.
    pub(crate) fn verdict(&self, is_late: bool, default: Crashes) -> Verdict {
        let (observed, policy) = (&self.observations.until(Instant::now()), self.policy.unwrap_or(default));
        verdict::judge(Facts { ending: &self.ending, is_tool: self.is_tool, is_late, observed, policy })
    }

    /// The source location of the fatal panic or crash.
    #[cfg(feature = "test")]
    pub(crate) fn location(&self) -> Option<&peer_base::diag::location::Location> {
        self.explanation.as_ref()?.location.as_ref()
    }

    pub(crate) fn is_crash(&self) -> bool {
        self.ending.cause() != Cause::Finished
    }

    pub(crate) fn was_stopping(&self) -> bool {
        self.ending.cause() == Cause::FailedStop
    }

    /// Describes the exit in one line, without the node name: `went down: exit status 3`.
    pub(crate) fn what_happened(&self) -> String {
        let what = if self.was_stopping() { "did not stop gracefully" } else { "went down" };
        format!("{what}: {}", explained(&self.ending.exit, self.explanation.as_ref()))
    }

    /// Whether this exit can explain a test failure at `time`. It can if the peer had exited by then and the test had
    /// not noticed.
    pub(crate) fn may_explain(&self, time: Instant) -> bool {
        let observed = self.observations.until(time);
        let facts = Facts {
            ending: &self.ending,
            is_tool: self.is_tool,
            is_late: false,
            observed: &observed,
            policy: Crashes::Fail,
        };
        let is_unknown = match self.is_crash() {
            true => verdict::judge(facts) == Verdict::Fails,
            false => observed.iter().all(|seen| *seen == Observation::Output),
        };
        self.at <= time && is_unknown
    }
}

/// Formats the exit in one line.
impl fmt::Display for UnexpectedExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` {}", self.node, self.what_happened())
    }
}
