//! Decides whether two failures are the same. The shrinker and a campaign ask this.
//!
//! One bug can fail a test at several lines: a panic in a node may show as a stall, or as an error of the last reads.
//! So the test's own line counts only if nothing earlier is known.

use peer_base::diag::location::Location;
use peer_report::cause::first_cause::{Class, Finding};
use peer_report::problem::Problem;
use peer_report::report::Attempt;
use peer_report::verdict::TestVerdict;
use peer_runtime::api::incident::{Incident, Judged};

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Cause {
    /// A node panicked, crashed or deadlocked here.
    InNode(Location),
    /// A node went down with this status, at an unknown place.
    Exit(String),
    InvalidHistory,
    InTest {
        verdict: TestVerdict,
        location: Option<Location>,
        /// A crashed node and a cluster that does not recover both fail the test at the call of `Nemesis::run`. This field
        /// distinguishes the two failures.
        is_timeout: bool,
    },
}

impl Cause {
    /// The histories of the attempt must have been added to it. `crash` is the incident that has ended the nemesis.
    pub(super) fn of(attempt: &Attempt, verdict: TestVerdict, crash: Option<&Judged>) -> Self {
        let problem = attempt.problem.as_ref();
        let diagnosis = attempt.diagnosis().cause.filter(|cause| cause.class() == Class::Proof);
        let proof = diagnosis.as_ref().and_then(|cause| cause.head());
        let site = proof.and_then(|proof| Some(proof.sites().first()?.1.clone()));
        if let Some(location) = site.or_else(|| crash?.location()).or_else(|| named_in_node(attempt)) {
            return Self::InNode(location);
        }
        match (crash.map(|crash| &crash.incident), proof) {
            (Some(Incident::Exit(exit)), _) => Self::Exit(exit.ending.exit.to_string()),
            (_, Some(Finding::Exit(exit))) => Self::Exit(exit.status.clone()),
            _ if !attempt.bundle.violation.headline.is_empty() => Self::InvalidHistory,
            _ => Self::InTest {
                verdict,
                location: problem.and_then(Problem::location).cloned(),
                is_timeout: problem.and_then(Problem::own_error).is_some_and(|own| own.is_timeout),
            },
        }
    }
}

/// Returns the location in a node that the failure itself names, if it is that node's panic or crash.
fn named_in_node(attempt: &Attempt) -> Option<Location> {
    let problem = attempt.problem.as_ref()?.innermost();
    let is_of_node = matches!(problem, Problem::UnnoticedCrash(_) | Problem::Warned { .. });
    let named = problem.locations().into_iter().find(|location| Some(location) != problem.location());
    named.filter(|_| is_of_node || attempt.evidence.as_ref().is_some_and(|evidence| evidence.symptom.is_explained))
}
