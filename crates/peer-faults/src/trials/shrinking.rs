//! Makes the runs that shrink the schedule of one failure. Several threads can do that at once.
//!
//! The [`Shrinker`] decides which schedules to try. This module runs the test with each of them,
//! tells the shrinker whether the run has failed with the original cause, and keeps the time limit.

use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_harness::run::nemesis::AttemptContext;
use peer_report::shrunk_schedule::ShrunkSchedule;
use peer_report::verdict::TestVerdict;
use peer_runtime::verdicts::warning::Warning;

use super::cause::FailureCause;
use super::run::{FinishedRun, RunMode, discard_outcome, run_test};
use crate::nemesis::Trial;
use crate::nemesis::drawing::shrink::{JobOutcome, ShrinkJob, Shrinker};

/// How many other causes get a bundle while a schedule is shrunk.
const MAX_OTHER_CAUSES: usize = 5;

/// The shrinking of one failure.
pub(super) struct ShrinkSession {
    cause: FailureCause,
    /// The seed of the clients in the failed run.
    seed: Option<u64>,
    /// No probe begins after this, which leaves half of the time to measure the result.
    probe_deadline: Deadline,
    /// No job at all begins after this.
    deadline: Deadline,
    state: Mutex<SessionState>,
}

struct SessionState {
    shrinker: Shrinker,
    running_jobs: usize,
    /// The other causes that have a bundle.
    other_causes: Vec<FailureCause>,
}

impl ShrinkSession {
    /// Returns `None` unless `run` has a nemesis and has failed.
    pub(super) fn new(run: &FinishedRun, time_limit: Duration) -> Option<Self> {
        let mut timing = run.trial.timing()?;
        if matches!(run.verdict, TestVerdict::TimedOut(_)) {
            // Leave no room for further passes, which would cause a time-out by themselves.
            timing.room = Duration::ZERO;
        }

        let schedule = &run.trial.plan.get()?.schedule;
        let state = SessionState {
            shrinker: Shrinker::new(schedule, &run.suspects(), timing),
            running_jobs: 0,
            other_causes: Vec::new(),
        };
        Some(Self {
            cause: run.cause.clone()?,
            seed: run.trial.seed.get().copied(),
            probe_deadline: Deadline::after(time_limit / 2),
            deadline: Deadline::after(time_limit),
            state: Mutex::new(state),
        })
    }

    fn peek_job(&self, state: &SessionState) -> Option<ShrinkJob> {
        let may_probe = !self.probe_deadline.remaining().is_zero();
        let job = state.shrinker.next_job(may_probe)?;
        if self.deadline.remaining().is_zero() {
            return None;
        }
        Some(job)
    }

    pub(super) fn has_job(&self) -> bool {
        self.peek_job(&self.state.lock()).is_some()
    }

    pub(super) fn is_over(&self) -> bool {
        let state = self.state.lock();
        state.running_jobs == 0 && self.peek_job(&state).is_none()
    }

    /// Returns a job, which the caller must pass to [`run_job`](Self::run_job).
    pub(super) fn take_job(&self) -> Option<ShrinkJob> {
        let mut state = self.state.lock();
        let job = self.peek_job(&state)?;

        state.shrinker.begin_job(&job);
        state.running_jobs += 1;
        Some(job)
    }

    /// Runs the test with the schedule of `job`, and passes a line about the run to `on_progress`.
    ///
    /// A run that fails with another cause leaves a bundle, but no result: the test may rightly
    /// fail without its faults.
    pub(super) fn run_job(
        &self,
        job: ShrinkJob,
        context: &AttemptContext<'_>,
        on_progress: &dyn Fn(String),
    ) {
        let trial = Trial {
            candidate: Some(job.schedule.clone()),
            is_probe: job.is_probe,
            round_seed: self.seed,
            ..Trial::default()
        };
        let mut run = run_test(context, trial, self.run_mode());

        let mut state = self.state.lock();
        state.running_jobs -= 1;
        if run.verdict == TestVerdict::Interrupted {
            discard_outcome(run.outcome, context);
            return;
        }

        let (outcome, description) = match &run.cause {
            Some(cause) if *cause == self.cause => (JobOutcome::Failed(run.suspects()), "failed"),
            Some(_) => (JobOutcome::FailedOtherwise, "failed in another way"),
            None => (JobOutcome::Passed, "passed"),
        };
        on_progress(format!("shrinking: {}: {description}", job.label()));
        state
            .shrinker
            .end_job(job, outcome, self.deadline.remaining());

        let needs_bundle = match &run.cause {
            Some(cause) if *cause != self.cause => state.add_other_cause(cause),
            _ => false,
        };
        drop(state);

        if needs_bundle {
            let can_shrink = true;
            run.add_replay_command(context, can_shrink);
            context.report_shrinking_failure(run.outcome, run.verdict);
        } else {
            discard_outcome(run.outcome, context);
        }
    }

    /// Allows the warnings about faults in the runs of this session, unless such warnings are the
    /// failure that is being shrunk.
    fn run_mode(&self) -> RunMode {
        // A failure through warnings is identified by its hint, which depends on their kinds.
        let kinds_about_faults: [&[Warning]; 3] = [
            &[Warning::Fault],
            &[Warning::Clock],
            &[Warning::Fault, Warning::Clock],
        ];
        let has_failed_with_such_warnings = kinds_about_faults
            .iter()
            .any(|kinds| self.cause == FailureCause::Warned(Warning::hint(kinds)));

        if has_failed_with_such_warnings {
            RunMode::Quiet
        } else {
            RunMode::QuietAllowingIdleFaults
        }
    }

    /// Returns the best schedule so far.
    pub(super) fn result(&self) -> ShrunkSchedule {
        self.state.lock().shrinker.result()
    }
}

impl SessionState {
    /// Returns whether the cause was added, which requires that it is new and within the limit.
    fn add_other_cause(&mut self, cause: &FailureCause) -> bool {
        if self.other_causes.contains(cause) || self.other_causes.len() >= MAX_OTHER_CAUSES {
            return false;
        }
        self.other_causes.push(cause.clone());
        true
    }
}
