//! Decides what became of a plain test. Libtest tells no verdict, but its exit status says whether any test has failed.

/// What is known about a plain test when its process exits.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Facts {
    /// It has panicked, or printed a `Failure`. That may be what it was meant to do.
    pub(super) seems_failed: bool,
    pub(super) has_crash: bool,
    /// The process has run no other test.
    pub(super) is_alone: bool,
    pub(super) run: Run,
}

/// What is known about all tests of the process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Run {
    /// Libtest has failed some test.
    pub(crate) has_failed: bool,
    /// Some test has shown a sign of failure.
    pub(crate) is_explained: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Conclusion {
    Passed,
    Failed,
    /// Only the crash of a peer is known to fail it.
    Crashed,
    /// It may be the test that has returned an error, so it keeps its directory.
    Unknown,
}

/// Applies the first rule that fits.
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
