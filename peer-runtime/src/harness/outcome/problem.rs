//! Why an attempt of a test or a hook did not pass.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use peer_base::util::timeouts;
use peer_node::diag::error::Error;

use super::rank_failure::RankFailure;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::warning::Warning;
use crate::diag::foreign::client_errors::mentions_timeout;
use crate::diag::leak::Leak;
use crate::harness::declare::BodyError;
use crate::scope::Panicked;

/// Why an attempt of a test or a hook did not pass.
#[derive(Clone, Debug)]
pub(crate) enum Problem {
    /// The body panicked.
    Panicked(PanicProblem),
    /// The body returned an error.
    Returned(BodyError),
    /// The body did not pass in one of the nodes.
    Rank(Box<RankFailure>),
    /// One of the nodes did not boot.
    Boot(Error),
    /// A linked peer went down. The string describes the peer's exit.
    Crashed(String),
    /// The test or hook exceeded its timetrap.
    TimedOut(Duration),
    /// Cleanup did not finish within the grace period after an interrupt.
    GraceExpired(Duration),
    /// The test passed, but its peers leaked processes.
    Leaked(Vec<Leak>),
    /// The test passed, but linked peers crashed and the test did not notice.
    UnnoticedCrash(Vec<Arc<UnexpectedExit>>),
    /// The test passed, but strict mode forbids these warnings.
    Warned { lines: Vec<String>, kinds: Vec<Warning> },
    /// The body called `peer::skip` with this reason.
    Skipped(String),
    /// A hook before the test did not pass.
    Init { hook: String, problem: Box<Self> },
    /// The test passed or was skipped, but a hook after it failed.
    End { hook: String, after_skip: bool, problem: Box<Self> },
    /// Dropping the fixture of a hook failed.
    Drop(Box<Self>),
    /// The run was interrupted.
    Interrupted,
    /// The thread or the runtime for the attempt could not be started.
    NotRun(String),
}

/// A panic.
#[derive(Clone, Debug)]
pub(crate) struct PanicProblem {
    pub(crate) message: String,
    /// When the panic happened. This field and `location` are set only if this crate's panic hook saw the panic.
    pub(crate) at: Option<SystemTime>,
    pub(crate) location: Option<String>,
    /// The panic with its backtrace, if panics are recorded for the report.
    pub(crate) recorded: Option<Box<Panicked>>,
}

impl Problem {
    /// The underlying problem, without the wrappers that say in which hook it happened.
    pub(crate) fn innermost(&self) -> &Self {
        match self {
            Self::Init { problem, .. } | Self::End { problem, .. } | Self::Drop(problem) => problem.innermost(),
            problem => problem,
        }
    }

    /// Whether the test or an init hook called `peer::skip`.
    pub(crate) fn is_skip(&self) -> bool {
        match self {
            Self::Skipped(_) => true,
            Self::Init { problem, .. } => problem.is_skip(),
            _ => false,
        }
    }

    /// When the problem happened: the time of the panic, or of the `?` that returned the error. Returns the current
    /// time if that is unknown.
    pub(crate) fn at(&self) -> Instant {
        let at = match self.innermost() {
            Self::Panicked(panic) => panic.at,
            Self::Returned(BodyError::Failed { at, .. } | BodyError::Other(_, at)) => Some(*at),
            _ => None,
        };
        let since = at.and_then(|at| at.elapsed().ok()).unwrap_or_default();
        Instant::now().checked_sub(since).unwrap_or_else(Instant::now)
    }

    /// Whether an event on a node may have caused this problem.
    pub(crate) fn may_have_cause(&self) -> bool {
        use Problem::{Boot, Interrupted, Panicked, Rank, Returned, TimedOut};
        matches!(self.innermost(), Panicked(_) | Returned(_) | Rank(_) | Boot(_) | TimedOut(_) | Interrupted)
    }

    /// Whether the harness stopped waiting for the body before the body had ended.
    pub(crate) fn is_abandoned(&self) -> bool {
        matches!(self.innermost(), Self::TimedOut(_) | Self::GraceExpired(_) | Self::Crashed(_) | Self::Interrupted)
    }

    /// Whether the test waited for something that did not happen in time.
    pub(crate) fn is_timeout(&self) -> bool {
        let says_so = || mentions_timeout(&self.innermost().to_string());
        match self.innermost() {
            Self::TimedOut(_) | Self::Interrupted => true,
            Self::Returned(error) => {
                error.error().map_or_else(says_so, |error| error.is_timeout() || error.is_barrier())
            }
            Self::Panicked(_) => says_so(),
            // Search only the reason: the full text contains the test and module names, which could mention a timeout.
            Self::Rank(failure) => mentions_timeout(&failure.reason()),
            _ => false,
        }
    }

