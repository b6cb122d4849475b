//! The link-time table through which `peer-faults` adds the fault schedule and the histories of a failed attempt to its
//! outcome, and shrinks the schedule on request.

use peer_runtime::scope::Scope;

use crate::declare::Test;
use crate::event::EventSink;
use crate::outcome::AttemptOutcome;

/// Has one entry if the executable links `peer-faults`.
#[linkme::distributed_slice]
pub static PEER_TRIALS: [Trials];

pub struct Trials {
    /// Adds the histories and the fault schedule of a scope to the outcome of a failed hook or plain test.
    pub add_evidence: fn(&mut AttemptOutcome, &Scope),
    /// Runs one attempt of a test, and perhaps more to shrink its schedule.
    pub attempt: fn(Attempting<'_>) -> AttemptOutcome,
}

/// An attempt of a test that is about to run.
pub struct Attempting<'a> {
    pub test: &'a Test,
    pub sink: &'a EventSink,
    /// Whether further runs of the test would be wasted.
    pub is_pointless: &'a dyn Fn() -> bool,
    /// Announces the attempt.
    pub on_start: OnStart<'a>,
    /// Runs the test once.
    pub run: &'a dyn Fn(OnStart<'_>) -> AttemptOutcome,
}

/// Receives the scope of a run of the test before that run begins.
pub type OnStart<'a> = &'a dyn Fn(&Scope);

pub(crate) fn add_evidence(outcome: &mut AttemptOutcome, scope: &Scope) {
    PEER_TRIALS.iter().for_each(|trials| (trials.add_evidence)(outcome, scope));
}

pub(crate) fn attempt(attempting: Attempting<'_>) -> AttemptOutcome {
    match PEER_TRIALS.first() {
        Some(trials) => (trials.attempt)(attempting),
        None => (attempting.run)(attempting.on_start),
    }
}
