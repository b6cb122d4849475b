//! The link-time table through which `peer-faults` adds the fault schedule and the histories of a
//! failed attempt to its outcome, shrinks the schedule on request, and runs campaigns.

use std::any::Any;
use std::cell::RefCell;
use std::time::Duration;

use peer_report::campaign::Campaign;
use peer_report::verdict::TestVerdict;
use peer_runtime::scope::Scope;

use crate::declare::Test;
use crate::event::{Event, EventSink, Note};
use crate::outcome::{AttemptOutcome, Finished, Subject};

/// Has one entry if the executable links `peer-faults`.
#[linkme::distributed_slice]
pub static PEER_TRIALS: [Trials];

pub struct Trials {
    /// Adds the histories and the fault schedule of a scope to the outcome of a failed hook or
    /// plain test.
    pub add_evidence: fn(&mut AttemptOutcome, &Scope),
    /// Runs one attempt of a test in the round with this number, and perhaps more to shrink its
    /// schedule.
    pub attempt: fn(&Attempting<'_>, u32) -> AttemptOutcome,
    /// Runs the first attempt of a test, and a campaign if that has a nemesis.
    pub campaign: fn(&Campaigning<'_>) -> CampaignOutcome,
}

/// An attempt of a test that is about to run.
#[derive(Clone, Copy)]
pub struct Attempting<'a> {
    pub test: &'static Test,
    pub sink: &'a EventSink,
    /// The time limit of each run.
    pub timetrap: Duration,
    /// Whether further runs of the test would be wasted.
    pub is_pointless: &'a (dyn Fn() -> bool + Sync),
    /// Announces the attempt with this scope.
    pub announce: &'a (dyn Fn(&Scope) + Sync),
    /// Runs the test once.
    pub run: &'a (dyn Fn(Run<'_>) -> AttemptOutcome + Sync),
}

/// One run of a test.
pub struct Run<'a> {
    /// The seed of its network. It overrides `PEER_SEED`.
    pub seed: Option<u64>,
    /// Receives its scope before it begins.
    pub on_start: &'a dyn Fn(&Scope),
    /// Receives its notes, which are not printed yet.
    pub notes: &'a RefCell<Vec<Note>>,
}

/// A test that holds the slots for its first round.
pub struct Campaigning<'a> {
    pub attempting: Attempting<'a>,
    pub limit: Duration,
    /// How many rounds may run at once.
    pub parallel: u32,
    /// Gives back the slots of the first round.
    pub release: &'a (dyn Fn() + Sync),
    /// Waits for the slots of a round, which last until the result is dropped. Returns `None` after
    /// an interrupt.
    pub acquire: &'a (dyn Fn() -> Option<Box<dyn Any>> + Sync),
    /// Reports the result of the round with this number, or else of the whole campaign. Returns its
    /// headline.
    pub report: &'a (dyn Fn(AttemptOutcome, TestVerdict, Option<u32>) -> String + Sync),
}

pub enum CampaignOutcome {
    /// The test cannot run in rounds, and this is its first attempt.
    Ordinary(Box<AttemptOutcome>),
    /// All results are reported.
    Campaign(TestVerdict),
}

impl Attempting<'_> {
    pub fn note(&self, note: Note) {
        self.sink.note(&self.test.path(), note);
    }

    /// Writes the bundle of a failed run that is no attempt, and prints its cause.
    pub fn keep_aside(&self, outcome: AttemptOutcome, verdict: TestVerdict) {
        let finished = Finished::new(
            &self.test.path(),
            Subject::Test(self.test),
            verdict,
            vec![outcome],
        );
        self.sink.send(Event::FailedAside(Box::new(finished)));
    }
}

impl Campaigning<'_> {
    /// Replaces the summary of the campaign.
    pub fn publish(&self, summary: Campaign) {
        self.attempting
            .sink
            .send(Event::Campaign(Box::new(summary)));
    }
}

pub(crate) fn add_evidence(outcome: &mut AttemptOutcome, scope: &Scope) {
    PEER_TRIALS
        .iter()
        .for_each(|trials| (trials.add_evidence)(outcome, scope));
}

pub(crate) fn attempt(attempting: &Attempting<'_>, round: u32) -> AttemptOutcome {
    if let Some(trials) = PEER_TRIALS.first() {
        return (trials.attempt)(attempting, round);
    }
    let notes = RefCell::default();
    let outcome = (attempting.run)(Run {
        seed: None,
        on_start: attempting.announce,
        notes: &notes,
    });
    notes
        .take()
        .into_iter()
        .for_each(|note| attempting.note(note));
    outcome
}

/// Returns `None` if no test of this executable can have a nemesis.
pub(crate) fn campaign(campaigning: &Campaigning<'_>) -> Option<CampaignOutcome> {
    Some((PEER_TRIALS.first()?.campaign)(campaigning))
}