    /// Returns the underlying `peer::Error`, if there is one.
    pub(crate) fn error(&self) -> Option<&Error> {
        match self.innermost() {
            Self::Returned(error) => error.error(),
            Self::Boot(error) => Some(error),
            _ => None,
        }
    }

    /// The panic message, if the test body itself panicked, either in this process or in a node.
    pub(crate) fn panic_message(&self) -> Option<&str> {
        match self {
            Self::Panicked(panic) => Some(&panic.message),
            Self::Rank(failure) => failure.panic().map(|panic| panic.message()),
            _ => None,
        }
    }

    /// The recorded panic that caused the problem.
    pub(crate) fn recorded_panic(&self) -> Option<&Panicked> {
        match self.innermost() {
            Self::Panicked(panic) => panic.recorded.as_deref(),
            _ => None,
        }
    }

    /// Whether the machine caused the problem, not the test: a peer could not boot, or no thread could be started.
    pub(crate) fn is_infrastructure(&self) -> bool {
        match self {
            Self::Boot(_) | Self::NotRun(_) => true,
            Self::Returned(error) => error.error().is_some_and(Error::is_infrastructure),
            Self::Rank(failure) => failure.is_infrastructure(),
            Self::Init { problem, .. } => problem.is_infrastructure(),
            _ => false,
        }
    }

    /// `file:line:column`, if it is known.
    pub(crate) fn location(&self) -> Option<String> {
        match self.innermost() {
            Self::Panicked(panic) => panic.location.clone(),
            Self::Returned(BodyError::Failed { location, .. }) => Some(location.clone()),
            Self::Rank(failure) => failure.location(),
            _ => None,
        }
    }

    /// Removes the hint that suggests a longer time limit.
    pub(crate) fn without_timeout_hint(mut self) -> Self {
        if let Self::Returned(BodyError::Error(error) | BodyError::Failed { error: Some(error), .. }) = &mut self {
            *error = error.clone().without_timeout_hint();
        }
        self
    }

    /// Attributes the problem to `hook`, an init hook that ran before the test.
    pub(crate) fn in_init(self, hook: String) -> Self {
        match self {
            Self::Interrupted | Self::NotRun(_) => self,
            problem => Self::Init { hook, problem: Box::new(problem) },
        }
    }
}

/// Describes the problem without its location.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Panicked(panic) => f.write_str(&panic.message),
            // Omit the node output from the error, because the report shows it elsewhere.
            Self::Returned(error) => match (error.error(), error) {
                (Some(error), _) => write!(f, "{}", error.clone().without_output()),
                (None, BodyError::Failed { text, .. } | BodyError::Other(text, _)) => f.write_str(text),
                (None, BodyError::Error(error)) => write!(f, "{error}"),
            },
            Self::Rank(failure) => write!(f, "{} {}", failure.subject(), failure.reason()),
            Self::Boot(error) => write!(f, "{}", error.clone().without_output()),
            Self::Crashed(report) => write!(f, "a node went down: {report}"),
            Self::TimedOut(limit) => write!(f, "timed out after {}", timeouts::display(*limit)),
            Self::GraceExpired(limit) => {
                write!(f, "still running {} after the interrupt", timeouts::display(*limit))
            }
            Self::Leaked(leaks) => {
                f.write_str("its nodes leaked processes: ")?;
                leaks
                    .iter()
                    .enumerate()
                    .try_for_each(|(at, leak)| write!(f, "{}{leak}", if at == 0 { "" } else { "; " }))
            }
            Self::UnnoticedCrash(exits) => {
                let lines: Vec<String> = exits.iter().map(ToString::to_string).collect();
                f.write_str(&lines.join("\n"))?;
                if exits.iter().any(|exit| !exit.was_stopping()) {
                    f.write_str("\n  help: if the test expects this exit, wait for it with the peer's `gone()`")?;
                }
                if exits.iter().any(|exit| exit.was_stopping()) {
                    f.write_str("\n  help: if the test expects this exit, call `exit_status()` after `stop()`")?;
                }
                Ok(())
            }
            Self::Warned { lines, kinds } => write!(f, "{}\n  help: {}", lines.join("\n"), Warning::hint(kinds)),
            Self::Skipped(why) => f.write_str(why),
            Self::Init { problem, .. } if problem.is_skip() => write!(f, "{problem}"),
            Self::Init { hook, problem } | Self::End { hook, problem, .. } => write!(f, "{hook} failed: {problem}"),
            Self::Drop(problem) => write!(f, "the `Drop` of its fixture failed: {problem}"),
            Self::Interrupted => f.write_str("the run was interrupted"),
            Self::NotRun(error) => write!(f, "could not run: {error}"),
        }
    }
}
