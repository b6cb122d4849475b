//! Retries: decides whether a failed test runs again, and computes the verdict from all its
//! attempts.

use peer_report::fair_log;
use peer_report::problem::Problem;
use peer_report::report::Attempt;
use peer_report::verdict::TestVerdict;

use crate::declare::Test;
use crate::outcome::AttemptOutcome;

/// How many lines of output are kept from an attempt that is retried.
const KEPT_OUTPUT_LINES: usize = 100;

/// The attempts of a test, and the verdict on them.
pub(super) struct RetryOutcome {
    pub(super) verdict: TestVerdict,
    /// The attempts before the last one. Each keeps only the last lines of its output.
    pub(super) earlier_attempts: Vec<AttemptOutcome>,
    pub(super) last: AttemptOutcome,
}

/// Calls `run_attempt` with the attempt number until the test passes, no retries are left, a retry
/// cannot help, or `should_stop` returns true. `on_retry` receives each failed attempt that will be
/// retried.
pub(super) fn run(
    test: &Test,
    should_stop: impl Fn() -> bool,
    on_retry: impl Fn(AttemptOutcome),
    mut run_attempt: impl FnMut(u32) -> AttemptOutcome,
) -> RetryOutcome {
    let mut earlier_attempts = Vec::new();
    let mut number = 1;
    let mut last = run_attempt(number);
    while number <= test.retries
        && !should_stop()
        && may_pass_on_retry(test, last.attempt.problem.as_ref())
    {
        earlier_attempts.push(abridge(&last));
        on_retry(last);
        number += 1;
        last = run_attempt(number);
    }

    let last_verdict = TestVerdict::from_attempt(test.should_panic, last.attempt.problem.as_ref());
    let verdict = match earlier_attempts.last() {
        Some(_) if last_verdict == TestVerdict::Passed => TestVerdict::Flaky { attempt: number },
        // A skip must not hide an earlier failure. A failed init hook also counts as a skip.
        Some(earlier) if last_verdict.is_skip() => earlier.attempt.verdict(),
        _ => last_verdict,
    };
    RetryOutcome {
        verdict,
        earlier_attempts,
        last,
    }
}

/// Copies the parts of a retried attempt that stay in the test's final report.
fn abridge(outcome: &AttemptOutcome) -> AttemptOutcome {
    let attempt = &outcome.attempt;
    AttemptOutcome::from(Attempt {
        problem: attempt.problem.clone(),
        evidence: attempt.evidence.clone(),
        labels: outcome.labels(),
        output: fair_log::last_lines(&attempt.output, KEPT_OUTPUT_LINES),
        directory: attempt.directory.clone(),
        blocked_threads: attempt.blocked_threads.clone(),
        ..Attempt::default()
    })
}

/// Whether a failed attempt is worth retrying. A failed init hook is retried only if the machine
/// caused the failure.
fn may_pass_on_retry(test: &Test, problem: Option<&Problem>) -> bool {
    match problem {
        problem if test.should_panic.accepts(problem) => false,
        Some(problem @ Problem::Init { .. }) => problem.is_infrastructure(),
        Some(problem) => TestVerdict::from_problem(problem).fails(),
        // The test was expected to panic, but did not.
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict on a test with one retry, whose attempts end with these problems.
    fn verdict(problems: [Option<Problem>; 2]) -> TestVerdict {
        let test = Test {
            retries: 1,
            ..Test::PASSES
        };
        let mut problems = problems.into_iter();
        let attempt = |_| {
            Attempt {
                problem: problems.next().flatten(),
                ..Attempt::default()
            }
            .into()
        };

        run(&test, || false, drop, attempt).verdict
    }

    #[test]
    fn a_skip_does_not_hide_a_failure() {
        let failed = || Problem::error("no quorum");
        let init = |problem| Problem::Init {
            hook: "init_per_testcase".to_owned(),
            problem: Box::new(problem),
        };
        let skip = || Some(Problem::Skipped("not here".to_owned()));
        assert_eq!(
            verdict([Some(failed()), None]),
            TestVerdict::Flaky { attempt: 2 }
        );
        assert_eq!(verdict([Some(failed()), skip()]), TestVerdict::Failed);
        assert_eq!(
            verdict([Some(init(Problem::NotRun("no thread".to_owned()))), skip()]),
            TestVerdict::Infrastructure
        );

        let not_run = Some(init(failed()));
        assert_eq!(verdict([Some(failed()), not_run]), TestVerdict::Failed);
        assert_eq!(
            verdict([skip(), None]),
            TestVerdict::Ignored("not here".to_owned())
        );
    }
}
