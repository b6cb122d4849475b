//! The verdict on a test, from all its attempts.

use std::time::Duration;

use serde::Serialize;

use super::problem::Problem;

/// The verdict on a test or a hook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum TestVerdict {
    Passed,
    /// The test passed on this attempt, after earlier attempts had failed.
    Flaky {
        attempt: u32,
    },
    Failed,
    TimedOut(Duration),
    /// A node could not boot, which is not the test's fault.
    Infrastructure,
    /// The body passed, but the test fails because its peers leaked processes.
    Leaked,
    /// The body passed, but the test fails because linked peers crashed and the test did not
    /// notice.
    Crashed,
    /// The test has `#[ignore]`, or it called `peer::skip`. The string is the reason, which may be
    /// empty.
    Ignored(String),
    /// The test did not run, because a hook or an earlier test failed.
    Skipped(SkippedBy),
    /// The run was interrupted before the test had ended.
    Interrupted,
}

/// The failure that prevented a test from running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub enum SkippedBy {
    /// The test or group with this name failed earlier in the same sequence.
    Sequence(String),
    /// The enclosing init hook with this path failed.
    Init(String),
}

impl TestVerdict {
    /// The verdict on an attempt that ended with this problem.
    pub fn from_problem(problem: &Problem) -> Self {
        match problem {
            Problem::TimedOut(limit) | Problem::GraceExpired(limit) => Self::TimedOut(*limit),
            // Any problem of the cleanup is a plain failure, unless it is a time-out.
            Problem::End { problem, .. } | Problem::Drop(problem) => {
                match Self::from_problem(problem) {
                    Self::TimedOut(limit) => Self::TimedOut(limit),
                    _ => Self::Failed,
                }
            }
            problem if problem.is_infrastructure() => Self::Infrastructure,
            Problem::Leaked(_) => Self::Leaked,
            Problem::UnnoticedCrash(_) => Self::Crashed,
            Problem::Skipped(reason) => Self::Ignored(reason.clone()),
            Problem::Init { problem, .. } if problem.is_skip() => Self::from_problem(problem),
            Problem::Interrupted => Self::Interrupted,
            _ => Self::Failed,
        }
    }

    /// The verdict on an attempt of a test.
    pub fn from_attempt(should_panic: ShouldPanic, problem: Option<&Problem>) -> Self {
        if should_panic.accepts(problem) {
            return Self::Passed;
        }

        match problem {
            Some(Problem::Init { hook, problem }) if !problem.is_skip() => {
                Self::Skipped(SkippedBy::Init(hook.clone()))
            }
            Some(problem) => Self::from_problem(problem),
            // The test should have panicked.
            None => Self::Failed,
        }
    }

    /// Whether this verdict fails the run.
    pub fn fails(&self) -> bool {
        !self.is_ok() && !self.is_skip()
    }

    /// Whether the test has passed, perhaps only on a retry.
    pub fn is_ok(&self) -> bool {
        matches!(self, Self::Passed | Self::Flaky { .. })
    }

    /// Whether the test was ignored or skipped.
    pub fn is_skip(&self) -> bool {
        matches!(self, Self::Ignored(_) | Self::Skipped(_))
    }
}

/// Whether a test must panic to pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum ShouldPanic {
    /// A panic fails the test.
    No,
    /// The test must panic, with any message.
    Yes,
    /// The test must panic with a message that contains this text.
    With(&'static str),
}

impl ShouldPanic {
    /// Whether a test passes if its attempt ends with `problem`.
    pub fn accepts(self, problem: Option<&Problem>) -> bool {
        let panic_message = problem.and_then(Problem::panic_message);
        match self {
            Self::No => problem.is_none(),
            Self::Yes => panic_message.is_some(),
            Self::With(expected) => panic_message.is_some_and(|message| message.contains(expected)),
        }
    }
}
