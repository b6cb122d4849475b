//! Infers the result of a plain test. Libtest does not expose its verdicts, but its exit status shows whether any test
//! has failed.

/// What is known about a plain test when its process exits.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Facts {
    /// Whether the test has panicked or printed a `Failure`. The test may have done so on purpose.
    pub(super) seems_failed: bool,
    pub(super) has_crash: bool,
    /// The process has run no other test.
    pub(super) is_alone: bool,
    pub(super) run: Run,
}

/// What is known about all tests of the process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Run {
    /// Whether libtest has failed at least one test.
    pub(crate) has_failed: bool,
    /// Whether at least one test has shown a sign of failure. If the run failed, that test is assumed to be the reason.
    pub(crate) is_explained: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Conclusion {
    Passed,
    Failed,
    /// The test is not known to have failed, but one of its peers crashed.
    Crashed,
    /// The run failed for an unknown reason. This test may have failed it by returning an error, so the test's
    /// directory is kept.
    Unknown,
}

/// Infers the result of a test from the facts. The first matching rule wins.
pub(super) fn judge(Facts { seems_failed, has_crash, is_alone, run }: Facts) -> Conclusion {
    match run {
        Run { has_failed: true, .. } if seems_failed => Conclusion::Failed,
        _ if has_crash => Conclusion::Crashed,
        Run { has_failed: false, .. } => Conclusion::Passed,
        _ if is_alone => Conclusion::Failed,
        Run { is_explained: false, .. } => Conclusion::Unknown,
        Run { is_explained: true, .. } => Conclusion::Passed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_status_decides_what_a_sign_of_failure_means() {
        let of_run = |has_failed, is_explained| Facts { run: Run { has_failed, is_explained }, ..Facts::default() };
        let (passed, failed) = (of_run(false, true), of_run(true, true));
        assert_eq!(judge(Facts { seems_failed: true, ..passed }), Conclusion::Passed);
        assert_eq!(judge(Facts { seems_failed: true, has_crash: true, ..passed }), Conclusion::Crashed);
        assert_eq!(judge(Facts { seems_failed: true, has_crash: true, ..failed }), Conclusion::Failed);
        assert_eq!(judge(Facts { is_alone: true, ..passed }), Conclusion::Passed);
        assert_eq!(judge(Facts { is_alone: true, ..failed }), Conclusion::Failed);
        assert_eq!(judge(failed), Conclusion::Passed);
        assert_eq!(judge(of_run(true, false)), Conclusion::Unknown);
    }
}
