//! Decides whether two failures are the same. The shrinker and a campaign ask this.
//!
//! One bug can fail a test at several lines: a panic in a node may show as a stall, or as an error
//! of the last reads. So the test's own line counts only if nothing earlier is known.

use peer_base::diag::location::Location;
use peer_report::cause::first_cause::{Class, Finding};
use peer_report::problem::Problem;
use peer_report::report::Attempt;
use peer_report::verdict::TestVerdict;
use peer_runtime::verdicts::incident::Incident;

use crate::history::Verdict;
use crate::nemesis::Trial;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Cause {
    /// A node panicked, crashed or deadlocked here.
    InNode(Location),
    /// A node went down with this status, at an unknown place.
    Exit(String),
    InvalidHistory,
    /// The check of a history was vacuous or undecided.
    Inconclusive,
    /// Strict mode has forbidden warnings. The text is equal for the same kinds of warnings.
    Warned(String),
    InTest {
        verdict: TestVerdict,
        location: Option<Location>,
        /// A crashed node and a cluster that does not recover both fail the test at the call of
        /// `Nemesis::run`. This field distinguishes the two failures.
        is_timeout: bool,
    },
}

impl Cause {
    /// The histories of the attempt must have been added to it.
    pub(super) fn of(attempt: &Attempt, verdict: TestVerdict, trial: &Trial) -> Self {
        let (problem, crash) = (attempt.problem.as_ref(), trial.crash.get());
        let diagnosis = attempt
            .diagnosis()
            .cause
            .filter(|cause| cause.class() == Class::Proof);
        let proof = diagnosis.as_ref().and_then(|cause| cause.head());
        let site = proof.and_then(|proof| Some(proof.sites().first()?.1.clone()));
        if let Some(location) = site
            .or_else(|| crash?.location())
            .or_else(|| named_in_node(attempt))
        {
            return Self::InNode(location);
        }
        match (crash.map(|crash| &crash.incident), proof, problem) {
            (Some(Incident::Exit(exit)), ..) => Self::Exit(exit.ending.exit.to_string()),
            (_, Some(Finding::Exit(exit)), _) => Self::Exit(exit.status.clone()),
            _ if !attempt.bundle.violation.headline.is_empty() => Self::InvalidHistory,
            (.., Some(Problem::Warned { hint, .. })) => Self::Warned(hint.clone()),
            (.., Some(problem)) if is_inconclusive(problem, trial) => Self::Inconclusive,
            _ => Self::InTest {
                verdict,
                location: problem.and_then(Problem::location).cloned(),
                is_timeout: problem
                    .and_then(Problem::own_error)
                    .is_some_and(|own| own.is_timeout),
            },
        }
    }
}

fn is_inconclusive(problem: &Problem, trial: &Trial) -> bool {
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

/// Returns the location in a node that the failure itself names, if it is that node's panic or
/// crash.
fn named_in_node(attempt: &Attempt) -> Option<Location> {
    let problem = attempt.problem.as_ref()?.innermost();
    let is_of_node = matches!(problem, Problem::UnnoticedCrash(_) | Problem::Warned { .. });
    let named = problem
        .locations()
        .into_iter()
        .find(|location| Some(location) != problem.location());
    named.filter(|_| {
        is_of_node
            || attempt
                .evidence
                .as_ref()
                .is_some_and(|evidence| evidence.symptom.is_explained)
    })
}
