//! Records the faults that the nemesis injects during an attempt. To shrink a failing fault schedule, reruns the test
//! with each candidate schedule.
//!
//! A candidate needs fresh nodes, so the whole attempt is repeated. It receives the candidate in its `Trial`.

use std::mem::{Discriminant, discriminant};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peer_base::diag::location::Location;
use peer_base::diag::span::SpanKind;
use peer_harness::event::{EventSink, Note};
use peer_harness::outcome::AttemptOutcome;
use peer_harness::private::Test;
use peer_harness::rerun;
use peer_harness::run::nemesis::{Attempting, OnStart};
use peer_report::facts::replay::Replay;
use peer_report::problem::Problem;
use peer_report::verdict::TestVerdict;
use peer_runtime::scope::Scope;
use peer_runtime::scope::progress::Printer;

use super::histories;
use crate::history;
use crate::nemesis::shrink::{self, Shrunk, Subject};
use crate::nemesis::{Played, SCHEDULE_FILE, Schedule, Trial, shrink_limit};

const SHRUNK_FILE: &str = "shrunk.txt";

/// Adds the histories and the fault schedule of `scope` to the outcome of a failed hook or plain test.
pub(crate) fn add_evidence(outcome: &mut AttemptOutcome, scope: &Scope) {
    if !outcome.attempt.is_skip() {
        add_trial(outcome, &Trial::of(scope), !matches!(outcome.attempt.problem, Some(Problem::Interrupted)));
    }
}

/// With `may_check`, also checks the histories that the test did not check before it failed.
fn add_trial(outcome: &mut AttemptOutcome, trial: &Trial, may_check: bool) {
    let histories = trial.histories.lock().clone();
    histories::add(outcome, &histories, may_check);
    if let Some(seed) =
        trial.seed.get().filter(|seed| trial.played.get().is_none_or(|played| played.seed != Some(**seed)))
    {
        outcome.seed = Some(*seed);
        outcome.attempt.comments.push(format!("PEER_SEED={seed} repeats the random choices of the clients"));
    }
    let Some(Played { schedule, seed }) = trial.played.get() else { return };
    outcome.seed = seed.or(outcome.seed);
    let seed = seed.map(|seed| format!("; PEER_SEED={seed} draws the same schedule")).unwrap_or_default();
    let injected = trial.injected.lock().len();
    outcome.attempt.comments.push(format!("the nemesis injected {injected} of {}{seed}", faults(schedule)));
    outcome.contents.attachments.push((SCHEDULE_FILE.to_owned(), schedule.to_string().as_bytes().into()));
}

/// Runs one attempt of `test`. If the attempt fails, adds the fault schedule to the outcome. Also shrinks the schedule
/// if `PEER_SHRINK` asks for that.
pub(crate) fn attempt(Attempting { test, sink, is_pointless, on_start, run }: Attempting<'_>) -> AttemptOutcome {
    let trial = Arc::new(Trial { is_attempt: true, ..Trial::default() });
    let (notes, path) = (sink.clone(), test.path());
    let printer: Arc<Printer> = Arc::new(move |text| notes.note(&path, Note::Progress(text)));
    let mut outcome = run(&|scope| {
        scope.progress().print_with(&printer);
        trial.watch(scope);
        on_start(scope);
    });
    let Some(symptom) = Symptom::of(test, &outcome, &trial) else { return outcome };
    add_trial(&mut outcome, &trial, symptom.verdict != TestVerdict::Interrupted);
    let Some(Played { schedule, .. }) = trial.played.get() else { return outcome };
    let command = rerun::command_or_executable(&test.path(), rerun::Ignored::of(test));
    let command = trial.seed.get().map(|seed| format!("PEER_SEED={seed} ")).unwrap_or_default() + &command;
    let mut replay =
        Replay { variable: "PEER_NEMESIS", file: SCHEDULE_FILE, command, can_shrink: !schedule.steps.is_empty() };
    // Ignore an invalid `PEER_SHRINK` value here, because the nemesis has already rejected it.
    if let Ok(Some(limit)) = shrink_limit() {
        let mut rerun = Rerun { test, sink, is_pointless, run, symptom, seed: Arc::clone(&trial.seed) };
        rerun.progress(&format!(
            "failed with {}; shrinking for up to {}",
            faults(schedule),
            humantime::format_duration(limit)
        ));
        let shrunk = shrink::shrink(schedule, suspects(&outcome, &trial), limit, &mut rerun);
        outcome.attempt.comments.push(summary(&shrunk));
        outcome.contents.attachments.push((SHRUNK_FILE.to_owned(), shrunk.schedule.to_string().as_bytes().into()));
        replay = Replay { file: SHRUNK_FILE, can_shrink: !shrunk.is_complete, ..replay };
    }
    // If the nemesis ran in the workload of an exploration that failed, the crash state is what reproduces the failure.
    outcome.attempt.bundle.replay.get_or_insert(replay);
    outcome
}

