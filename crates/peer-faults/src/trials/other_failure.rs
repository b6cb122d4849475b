//! Decides whether a run of the shrinker that has failed with another cause shows a defect.
//!
//! The shrinker removes faults and repeats others, so its schedules are not what the test was
//! written for. A correct system must still not crash, stall or give a wrong reply. But the test
//! may assert that a fault has happened, or limit its own time. So a failure of the test's own code
//! needs *control runs*, which have no faults. If they pass, the faults have caused the failure.

use peer_base::diag::violation_kind::ViolationKind;
use peer_harness::run::nemesis::AttemptContext;
use peer_report::problem::Problem;
use peer_report::verdict::TestVerdict;

use super::cause::FailureCause;
use super::run::{FinishedRun, RunMode, discard_outcome, run_test};
use crate::nemesis::drawing::shrink::ShrinkJob;
use crate::nemesis::{NemesisFailure, Trial};

/// How many causes an [`OtherCauses`] holds.
const MAX_OTHER_CAUSES: usize = 5;

/// A few distinct causes with which runs of the shrinker have failed.
#[derive(Default)]
pub(super) struct OtherCauses(Vec<FailureCause>);

impl OtherCauses {
    pub(super) fn contains(&self, cause: &FailureCause) -> bool {
        self.0.contains(cause)
    }

    /// Returns whether the cause was added, which requires that it is new and within the limit.
    pub(super) fn add(&mut self, cause: &FailureCause) -> bool {
        if self.contains(cause) || self.0.len() >= MAX_OTHER_CAUSES {
            return false;
        }
        self.0.push(cause.clone());
        true
    }
}

/// A run of the shrinker that has not failed with the cause that is being shrunk.
pub(super) struct OtherFailure {
    pub(super) run: FinishedRun,
    pub(super) cause: FailureCause,
    pub(super) job: ShrinkJob,
    /// Whether even one pass of the schedule may be longer than the test has asked for.
    pub(super) may_be_long: bool,
}

/// What such a failure says about the system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Defect,
    /// The failure is due to the schedule of the shrinker.
    Artifact,
    Unclear,
}

/// What is known about such a failure, besides its cause.
#[derive(Clone, Copy, Default)]
struct FailureFacts {
    nemesis_failure: Option<NemesisFailure>,
    has_nemesis_passed: bool,
    /// Whether the test has got the error of a node's panic, crash or failed boot.
    is_node_failure: bool,
    /// Whether strict mode has only objected that the run proves too little.
    is_about_pass: bool,
    /// Whether the run may have been longer than the test has asked for.
    may_be_overlong: bool,
}

impl OtherFailure {
    /// Returns the meaning of the failure, or `None` if that needs control runs.
    pub(super) fn evident_meaning(&self) -> Option<Meaning> {
        let problem = self.run.outcome.attempt.problem.as_ref();
        let facts = FailureFacts {
            nemesis_failure: self.run.trial.nemesis_failure.get().copied(),
            has_nemesis_passed: self.run.has_nemesis_passed(),
            is_node_failure: problem
                .and_then(Problem::library_error)
                .is_some_and(|error| error.is_node_failure),
            is_about_pass: matches!(
                problem,
                Some(Problem::Warned {
                    is_about_pass: true,
                    ..
                })
            ),
            may_be_overlong: self.may_be_long || self.job.is_repeated(),
        };
        evident_meaning(&self.cause, facts)
    }

