//! Adds the histories and the faults of a trial to the outcome of a failure.

use peer_harness::context::rerun;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::private::Test;
use peer_report::facts::replay::{NEMESIS_VARIABLE, Replay};
use peer_report::phrases::count_with_noun;
use peer_runtime::facade::scope::{BundleAttachment, Scope};

use crate::histories;
use crate::nemesis::{PLAYED_FILE, Plan, SCHEDULE_FILE, Schedule, Trial};

/// Adds the histories and the fault schedule of `scope` to the outcome of a failed hook or plain
/// test.
pub(crate) fn add_evidence(outcome: &mut AttemptOutcome, scope: &Scope) {
    if !outcome.attempt.is_skip() {
        add_trial(outcome, &Trial::of_scope(scope));
    }
}

/// Adds the histories, the seeds and the schedule of `trial`. Also checks the histories that the
/// test did not check before it failed.
///
/// Returns the name of the file that repeats the faults best, if a nemesis has run.
pub(super) fn add_trial(outcome: &mut AttemptOutcome, trial: &Trial) -> Option<&'static str> {
    let histories = trial.histories.lock().clone();
    histories::add_to_outcome(outcome, &histories);
    mark_crash_as_explained(outcome, trial);
    add_client_seed(outcome, trial);

    let plan = trial.plan.get()?;
    outcome.seed = plan.seed.or(outcome.seed);
    outcome.attempt.comments.push(describe_faults(trial, plan));
    attach_schedule(outcome, SCHEDULE_FILE, &plan.schedule);

    let played = trial.played_schedule()?;
    if played.is_adaptive() || plan.schedule.is_adaptive() || trial.campaign_round.is_some() {
        attach_schedule(outcome, PLAYED_FILE, &played);
        Some(PLAYED_FILE)
    } else {
        Some(SCHEDULE_FILE)
    }
}

/// Marks the test's failure as explained if it is the error with which the nemesis has reported a
/// crash. That error already says which node has panicked, and where.
fn mark_crash_as_explained(outcome: &mut AttemptOutcome, trial: &Trial) {
    let Some(crash) = trial.crash.get() else {
        return;
    };
    let Some(problem) = &outcome.attempt.problem else {
        return;
    };

    let description = crash.to_string();
    if let Some(headline) = description.lines().next()
        && problem.message().contains(headline)
        && let Some(evidence) = &mut outcome.attempt.evidence
    {
        evidence.symptom.states_own_cause = true;
    }
}

/// Names the seed of the clients, unless it is also the seed of the schedule, which has its own
/// comment.
fn add_client_seed(outcome: &mut AttemptOutcome, trial: &Trial) {
    let Some(&seed) = trial.seed.get() else {
        return;
    };
    let schedule_seed = trial.plan.get().and_then(|plan| plan.seed);
    if schedule_seed == Some(seed) {
        return;
    }

    outcome.seed = Some(seed);
    outcome.attempt.comments.push(format!(
        "PEER_SEED={seed} repeats the random choices of the clients"
    ));
}

/// Says how many of the planned faults were injected, and which seed draws them again.
fn describe_faults(trial: &Trial, plan: &Plan) -> String {
    let injected = trial.injected.lock().len();
    let planned = plan.schedule.steps.len();
    let passes = if injected > planned {
        " faults, in several passes"
    } else {
        ""
    };
    let seed = match plan.seed {
        Some(seed) => format!("; PEER_SEED={seed} draws the same schedule"),
        None => String::new(),
    };

    let planned = count_with_noun(planned, "fault");
    format!("the nemesis injected {injected}{passes} of {planned}{seed}")
}

fn attach_schedule(outcome: &mut AttemptOutcome, name: &str, schedule: &Schedule) {
    attach_text(outcome, name, &schedule.to_string());
}

/// Adds a text file to the bundle of `outcome`.
pub(super) fn attach_text(outcome: &mut AttemptOutcome, name: &str, text: &str) {
    outcome.bundle_contents.attachments.push(BundleAttachment {
        name: name.to_owned(),
        content: text.as_bytes().into(),
    });
}

/// Describes the command that replays `file` of the bundle.
pub(super) fn replay_command(
    test: &Test,
    trial: &Trial,
    file: &'static str,
    can_shrink: bool,
) -> Replay {
    let ignored = rerun::IgnoreStatus::of_test(test);
    let seed = trial.seed.get().copied();
    let command = rerun::replay_command(&test.path(), ignored, seed, NEMESIS_VARIABLE);

    // No seed draws the learned triggers of a round, or a schedule of the shrinker. So the command
    // that reruns such a test must name the file.
    let is_rerun = trial.round().is_some() || trial.candidate.is_some();

    Replay {
        variable: NEMESIS_VARIABLE,
        file,
        command,
        can_shrink,
        is_rerun,
        rate: None,
    }
}