/// How many faults began before the reply that the history checker found to be wrong. If there is no such reply, all
/// injected faults count.
fn suspects(outcome: &AttemptOutcome, trial: &Trial) -> usize {
    let wrong = outcome.attempt.bundle.violation.rows.iter().find(|row| row.kind == SpanKind::Wrong);
    trial.injected.lock().partition_point(|at| *at < wrong.map_or(Duration::MAX, |wrong| wrong.end))
}

fn faults(schedule: &Schedule) -> String {
    match schedule.steps.len() {
        1 => "1 fault".to_owned(),
        count => format!("{count} faults"),
    }
}

fn summary(Shrunk { schedule, is_complete, failed, runs }: &Shrunk) -> String {
    let how = if *is_complete { "shrunk to" } else { "shrinking stopped early with" };
    let rate = if *runs == 0 { String::new() } else { format!(", which failed {failed} of {runs} runs") };
    let steps: String = schedule.steps.iter().map(|step| format!("\n  {step}")).collect();
    format!("{how} {}{rate}{steps}", faults(schedule))
}

/// The properties that two failures must share in order to count as the same failure.
#[derive(PartialEq)]
struct Symptom {
    verdict: TestVerdict,
    location: Option<Location>,
    /// Whether the failure is a timeout. A crashed node and a cluster that does not recover both fail the test at the
    /// same `location`, the call of `Nemesis::run`. This field distinguishes the two failures.
    is_timeout: bool,
    checks: Vec<Discriminant<history::Verdict>>,
}

impl Symptom {
    /// Returns the symptom of a failed attempt, or `None` if the attempt did not fail.
    fn of(test: &Test, outcome: &AttemptOutcome, trial: &Trial) -> Option<Self> {
        let problem = outcome.attempt.problem.as_ref();
        Some(Self {
            verdict: Some(TestVerdict::of_attempt(test.should_panic, problem)).filter(TestVerdict::fails)?,
            location: problem.and_then(Problem::location).cloned(),
            is_timeout: matches!(problem, Some(Problem::Returned(error)) if error.own.as_ref().is_some_and(|own| own.is_timeout)),
            checks: trial.histories.lock().iter().filter_map(|it| Some(discriminant(&it.checked()?.verdict))).collect(),
        })
    }
}

struct Rerun<'a> {
    test: &'a Test,
    sink: &'a EventSink,
    is_pointless: &'a dyn Fn() -> bool,
    run: &'a dyn Fn(OnStart<'_>) -> AttemptOutcome,
    symptom: Symptom,
    /// The seed of the failed attempt's workload.
    seed: Arc<OnceLock<u64>>,
}

impl Rerun<'_> {
    fn progress(&self, text: &str) {
        self.sink.note(&self.test.path(), Note::Progress(text.to_owned()));
    }
}

impl Subject for Rerun<'_> {
    fn fails(&mut self, schedule: &Schedule, label: &str) -> Option<bool> {
        if (self.is_pointless)() {
            return None;
        }
        let trial = Arc::new(Trial {
            is_attempt: true,
            candidate: Some(schedule.clone()),
            seed: Arc::clone(&self.seed),
            ..Trial::default()
        });
        let outcome = (self.run)(&|scope| trial.watch(scope));
        // Remove the rerun's directory, because only the original failure is reported.
        if let Some(directory) = outcome.attempt.directory.as_ref().filter(|directory| directory.exists())
            && let Err(error) = std::fs::remove_dir_all(directory)
        {
            self.progress(&format!("cannot remove `{}`: {error}", directory.display()));
        }
        let (fails, result) = match Symptom::of(self.test, &outcome, &trial) {
            Some(Symptom { verdict: TestVerdict::Interrupted, .. }) => return None,
            Some(symptom) if symptom == self.symptom => (true, "failed"),
            Some(_) => (false, "failed in another way"),
            None => (false, "passed"),
        };
        self.progress(&format!("shrinking: {}, {label}: {result}", faults(schedule)));
        Some(fails)
    }
}