    /// Finds the meaning of the failure with control runs. None begins unless `may_run` is true.
    ///
    /// The first one is as short as possible, in case the test needs more faults or more time. If
    /// the failure may have needed time instead, the second takes as long as the failed run did.
    /// That would prove nothing after a time-out, because any run of that length times out.
    pub(super) fn run_controls(
        &self,
        context: &AttemptContext<'_>,
        may_run: impl Fn() -> bool,
    ) -> Meaning {
        let mut times = vec![self.job.schedule.rest];
        let may_need_time = self.job.is_repeated() || !self.run.has_nemesis_passed();
        if may_need_time && !matches!(self.run.verdict, TestVerdict::TimedOut(_)) {
            times.push(self.run.outcome.attempt.took);
        }

        for time in times {
            if !may_run() {
                return Meaning::Unclear;
            }

            let trial = Trial {
                candidate: Some(self.job.schedule_without_faults(time)),
                round_seed: self.run.trial.round_seed,
                ..Trial::default()
            };
            let control = run_test(context, trial, RunMode::QuietAllowingIdleFaults);
            let meaning = meaning_of_control(RunEnd::of(&self.run), RunEnd::of(&control));
            discard_outcome(control.outcome, context);
            if meaning != Meaning::Defect {
                return meaning;
            }
        }
        Meaning::Defect
    }

    /// Leaves a bundle and prints a line if `is_wanted`, and otherwise removes the run's directory.
    /// The run is no result of the test.
    pub(super) fn keep_bundle_if(self, is_wanted: bool, context: &AttemptContext<'_>) {
        let mut run = self.run;
        if is_wanted {
            let can_shrink = true;
            run.add_replay_command(context, can_shrink);
            context.report_shrinking_failure(run.outcome, run.verdict);
        } else {
            discard_outcome(run.outcome, context);
        }
    }
}

fn evident_meaning(cause: &FailureCause, facts: FailureFacts) -> Option<Meaning> {
    let (verdict, is_timeout) = match cause {
        FailureCause::Inconclusive => return Some(Meaning::Artifact),
        FailureCause::Warned(_) if facts.is_about_pass => return Some(Meaning::Artifact),
        // The test's own assertions may also be in a node, or in a rule for its history.
        FailureCause::InNode(_) if facts.has_nemesis_passed => return None,
        FailureCause::InvalidHistory {
            kind: ViolationKind::CustomRule,
            ..
        } => return None,
        FailureCause::InNode(_)
        | FailureCause::Exit(_)
        | FailureCause::InvalidHistory { .. }
        | FailureCause::Warned(_) => return Some(Meaning::Defect),
        FailureCause::InTest {
            verdict,
            is_timeout,
            ..
        } => (verdict, *is_timeout),
    };

    match (verdict, facts.nemesis_failure) {
        (TestVerdict::Infrastructure, _) => Some(Meaning::Unclear),
        (TestVerdict::Crashed | TestVerdict::Leaked, _) => Some(Meaning::Defect),
        (TestVerdict::TimedOut(_), _) if facts.may_be_overlong => Some(Meaning::Artifact),
        (_, Some(NemesisFailure::TestedNothing)) => Some(Meaning::Artifact),
        (_, Some(NemesisFailure::Stall)) if is_timeout => Some(Meaning::Defect),
        _ if facts.is_node_failure => Some(Meaning::Defect),
        _ => None,
    }
}

/// How far a run has come.
#[derive(Clone, Copy)]
struct RunEnd<'a> {
    has_nemesis_passed: bool,
    has_passed: bool,
    cause: Option<&'a FailureCause>,
}

impl<'a> RunEnd<'a> {
    fn of(run: &'a FinishedRun) -> Self {
        Self {
            has_nemesis_passed: run.has_nemesis_passed(),
            has_passed: run.verdict.is_ok(),
            cause: run.cause.as_ref(),
        }
    }
}

