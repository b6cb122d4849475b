//! Decides whether two failures are the same. The shrinker and a campaign compare failures.
//!
//! One bug can fail a test at several lines: a panic in a node may show as a stall, or as an error
//! of the last reads. So the test's own line counts only if nothing earlier is known.

use peer_base::diag::location::Location;
use peer_report::cause::first_cause::{CauseClass, Finding};
use peer_report::problem::Problem;
use peer_report::report::Attempt;
use peer_report::verdict::TestVerdict;
use peer_runtime::verdicts::incident::Incident;

use crate::history::Verdict;
use crate::nemesis::Trial;

/// Why a run has failed. Two failures are the same if their causes are equal. The first variant
/// that applies is used.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum FailureCause {
    /// A node panicked, crashed or deadlocked here.
    InNode(Location),
    /// A node went down with this status, at an unknown place.
    Exit(String),
    InvalidHistory,
    /// Strict mode has forbidden warnings. The text is the hint of that failure, which is equal for
    /// the same kinds of warnings.
    Warned(String),
    /// The check of a history was vacuous or undecided.
    Inconclusive,
    InTest {
        verdict: TestVerdict,
        location: Option<Location>,
        /// A crashed node and a cluster that does not recover both fail the test at the call of
        /// `Nemesis::run`. This field distinguishes the two failures.
        is_timeout: bool,
    },
}

impl FailureCause {
    /// Finds the cause of a failed attempt, to which its histories must already have been added.
    pub(super) fn find(attempt: &Attempt, verdict: TestVerdict, trial: &Trial) -> Self {
        let crash = trial.crash.get();
        let proven_cause = attempt
            .diagnosis()
            .cause
            .filter(|cause| cause.class() == CauseClass::Proof);
        let proof = proven_cause.as_ref().and_then(|cause| cause.main_finding());

        let location_in_node = proof
            .and_then(first_location)
            .or_else(|| crash?.location())
            .or_else(|| node_location_in_problem(attempt));
        if let Some(location) = location_in_node {
            return Self::InNode(location);
        }

        if let Some(crash) = crash
            && let Incident::Exit(exit) = &crash.incident
        {
            return Self::Exit(exit.ending.exit.to_string());
        }
        if let Some(Finding::Exit(exit)) = proof {
            return Self::Exit(exit.status.clone());
        }
        if !attempt.bundle.violation.headline.is_empty() {
            return Self::InvalidHistory;
        }

        match attempt.problem.as_ref() {
            Some(Problem::Warned { hint, .. }) => Self::Warned(hint.clone()),
            Some(problem) if is_inconclusive_check(problem, trial) => Self::Inconclusive,
            problem => Self::InTest {
                verdict,
                location: problem.and_then(Problem::location).cloned(),
                is_timeout: problem
                    .and_then(Problem::library_error)
                    .is_some_and(|error| error.is_timeout),
            },
        }
    }
}

fn first_location(finding: &Finding) -> Option<Location> {
    let sites = finding.sites();
    let &(_, location) = sites.first()?;
    Some(location.clone())
}

/// Whether `problem` is the error of a vacuous or undecided check of one of the trial's histories.
fn is_inconclusive_check(problem: &Problem, trial: &Trial) -> bool {
    trial
        .histories
        .lock()
        .iter()
        .filter_map(|history| history.checked())
        .any(|checked| match &checked.verdict {
            Verdict::Vacuous(why) | Verdict::Undecided(why) => problem.message().contains(why),
            _ => false,
        })
}

/// Returns the location in a node that the test's failure names, if that failure is the node's
/// panic or crash.
fn node_location_in_problem(attempt: &Attempt) -> Option<Location> {
    let problem = attempt.problem.as_ref()?.innermost();
    let is_about_node = matches!(problem, Problem::UnnoticedCrash(_) | Problem::Warned { .. });
    let is_explained = attempt
        .evidence
        .as_ref()
        .is_some_and(|evidence| evidence.symptom.states_own_cause);
    if !is_about_node && !is_explained {
        return None;
    }

    // The problem's own location is in the test.
    problem
        .locations()
        .into_iter()
        .find(|location| Some(location) != problem.location())
}
