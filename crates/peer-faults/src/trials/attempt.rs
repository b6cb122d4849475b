//! Runs an attempt outside a campaign, and shrinks its schedule if `PEER_SHRINK` asks for that. The
//! runs follow each other, because only a campaign requires that a test can run beside itself.

use std::mem;
use std::time::Duration;

use peer_base::util::setting;
use peer_base::util::timeouts::Deadline;
use peer_harness::event::RunNote;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::run::nemesis::AttemptContext;

use super::evidence::attach_text;
use super::other_failure::OtherCauses;
use super::run::{FinishedRun, RunMode, run_test};
use super::shrinking::{ShrinkLimits, ShrinkSession};
use crate::nemesis::drawing::shrink::MEASUREMENTS;
use crate::nemesis::{Trial, shrink_limit};
use crate::seed::SeedVersion;

/// Runs one attempt of a test. If the attempt fails, adds the fault schedule to the outcome.
///
/// `round` counts the repetitions of the test, from 1.
pub(crate) fn run_attempt(context: &AttemptContext<'_>, round: u32) -> AttemptOutcome {
    let round_seed = seed_of_round(round);
    let new_trial = || Trial {
        round_seed,
        ..Trial::default()
    };

    let deadline = Deadline::after(time_to_reproduce());
    let mut run = run_test(context, new_trial(), RunMode::Announced);
    for number in 2..=MEASUREMENTS {
        let has_passed_with_nemesis = run.verdict.is_ok() && run.trial.plan.get().is_some();
        if !has_passed_with_nemesis || deadline.remaining().is_zero() || (context.should_stop)() {
            break;
        }

        send_notes(&mut run, context);
        context.send_note(RunNote::Progress(format!(
            "no failure to shrink yet; run {number} of {MEASUREMENTS}"
        )));
        run = run_test(context, new_trial(), RunMode::Quiet);
    }

    finish_attempt(run, context)
}

/// Derives the seed of a later round from `PEER_SEED`, which is the seed of the first round.
fn seed_of_round(round: u32) -> Option<u64> {
    if round <= 1 {
        return None;
    }

    // The harness reports an invalid `PEER_SEED`.
    let first_seed = setting::seed().ok().flatten()?;
    Some(SeedVersion::of_seed(first_seed).round_seed(first_seed, round))
}

/// Returns for how long an attempt that passes is run again. The user may want to shrink a saved
/// schedule whose failure is rare, so its replay gets several runs to fail.
fn time_to_reproduce() -> Duration {
    match shrink_limit() {
        Ok(Some(limit)) if setting::read_text("PEER_NEMESIS").is_some() => limit,
        _ => Duration::ZERO,
    }
}

fn send_notes(run: &mut FinishedRun, context: &AttemptContext<'_>) {
    for note in mem::take(&mut run.notes) {
        context.send_note(note);
    }
}

/// Turns a run into the outcome of an ordinary attempt. A pass gets the summary of its nemesis. A
/// failure gets the command that replays it, and a shrunk schedule if `PEER_SHRINK` is set.
pub(super) fn finish_attempt(mut run: FinishedRun, context: &AttemptContext<'_>) -> AttemptOutcome {
    send_notes(&mut run, context);
    if run.verdict.is_ok()
        && let Some(summary) = run.trial.summary()
    {
        context.send_note(RunNote::Progress(summary.clone()));
        run.outcome.attempt.comments.push(summary);
    }

    // Only a failure with a nemesis has a file to replay.
    if run.replay_file.is_none() {
        return run.outcome;
    }
    let Some(played) = run.trial.played_schedule() else {
        return run.outcome;
    };
    let can_shrink = !played.steps.is_empty();
    run.add_replay_command(context, can_shrink);

    // Ignore an invalid `PEER_SHRINK` value here, because the nemesis has already rejected it.
    if let Ok(Some(limit)) = shrink_limit()
        && let Some(session) = ShrinkSession::new(&run, ShrinkLimits::from_now(limit))
    {
        context.send_note(RunNote::Progress(format!(
            "failed with {}; shrinking for up to {}",
            played.short_description(),
            humantime::format_duration(limit)
        )));
        shrink(&session, &mut run.outcome, context);
    }
    run.outcome
}

/// Runs the jobs of `session` one after the other, and adds the result to `outcome`.
fn shrink(session: &ShrinkSession, outcome: &mut AttemptOutcome, context: &AttemptContext<'_>) {
    let print_progress = |text| context.send_note(RunNote::Progress(text));
    let mut other_causes = OtherCauses::default();
    while !(context.should_stop)() {
        let Some(job) = session.take_job() else {
            break;
        };
        // Such a failure is no result: the test may rightly fail without its faults.
        if let Some(failure) = session.run_job(job, None, context, &print_progress) {
            let is_new = other_causes.add(&failure.cause);
            failure.keep_bundle_if(is_new, context);
        }
    }

    let shrunk = session.result();
    outcome.attempt.add_shrunk(&shrunk);
    for (name, text) in shrunk.files() {
        attach_text(outcome, name, &text);
    }
}