/// Returns what one control run says about the failure of `suspect`. To confirm a defect, it must
/// have come further than that run.
fn meaning_of_control(suspect: RunEnd<'_>, control: RunEnd<'_>) -> Meaning {
    // Warnings fail a test only after its code has passed.
    let has_passed = control.has_passed || matches!(control.cause, Some(FailureCause::Warned(_)));
    let has_come_further = control.has_nemesis_passed && !suspect.has_nemesis_passed;

    if control.cause == suspect.cause {
        Meaning::Artifact
    } else if has_passed || has_come_further {
        Meaning::Defect
    } else {
        Meaning::Unclear
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use peer_base::diag::location::Location;

    use super::Meaning::{Artifact, Defect, Unclear};
    use super::*;

    fn in_test(verdict: TestVerdict, line: u32, is_timeout: bool) -> FailureCause {
        FailureCause::InTest {
            verdict,
            location: Location::parse(&format!("test.rs:{line}")),
            is_timeout,
        }
    }

    #[test]
    fn only_a_failure_of_the_tests_own_code_needs_control_runs() {
        let assertion = in_test(TestVerdict::Failed, 1, false);
        let expired_wait = in_test(TestVerdict::Failed, 1, true);
        let timetrap = in_test(TestVerdict::TimedOut(Duration::ZERO), 1, false);
        let no_boot = in_test(TestVerdict::Infrastructure, 1, false);
        let exit = FailureCause::Exit("status 1".to_owned());
        let warned = FailureCause::Warned(String::new());
        let in_node = FailureCause::InNode(Location::parse("node.rs:1").unwrap());
        let invalid = |kind| FailureCause::InvalidHistory { kind, rule: None };

        let plain = FailureFacts::default();
        let after_nemesis = FailureFacts {
            has_nemesis_passed: true,
            ..plain
        };
        let overlong = FailureFacts {
            may_be_overlong: true,
            ..plain
        };
        let about_pass = FailureFacts {
            is_about_pass: true,
            ..plain
        };
        let failed_restart = FailureFacts {
            is_node_failure: true,
            ..plain
        };
        let noticed = |failure| FailureFacts {
            nemesis_failure: Some(failure),
            ..plain
        };

        for (cause, facts, expected) in [
            (&exit, overlong, Some(Defect)),
            (&warned, plain, Some(Defect)),
            (&assertion, failed_restart, Some(Defect)),
            (&expired_wait, noticed(NemesisFailure::Stall), Some(Defect)),
            (&FailureCause::Inconclusive, plain, Some(Artifact)),
            (&warned, about_pass, Some(Artifact)),
            (&timetrap, overlong, Some(Artifact)),
            (
                &assertion,
                noticed(NemesisFailure::TestedNothing),
                Some(Artifact),
            ),
            (&no_boot, failed_restart, Some(Unclear)),
            (&in_node, plain, Some(Defect)),
            (
                &invalid(ViolationKind::LostWrite),
                after_nemesis,
                Some(Defect),
            ),
            (&in_node, after_nemesis, None),
            (&invalid(ViolationKind::CustomRule), after_nemesis, None),
            (&assertion, plain, None),
            (&assertion, noticed(NemesisFailure::Stall), None),
            (&expired_wait, plain, None),
            (&timetrap, plain, None),
        ] {
            assert_eq!(evident_meaning(cause, facts), expected, "{cause:?}");
        }
    }

    #[test]
    fn only_a_control_run_that_comes_further_confirms_a_defect() {
        let [assertion, other_assertion] =
            [1, 2].map(|line| in_test(TestVerdict::Failed, line, false));
        let warned = FailureCause::Warned(String::new());
        let after_nemesis = |cause| RunEnd {
            has_nemesis_passed: true,
            has_passed: false,
            cause,
        };
        let in_nemesis = |cause| RunEnd {
            has_nemesis_passed: false,
            ..after_nemesis(cause)
        };
        let passed = RunEnd {
            has_passed: true,
            ..after_nemesis(None)
        };
        let interrupted = in_nemesis(None);

        for (control, for_late_suspect, for_early_suspect) in [
            (passed, Defect, Defect),
            (after_nemesis(Some(&warned)), Defect, Defect),
            (after_nemesis(Some(&assertion)), Artifact, Artifact),
            (after_nemesis(Some(&other_assertion)), Unclear, Defect),
            (in_nemesis(Some(&other_assertion)), Unclear, Unclear),
            (interrupted, Unclear, Unclear),
        ] {
            let suspects = [
                after_nemesis(Some(&assertion)),
                in_nemesis(Some(&assertion)),
            ];
            assert_eq!(
                suspects.map(|suspect| meaning_of_control(suspect, control)),
                [for_late_suspect, for_early_suspect],
                "{:?}",
                control.cause
            );
        }
    }
}
