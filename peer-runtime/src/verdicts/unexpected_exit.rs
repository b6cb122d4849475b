//! The record of a process that exited without being asked to, or that did not stop as usual.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use super::ending::{ExitCause, ProcessEnding};
use super::observation::{Observation, Observations};
use super::verdict::{
    self, ExitFacts, IncidentFacts, IncidentJudgement, PeerVerdictOptions, ScopeLinkage,
    VerdictContext,
};
use super::warning::IncidentPolicy;
use crate::options::Crashes;
use crate::output::exit_explanation::{ExitExplanation, format_exit};

/// A peer exit that the test did not request, or that did not happen in the way that the test
/// requested.
#[derive(Debug)]
pub struct UnexpectedExit {
    /// The name of the peer.
    pub node: String,
    pub ending: ProcessEnding,
    pub(crate) explanation: Option<ExitExplanation>,
    /// When the process began to exit.
    pub at: Instant,
    pub(crate) peer: PeerVerdictOptions,
    pub observations: Arc<Observations>,
}

impl UnexpectedExit {
    /// Returns the facts about this exit, as if no step of its scope's end had come before it.
    pub(crate) fn facts<'a>(&'a self, observed: &'a [Observation]) -> ExitFacts<'a> {
        ExitFacts {
            ending: &self.ending,
            peer: self.peer,
            follows_scope_end: false,
            follows_teardown: false,
            observed,
        }
    }

    /// The verdict at `time`, if the peer were linked and no policy were set. It shows what the
    /// test knew by then.
    pub(crate) fn default_verdict_at(&self, time: Instant) -> IncidentJudgement {
        let observed = self.observations.until(time);
        let mut facts = self.facts(&observed);
        facts.peer.linkage = ScopeLinkage::Linked;
        facts.peer.crashes = None;

        verdict::judge(
            IncidentFacts::Exit(facts),
            VerdictContext::Test,
            IncidentPolicy::default(),
        )
    }

    /// Whether this is a crash of which the test knows nothing.
    pub fn is_unobserved_crash(&self) -> bool {
        self.was_unobserved_crash_at(Instant::now())
    }

    fn was_unobserved_crash_at(&self, time: Instant) -> bool {
        // By default, a crash fails the test only until the test has observed it.
        self.default_verdict_at(time).fails_as_crash()
    }

    /// Whether this is the exit of a tool that has simply finished, or whose output the test reads.
    pub(crate) fn is_tool_result(&self) -> bool {
        if self.peer.is_tool && !self.is_crash() {
            return true;
        }

        let observed = self.observations.until(Instant::now());
        self.facts(&observed).is_tool_result()
    }

    /// The source location of the fatal panic or crash.
    pub fn location(&self) -> Option<&peer_base::diag::location::Location> {
        self.explanation.as_ref()?.location.as_ref()
    }

    /// Whether the process has done anything other than finish by itself with status 0.
    pub fn is_crash(&self) -> bool {
        self.ending.cause() != ExitCause::Finished
    }

    /// Whether the peer's own option `crashes` says to ignore its exits.
    pub fn is_ignored(&self) -> bool {
        self.peer.crashes == Some(Crashes::Ignore)
    }

    /// Whether the process ended during a stop, but not in the way that the stop intends.
    pub fn was_stopping(&self) -> bool {
        matches!(
            self.ending.cause(),
            ExitCause::FailedStop | ExitCause::UnusualStop
        )
    }

    /// Whether the peer was killed because its stop took too long.
    pub fn has_hung(&self) -> bool {
        self.was_stopping() && self.ending.exceeded_stop_limit().is_some()
    }

    /// Describes the exit in one line, without the node name: `went down: exit status 3`.
    pub fn describe(&self) -> String {
        let event = if self.was_stopping() {
            "did not stop gracefully"
        } else {
            "went down"
        };
        format!(
            "{event}: {}",
            format_exit(&self.ending.exit, self.explanation.as_ref())
        )
    }

    /// Whether this exit can explain a test failure at `time`. It can if the peer had exited by
    /// then and the test had not noticed.
    pub fn may_explain_failure_at(&self, time: Instant) -> bool {
        if self.at > time {
            return false;
        }
        if self.is_crash() {
            return self.was_unobserved_crash_at(time);
        }

        // The process has finished with status 0. The test is unaware of that if it has at most
        // read the output or tried to end the process.
        self.observations
            .until(time)
            .iter()
            .all(|observation| matches!(observation, Observation::Output | Observation::EndAttempt))
    }
}

/// Formats the exit in one line.
impl fmt::Display for UnexpectedExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` {}", self.node, self.describe())
    }
}
