//! What a host tells a test about its peers.

use std::time::{Duration, Instant, SystemTime};

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_report::foreign::timestamps;
use peer_report::problem::Problem;
use peer_runtime::scope::{self, Scope};
use peer_runtime::verdicts::incident::JudgedIncident;
use peer_runtime::verdicts::verdict::IncidentJudgement;

use crate::outcome::{AttemptOutcome, BodyStatus, FixtureEvidence, IncidentSummary, PeerSnapshots};
use crate::run::shared::wire::CheckReply;

/// The texts that mark lines of output, each with the test that has claimed it.
static OUTPUT_CLAIMS: Mutex<Vec<(String, String)>> = Mutex::new(Vec::new());

pub(super) fn claim_output(test: String, text: String) {
    OUTPUT_CLAIMS.lock().push((text, test));
}

/// Leaves out the output that only other tests have claimed.
pub(super) fn filter_for_test(test: &str, evidence: FixtureEvidence) -> FixtureEvidence {
    let claims = OUTPUT_CLAIMS.lock().clone();
    evidence.without_foreign_lines(|line| {
        let mut owners = claims
            .iter()
            .filter(|(text, _)| line.contains(text))
            .peekable();
        owners.peek().is_some() && owners.all(|(_, owner)| owner != test)
    })
}

/// Converts a time that another process has sent.
pub(super) fn to_instant(scope: &Scope, time: SystemTime) -> Instant {
    Instant::now()
        .checked_sub(time.elapsed().unwrap_or_default())
        .unwrap_or(scope.started_at())
}

pub(super) fn is_crash(incident: &JudgedIncident) -> bool {
    incident.verdict == IncidentJudgement::Fails(None)
}

/// What these incidents mean for a test that `began` at this time.
pub(super) fn build_check_reply(
    scope: &Scope,
    incidents: Vec<JudgedIncident>,
    began: SystemTime,
) -> CheckReply {
    let IncidentSummary { problem, warnings } =
        IncidentSummary::from_incidents(incidents, BodyStatus::Passed);
    CheckReply {
        failures: Vec::from_iter(problem.map(|it| diagnose(scope, it, began, Duration::ZERO))),
        warnings,
    }
}

/// Collects the evidence for a test that `began` at this time, and failed `ago`.
pub(super) fn diagnose(
    scope: &Scope,
    problem: Problem,
    began: SystemTime,
    ago: Duration,
) -> FixtureEvidence {
    let (now, age) = (Instant::now(), scope.started_at().elapsed());
    let took = began.elapsed().unwrap_or_default();
    scope::wait_for_exiting_peers(scope);
    io_thread::handle().block_on(scope.wait_for_pending_crashes());
    // This process learns of an exit by itself, and may do so after the test has seen its
    // connection close.
    let exits = scope
        .incidents()
        .linked_exits()
        .into_iter()
        .map(|exit| exit.at);
    let failed_at = exits.chain(now.checked_sub(ago)).max().unwrap_or(now);
    let peers = PeerSnapshots::capture_for_result(scope, Some(&problem));
    let mut outcome = AttemptOutcome::new(Some(problem), took, peers);
    (outcome.attempt.output, outcome.attempt.directory) =
        (scope.collect_output(&[], false), scope.directory());
    outcome.diagnose(scope, failed_at);
    timestamps::backdate(&mut outcome.attempt.output, began + took - age);
    FixtureEvidence::from(outcome.into_attempt()).restrict_to_last(took, age)
}
