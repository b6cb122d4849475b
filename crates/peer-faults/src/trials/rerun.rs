//! Runs one attempt of a test, and runs it again with other schedules to shrink that of a failure.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use peer_base::diag::span::SpanKind;
use peer_base::util::setting;
use peer_harness::event::Note;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::run::nemesis::{Attempting, Run};
use peer_report::campaign::SHRUNK_FILE;
use peer_report::verdict::TestVerdict;
use peer_runtime::api::warning::{Policy, Warning};
use peer_runtime::scope::progress::Printer;

use super::cause::Cause;
use super::evidence::{add_replay, add_trial, attach};
use crate::nemesis::shrink::{self, Shrunk, Subject};
use crate::nemesis::{Schedule, Trial, shrink_limit};
use crate::seed::Drawing;

/// A run of the test that has ended.
pub(super) struct Ran {
    pub(super) trial: Arc<Trial>,
    pub(super) outcome: AttemptOutcome,
    pub(super) verdict: TestVerdict,
    /// The policy of the test's scope at its end.
    pub(super) policy: Policy,
    /// What the run has to say besides its result.
    pub(super) notes: Vec<Note>,
    /// Set if the test has failed.
    pub(super) cause: Option<Cause>,
    /// The file that repeats the faults of a failed nemesis.
    pub(super) file: Option<&'static str>,
}

/// How much of a run is reported while it goes on.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Voice {
    /// Its start and its progress.
    Loud,
    Quiet,
    /// Quiet, and faults that have no effect are no warning.
    Lenient,
}

impl Ran {
    pub(super) fn new(attempting: &Attempting<'_>, trial: Trial, voice: Voice) -> Self {
        let Attempting { test, sink, announce, run, .. } = *attempting;
        let (trial, notes, scope) =
            (Arc::new(Trial { is_attempt: true, ..trial }), RefCell::new(Vec::new()), RefCell::new(None));
        let (progress, path) = (sink.clone(), test.path());
        let printer: Arc<Printer> = Arc::new(move |text| {
            if voice == Voice::Loud {
                progress.note(&path, Note::Progress(text));
            }
        });
        let mut outcome = run(Run {
            seed: trial.round_seed,
            on_start: &|own| {
                own.progress().print_with(&printer);
                trial.watch(own);
                scope.replace(Some(own.clone()));
                match voice {
                    Voice::Loud => announce(own),
                    Voice::Quiet => {}
                    Voice::Lenient => own.incidents().add_policy(Policy::default().allowing(&[Warning::Fault])),
                }
            },
            notes: &notes,
        });
        let policy = scope.take().map(|scope| scope.incidents().policy()).unwrap_or_default();
        let verdict = match TestVerdict::of_attempt(test.should_panic, outcome.attempt.problem.as_ref()) {
            // An init hook has failed. Only the hook of an announced attempt gets a result of its own.
            TestVerdict::Skipped(_) if voice != Voice::Loud => outcome.attempt.verdict(),
            verdict => verdict,
        };
        let file = verdict.fails().then(|| add_trial(&mut outcome, &trial)).flatten();
        let cause = verdict.fails().then(|| Cause::of(&outcome.attempt, verdict.clone(), &trial));
        Self { trial, outcome, verdict, policy, notes: notes.take(), cause, file }
    }

    /// Returns what it takes to shrink the schedule of this failure.
    pub(super) fn shrinking(&self) -> Option<Shrinking> {
        // If the checker has found a wrong reply, the faults after it are innocent.
        let wrong = self.outcome.attempt.bundle.violation.rows.iter().find(|row| row.kind == SpanKind::Wrong);
        let (schedule, suspects) = self.trial.played(wrong.map_or(Duration::MAX, |wrong| wrong.end))?;
        let is_about_faults = self.cause == Some(Cause::Warned(Warning::hint(&[Warning::Fault])));
        let voice = if is_about_faults { Voice::Quiet } else { Voice::Lenient };
        Some(Shrinking { schedule, suspects, cause: self.cause.clone()?, seed: self.trial.seed.get().copied(), voice })
    }

