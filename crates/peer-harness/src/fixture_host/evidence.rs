//! What a host tells a test about its peers.

use std::time::{Duration, Instant, SystemTime};

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_report::foreign::timestamps;
use peer_report::problem::Problem;
use peer_runtime::scope::{self, Scope};
use peer_runtime::verdicts::incident::Judged;
use peer_runtime::verdicts::verdict::Judgement;

use crate::outcome::{AttemptOutcome, Consequences, Ended, Peers, Remote};
use crate::run::shared::wire::Checked;

/// The texts that mark lines of output, each with the test that has claimed it.
static CLAIMS: Mutex<Vec<(String, String)>> = Mutex::new(Vec::new());

pub(super) fn claim(test: String, text: String) {
    CLAIMS.lock().push((text, test));
}

/// Leaves out the output that only other tests have claimed.
pub(super) fn for_test(test: &str, evidence: Remote) -> Remote {
    let claims = CLAIMS.lock().clone();
    evidence.without_lines(|line| {
        let mut owners = claims
            .iter()
            .filter(|(text, _)| line.contains(text))
            .peekable();
        owners.peek().is_some() && owners.all(|(_, owner)| owner != test)
    })
}

/// Converts a time that another process has sent.
pub(super) fn instant(scope: &Scope, time: SystemTime) -> Instant {
    Instant::now()
        .checked_sub(time.elapsed().unwrap_or_default())
        .unwrap_or(scope.since())
}

pub(super) fn is_crash(incident: &Judged) -> bool {
    incident.verdict == Judgement::Fails(None)
}

/// What these incidents mean for a test that `began` at this time.
pub(super) fn checked(scope: &Scope, incidents: Vec<Judged>, began: SystemTime) -> Checked {
    let Consequences { problem, warnings } = Consequences::of(incidents, Ended::Passed);
    Checked {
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
) -> Remote {
    let (now, age) = (Instant::now(), scope.since().elapsed());
    let took = began.elapsed().unwrap_or_default();
    scope::settle_fully(scope);
    io_thread::handle().block_on(scope.finish_crashes());
    // This process learns of an exit by itself, and may do so after the test has seen its
    // connection close.
    let exits = scope.incidents().exits().into_iter().map(|exit| exit.at);
    let failed_at = exits.chain(now.checked_sub(ago)).max().unwrap_or(now);
    let peers = Peers::after(scope, Some(&problem));
    let mut outcome = AttemptOutcome::new(Some(problem), took, peers);
    (outcome.attempt.output, outcome.attempt.directory) =
        (scope.output(&[], false), scope.directory());
    outcome.diagnose(scope, failed_at);
    timestamps::backdate(&mut outcome.attempt.output, began + took - age);
    Remote::from(outcome.into_attempt()).during(took, age)
}
