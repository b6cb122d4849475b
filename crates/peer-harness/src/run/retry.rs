//! Retries: decides whether a failed test runs again, and computes the verdict from all its
//! attempts.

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

/// Calls `attempt` with the attempt number until the test passes, no retries are left, or
/// `is_pointless` returns true. `retried` receives each failed attempt that will be retried.
pub(super) fn run(
    test: &Test,
    is_pointless: impl Fn() -> bool,
    retried: impl Fn(AttemptOutcome),
    mut attempt: impl FnMut(u32) -> AttemptOutcome,
) -> RetryOutcome {
    let mut attempts: Vec<AttemptOutcome> = Vec::new();
    for number in 1.. {
        let last = attempt(number);
        if number <= test.retries
            && !is_pointless()
            && may_pass_on_retry(test, last.attempt.problem.as_ref())
        {
            let Attempt {
                problem,
                evidence,
                output,
                directory,
                blocked,
                ..
            } = &last.attempt;
            attempts.push(AttemptOutcome::from(Attempt {
                problem: problem.clone(),
                evidence: evidence.clone(),
                labels: last.labels(),
                output: output[output.len().saturating_sub(KEPT_OUTPUT_LINES)..].to_vec(),
                directory: directory.clone(),
                blocked: blocked.clone(),
                ..Attempt::default()
            }));
            retried(last);
            continue;
        }
        let failed_before = attempts.last().map(|outcome| outcome.attempt.verdict());
        let verdict = match (
            TestVerdict::of_attempt(test.should_panic, last.attempt.problem.as_ref()),
            failed_before,
        ) {
            (TestVerdict::Passed, Some(_)) => TestVerdict::Flaky { attempt: number },
            // If an earlier attempt failed, keep that failure even if the last attempt was skipped
            // or its init hook failed.
            (verdict, Some(failed)) if verdict.is_skip() => failed,
            (verdict, _) => verdict,
        };
        return RetryOutcome {
            verdict,
            earlier_attempts: attempts,
            last,
        };
    }
    unreachable!("the loop returns after the last retry")
}

/// Whether a failed attempt is worth retrying. A failed init hook is retried only if the machine
/// caused the failure.
fn may_pass_on_retry(test: &Test, problem: Option<&Problem>) -> bool {
    match problem {
        problem if test.should_panic.accepts(problem) => false,
        Some(problem @ Problem::Init { .. }) => problem.is_infrastructure(),
        Some(problem) => TestVerdict::of(problem).fails(),
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(faults: [Option<Problem>; 2]) -> TestVerdict {
        let test = Test {
            retries: 1,
            ..Test::PASSES
        };
        let mut faults = faults.into_iter();
        let attempt = |_| {
            Attempt {
                problem: faults.next().flatten(),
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