    /// Adds what the report of an ordinary attempt needs. Shrinks the schedule of a failure if `PEER_SHRINK` asks for that.
    pub(super) fn conclude(mut self, attempting: &Attempting<'_>) -> AttemptOutcome {
        std::mem::take(&mut self.notes).into_iter().for_each(|note| attempting.note(note));
        if let Some(summary) = self.trial.summary().filter(|_| self.verdict.is_ok()) {
            attempting.note(Note::Progress(summary.clone()));
            self.outcome.attempt.comments.push(summary);
        }
        let (Some(mut file), Some(shrinking)) = (self.file, self.shrinking()) else { return self.outcome };
        let mut can_shrink = !shrinking.schedule.steps.is_empty();
        // Ignore an invalid `PEER_SHRINK` value here, because the nemesis has already rejected it.
        if let Ok(Some(limit)) = shrink_limit() {
            let progress = |text| attempting.note(Note::Progress(text));
            let (faults, time) = (shrinking.schedule.brief(), humantime::format_duration(limit));
            progress(format!("failed with {faults}; shrinking for up to {time}"));
            let shrunk = shrinking.run(attempting, limit, &progress);
            let steps: String = shrunk.schedule.steps.iter().map(|step| format!("\n  {step}")).collect();
            self.outcome.attempt.comments.push(shrunk.reported().summary() + &steps);
            attach(&mut self.outcome, SHRUNK_FILE, &shrunk.schedule);
            (file, can_shrink) = (SHRUNK_FILE, !shrunk.is_complete);
        }
        add_replay(&mut self.outcome, attempting.test, &self.trial, file, can_shrink);
        self.outcome
    }

    /// Writes the bundle of a failure that has no result of its own, and prints its cause.
    fn keep_aside(mut self, attempting: &Attempting<'_>) {
        self.file.into_iter().for_each(|file| add_replay(&mut self.outcome, attempting.test, &self.trial, file, true));
        attempting.keep_aside(self.outcome, self.verdict);
    }
}

/// Removes the directory of a run that is not reported.
pub(super) fn discard(outcome: AttemptOutcome, attempting: &Attempting<'_>) {
    if let Some(directory) = outcome.attempt.directory.filter(|directory| directory.exists())
        && let Err(error) = std::fs::remove_dir_all(&directory)
    {
        attempting.note(Note::Problem(format!("cannot remove `{}`: {error}", directory.display())));
    }
}

/// How many other causes get a bundle while a schedule is shrunk.
const OTHER_FAILURES: usize = 5;

/// Runs one attempt of a test. If the attempt fails, adds the fault schedule to the outcome.
pub(crate) fn attempt(attempting: &Attempting<'_>, round: u32) -> AttemptOutcome {
    // The harness reports an invalid `PEER_SEED`.
    let first = if round > 1 { setting::seed().ok().flatten() } else { None };
    let round_seed = first.map(|first| Drawing::of(first).of_round(first, round));
    Ran::new(attempting, Trial { round_seed, ..Trial::default() }, Voice::Loud).conclude(attempting)
}

/// A failure whose schedule can be shrunk.
pub(super) struct Shrinking {
    pub(super) schedule: Schedule,
    suspects: usize,
    cause: Cause,
    seed: Option<u64>,
    voice: Voice,
}

impl Shrinking {
    /// `progress` gets a line for each run. A run that fails with another cause leaves a bundle, but no result: the test
    /// may rightly fail without its faults.
    pub(super) fn run(&self, attempting: &Attempting<'_>, limit: Duration, progress: &dyn Fn(String)) -> Shrunk {
        let mut rerun = Rerun { failure: self, attempting, progress, others: Vec::new() };
        shrink::shrink(&self.schedule, self.suspects, limit, &mut rerun)
    }
}

struct Rerun<'a> {
    failure: &'a Shrinking,
    attempting: &'a Attempting<'a>,
    progress: &'a dyn Fn(String),
    /// The other causes that have a bundle.
    others: Vec<Cause>,
}

impl Subject for Rerun<'_> {
    fn fails(&mut self, schedule: &Schedule, label: &str) -> Option<bool> {
        let Self { failure: Shrinking { cause, seed, voice, .. }, attempting, .. } = *self;
        if (attempting.is_pointless)() {
            return None;
        }
        let trial = Trial { candidate: Some(schedule.clone()), round_seed: *seed, ..Trial::default() };
        let ran = Ran::new(attempting, trial, *voice);
        let (fails, result) = match &ran.cause {
            _ if ran.verdict == TestVerdict::Interrupted => return (discard(ran.outcome, attempting), None).1,
            Some(again) if again == cause => (true, "failed"),
            Some(_) => (false, "failed in another way"),
            None => (false, "passed"),
        };
        (self.progress)(format!("shrinking: {}, {label}: {result}", schedule.brief()));
        let is_new = |other: &Cause| !fails && !self.others.contains(other) && self.others.len() < OTHER_FAILURES;
        match ran.cause.clone().filter(is_new) {
            Some(other) => (self.others.push(other), ran.keep_aside(attempting)).1,
            None => discard(ran.outcome, attempting),
        }
        Some(fails)
    }
}
