//! Collects the outcome of a plain test in the same two steps as for a `#[peer_test]`. A snapshot
//! is taken when the test fails. The diagnosis follows when the failure is reported.

use peer_base::util::io_thread;
use peer_report::problem::Problem;
use peer_report::report::Attempt;
use peer_runtime::scope::{self, Scope};

use crate::outcome::{AttemptOutcome, Peers};
use crate::run::nemesis;
use crate::run::shared::uses;

/// Takes a snapshot of the test's peers and notes its directory. If there is a `problem`, also
/// captures the peers' stacks.
pub(super) fn now(scope: &Scope, problem: Option<Problem>) -> AttemptOutcome {
    if problem.is_none() {
        // The test may have returned a foreign error. Lines that a host read later would seem to
        // follow that failure.
        uses::drain(scope);
    }
    let (took, failed_at) = (scope.since().elapsed(), problem.as_ref().map(Problem::at));
    if problem.is_some() {
        // Wait for peers that are in the middle of crashing, so that the report includes their
        // crashes. A `#[peer_test]` needs no such wait, because it is diagnosed after its scope has
        // ended and its peers are gone. A plain test is reported while its peers may still be
        // running.
        scope::settle_fully(scope);
        io_thread::handle().block_on(scope.finish_crashes());
    }
    let peers = Peers::after(scope, problem.as_ref());
    let mut outcome = AttemptOutcome::new(problem, took, peers);
    (outcome.failed_at, outcome.attempt.directory) = (failed_at, scope.directory());
    outcome
}

/// Whether a report would add anything to what libtest prints.
pub(super) fn is_worth_a_report(scope: &Scope, outcome: &AttemptOutcome) -> bool {
    uses::has_any(scope)
        || outcome.peers.has_any()
        || outcome.attempt.directory.is_some()
        || !scope::stale_handles().is_empty()
}

/// Completes `outcome` with the nodes' files, their output and the first cause.
pub(super) fn diagnosed(scope: &Scope, mut outcome: AttemptOutcome) -> AttemptOutcome {
    outcome.keep_files(scope);
    outcome.note_tracing();
    outcome.attempt.output = scope.output(&[], false);
    outcome.attempt.drop_repeated_output();
    if let Some(at) = outcome.failed_at {
        outcome.diagnose(scope, at);
        uses::add_evidence(scope, &mut outcome.attempt, at);
    }
    outcome.add_shared_output(scope);
    outcome.add_facts(scope);
    outcome.attempt.comments.splice(0..0, scope.comments());
    nemesis::add_evidence(&mut outcome, scope);
    outcome
}

/// Replaces the problem in `outcome` with one that became known after the test had ended, and
/// diagnoses the new problem.
pub(super) fn with_problem(
    scope: &Scope,
    outcome: AttemptOutcome,
    problem: Problem,
) -> AttemptOutcome {
    let AttemptOutcome {
        attempt: Attempt {
            took, directory, ..
        },
        peers,
        ..
    } = outcome;
    let mut outcome = AttemptOutcome::new(Some(problem), took, peers);
    (outcome.failed_at, outcome.attempt.directory) = (Some(scope.since() + took), directory);
    diagnosed(scope, outcome)
}
