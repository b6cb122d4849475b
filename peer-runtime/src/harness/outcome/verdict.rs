//! The verdict on a test, from all its attempts.

use std::time::Duration;

use super::problem::Problem;
use crate::harness::declare::{ShouldPanic, Test};

/// The verdict on a test or a hook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Passed,
    /// It passed on this attempt, after earlier ones failed.
    Flaky {
        attempt: u32,
    },
    Failed,
    TimedOut(Duration),
    /// A node could not boot, which is not the test's fault.
    Infrastructure,
    /// It passed, but fails because its peers leaked processes.
    Leaked,
    /// It passed, but fails because linked peers crashed and it did not notice.
    Crashed,
    /// It has `#[ignore]` (the reason may be empty), or it called `peer::skip`.
    Ignored(String),
    /// It did not run, because something else failed.
    Skipped(SkippedBy),
    /// The run was interrupted before the test had ended.
    Interrupted,
}

/// What failed, so that a test did not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SkippedBy {
    /// A test or group before it in a sequence. Holds its name.
    Sequence(String),
    /// An init above it. Holds its path.
    Init(String),
}

impl Verdict {
    /// The verdict on an attempt that ended with this problem.
    pub(crate) fn of(problem: &Problem) -> Self {
        match problem {
            Problem::TimedOut(limit) | Problem::GraceExpired(limit) => Self::TimedOut(*limit),
            Problem::End { problem, .. } | Problem::Drop(problem) => match Self::of(problem) {
                timed_out @ Self::TimedOut(_) => timed_out,
                _ => Self::Failed,
            },
            problem if problem.is_infrastructure() => Self::Infrastructure,
            Problem::Leaked(_) => Self::Leaked,
            Problem::UnnoticedCrash(_) => Self::Crashed,
            Problem::Skipped(why) => Self::Ignored(why.clone()),
            Problem::Init { problem, .. } if problem.is_skip() => Self::of(problem),
            Problem::Interrupted => Self::Interrupted,
            _ => Self::Failed,
        }
    }

    /// The verdict on an attempt of `test`.
    pub(crate) fn of_attempt(test: &Test, problem: Option<&Problem>) -> Self {
        match problem {
            problem if passes(test, problem) => Self::Passed,
            Some(Problem::Init { hook, problem }) if !problem.is_skip() => Self::Skipped(SkippedBy::Init(hook.clone())),
            Some(problem) => Self::of(problem),
            None => Self::Failed,
        }
    }

    /// The verdict on a test with `#[ignore]`.
    pub(crate) fn ignored(test: &Test) -> Self {
        Self::Ignored(test.ignore.unwrap_or_default().to_owned())
    }

    /// Whether this verdict fails the run.
    pub(crate) fn fails(&self) -> bool {
        !self.is_ok() && !self.is_skip()
    }

    pub(crate) fn is_ok(&self) -> bool {
        matches!(self, Self::Passed | Self::Flaky { .. })
    }

    pub(crate) fn is_skip(&self) -> bool {
        matches!(self, Self::Ignored(_) | Self::Skipped(_))
    }
}

/// Whether `test` passes if it ends with this problem, or with none.
pub(crate) fn passes(test: &Test, problem: Option<&Problem>) -> bool {
    match (test.should_panic, problem) {
        (ShouldPanic::No, None) => true,
        (ShouldPanic::Yes, Some(problem)) => problem.panic_message().is_some(),
        (ShouldPanic::With(expected), Some(problem)) => {
            problem.panic_message().is_some_and(|message| message.contains(expected))
        }
        _ => false,
    }
}
