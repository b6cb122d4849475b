//! Adds the histories and the faults of a trial to the outcome of a failure.

use peer_harness::context::rerun;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::private::Test;
use peer_report::campaign::counted;
use peer_report::facts::replay::{NEMESIS, Replay};
use peer_report::problem::Problem;
use peer_runtime::scope::{BundleAttachment, Scope};

use crate::histories;
use crate::nemesis::{PLAYED_FILE, Plan, SCHEDULE_FILE, Schedule, Trial};

/// Adds the histories and the fault schedule of `scope` to the outcome of a failed hook or plain
/// test.
pub(crate) fn add_evidence(outcome: &mut AttemptOutcome, scope: &Scope) {
    if !outcome.attempt.is_skip() {
        add_trial(outcome, &Trial::of(scope));
    }
}

/// Also checks the histories that the test did not check before it failed. Returns the name of the
/// file that repeats the faults best, if a nemesis has run.
pub(super) fn add_trial(outcome: &mut AttemptOutcome, trial: &Trial) -> Option<&'static str> {
    let histories = trial.histories.lock().clone();
    let is_interrupted = matches!(
        outcome.attempt.problem.as_ref().map(Problem::innermost),
        Some(Problem::Interrupted)
    );
    histories::add(outcome, &histories, !is_interrupted);
    if let Some((crash, problem)) = trial.crash.get().zip(outcome.attempt.problem.as_ref()) {
        // The error of the nemesis says which node has panicked, and where.
        let is_failure = crash
            .to_string()
            .lines()
            .next()
            .is_some_and(|line| problem.message().contains(line));
        outcome
            .attempt
            .evidence
            .iter_mut()
            .for_each(|evidence| evidence.symptom.is_explained |= is_failure);
    }
    if let Some(seed) = trial.seed.get().filter(|seed| {
        trial
            .plan
            .get()
            .is_none_or(|plan| plan.seed != Some(**seed))
    }) {
        outcome.seed = Some(*seed);
        outcome.attempt.comments.push(format!(
            "PEER_SEED={seed} repeats the random choices of the clients"
        ));
    }
    let Plan { schedule, seed, .. } = trial.plan.get()?;
    outcome.seed = seed.or(outcome.seed);
    let seed = seed
        .map(|seed| format!("; PEER_SEED={seed} draws the same schedule"))
        .unwrap_or_default();
    let (injected, planned) = (
        trial.injected.lock().len(),
        counted(schedule.steps.len(), "fault"),
    );
    let passes = if injected > schedule.steps.len() {
        " faults, in several passes"
    } else {
        ""
    };
    outcome.attempt.comments.push(format!(
        "the nemesis injected {injected}{passes} of {planned}{seed}"
    ));
    attach(outcome, SCHEDULE_FILE, schedule);
    match trial.played()? {
        played if played.is_adaptive() || schedule.is_adaptive() || trial.hunt.is_some() => {
            (attach(outcome, PLAYED_FILE, &played), Some(PLAYED_FILE)).1
        }
        _ => Some(SCHEDULE_FILE),
    }
}

fn attach(outcome: &mut AttemptOutcome, file: &str, schedule: &Schedule) {
    outcome.bundle_contents.attachments.push(BundleAttachment {
        name: file.to_owned(),
        content: schedule.to_string().as_bytes().into(),
    });
}

/// Adds the command that replays `file` of the bundle.
pub(super) fn add_replay(
    outcome: &mut AttemptOutcome,
    test: &Test,
    trial: &Trial,
    file: &'static str,
    can_shrink: bool,
) {
    let command = rerun::command_or_executable(&test.path(), rerun::IgnoreStatus::of_test(test));
    let command = trial
        .seed
        .get()
        .map(|seed| format!("PEER_SEED={seed} "))
        .unwrap_or_default()
        + &command;
    // No seed draws the learned triggers of a round, or a schedule of the shrinker.
    let is_rerun = trial.round().is_some() || trial.candidate.is_some();
    // If the nemesis ran in the workload of an exploration that failed, the crash state is what
    // reproduces the failure.
    outcome.attempt.bundle.replay.get_or_insert(Replay {
        variable: NEMESIS,
        file,
        command,
        can_shrink,
        is_rerun,
        rate: None,
    });
}
