//! Makes the runs that shrink the schedule of one failure. Several threads can do that at once.
//!
//! The [`Shrinker`] decides which schedules to try. This module runs the test with each of them,
//! tells the shrinker whether the run has failed with the original cause, and keeps the time limit.

use std::time::{Duration, Instant};

use peer_base::diag::violation_kind::ViolationKinds;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_harness::run::nemesis::AttemptContext;
use peer_report::shrunk_schedule::ShrunkSchedule;
use peer_report::verdict::TestVerdict;
use peer_runtime::Warning;

use super::cause::{FailureCause, KnownCauses};
use super::other_failure::OtherFailure;
use super::run::{FinishedRun, RunMode, discard_outcome, run_test};
use crate::nemesis::Trial;
use crate::nemesis::drawing::shrink::{JobOutcome, ShrinkJob, Shrinker};

/// How long one failure is shrunk. The probes get the first half of the time, which leaves the
/// second half to measure the result.
#[derive(Clone, Copy)]
pub(super) struct ShrinkLimits {
    /// For how long jobs may be running. The time in which all of them wait does not count.
    pub(super) running_time: Duration,
    /// No probe begins after this.
    pub(super) probe_deadline: Deadline,
    /// No job at all begins after this.
    pub(super) deadline: Deadline,
}

impl ShrinkLimits {
    /// Returns the limits for jobs that never wait.
    pub(super) fn from_now(time: Duration) -> Self {
        Self {
            running_time: time,
            probe_deadline: Deadline::after(time / 2),
            deadline: Deadline::after(time),
        }
    }
}

/// The shrinking of one failure.
pub(super) struct ShrinkSession {
    cause: FailureCause,
    /// The seed of the clients in the failed run.
    seed: Option<u64>,
    /// Whether the failed schedule may be longer than the test has asked for.
    may_be_long: bool,
    limits: ShrinkLimits,
    state: Mutex<SessionState>,
}

struct SessionState {
    shrinker: Shrinker,
    clock: RunningClock,
}

/// Measures the time in which at least one job is running.
#[derive(Default)]
struct RunningClock {
    running_jobs: usize,
    /// When the current series of overlapping jobs began.
    running_since: Option<Instant>,
    /// The time of the earlier series.
    earlier: Duration,
}

impl RunningClock {
    fn begin_job(&mut self, now: Instant) {
        self.running_jobs += 1;
        self.running_since.get_or_insert(now);
    }

    fn end_job(&mut self, now: Instant) {
        self.running_jobs -= 1;
        if self.running_jobs == 0 {
            self.earlier = self.elapsed(now);
            self.running_since = None;
        }
    }

    fn elapsed(&self, now: Instant) -> Duration {
        self.earlier
            + self
                .running_since
                .map_or(Duration::ZERO, |since| now - since)
    }
}

impl ShrinkSession {
    /// Returns `None` unless `run` has a nemesis and has failed.
    pub(super) fn new(run: &FinishedRun, limits: ShrinkLimits) -> Option<Self> {
        let mut timing = run.trial.timing()?;
        if matches!(run.verdict, TestVerdict::TimedOut(_)) {
            // Leave no room for further passes, which would cause a time-out by themselves.
            timing.room = Duration::ZERO;
        }

        let plan = run.trial.plan.get()?;
        let cause = run.cause.clone()?;
        let mut shrinker = Shrinker::new(&plan.schedule, &run.suspects(), timing);
        if is_about_fault_warnings(&cause) {
            shrinker.forbid_idle_faults();
        }

        let state = SessionState {
            shrinker,
            clock: RunningClock::default(),
        };
        Some(Self {
            cause,
            seed: run.trial.seed.get().copied(),
            may_be_long: plan.is_long || run.trial.candidate.is_some(),
            limits,
            state: Mutex::new(state),
        })
    }

    /// Returns for how long jobs of this session have been running.
    pub(super) fn running_time(&self) -> Duration {
        self.state.lock().clock.elapsed(Instant::now())
    }

    /// Returns the time in which further jobs may begin.
    fn time_left(&self, state: &SessionState) -> Duration {
        let used = state.clock.elapsed(Instant::now());
        let unused = self.limits.running_time.saturating_sub(used);
        unused.min(self.limits.deadline.remaining())
    }

    fn peek_job(&self, state: &SessionState) -> Option<ShrinkJob> {
        if self.time_left(state).is_zero() {
            return None;
        }

        let may_probe = state.clock.elapsed(Instant::now()) < self.limits.running_time / 2
            && !self.limits.probe_deadline.remaining().is_zero();
        state.shrinker.next_job(may_probe)
    }

    pub(super) fn has_job(&self) -> bool {
        self.peek_job(&self.state.lock()).is_some()
    }

    pub(super) fn is_over(&self) -> bool {
        let state = self.state.lock();
        state.clock.running_jobs == 0 && self.peek_job(&state).is_none()
    }

    /// Returns a job, which the caller must pass to [`run_job`](Self::run_job).
    pub(super) fn take_job(&self) -> Option<ShrinkJob> {
        self.take_job_if(|_job| true)
    }

    /// Like [`take_job`](Self::take_job), but the job stays unless `may_begin` accepts it.
    pub(super) fn take_job_if(
        &self,
        may_begin: impl FnOnce(&ShrinkJob) -> bool,
    ) -> Option<ShrinkJob> {
        let mut state = self.state.lock();
        let job = self.peek_job(&state).filter(may_begin)?;

        state.shrinker.begin_job(&job);
        state.clock.begin_job(Instant::now());
        Some(job)
    }

    /// Runs the test with the schedule of `job`, and passes a line about the run to `on_progress`.
    /// Returns the run if it has failed with another cause.
    ///
    /// `findings` are those of the campaign, if there is one.
    pub(super) fn run_job(
        &self,
        job: ShrinkJob,
        findings: Option<&KnownCauses>,
        context: &AttemptContext<'_>,
        on_progress: &dyn Fn(String),
    ) -> Option<OtherFailure> {
        let passed_over = match findings {
            Some(findings) => findings.passed_over(Some(&self.cause)),
            None => ViolationKinds::NONE,
        };
        let trial = Trial {
            candidate: Some(job.schedule.clone()),
            is_probe: job.is_probe,
            round_seed: self.seed,
            passed_over,
            ..Trial::default()
        };
        let run = run_test(context, trial, self.run_mode());

        let mut state = self.state.lock();
        state.clock.end_job(Instant::now());
        if run.verdict == TestVerdict::Interrupted {
            discard_outcome(run.outcome, context);
            return None;
        }

        let mut other_cause = None;
        let (outcome, description) = match &run.cause {
            Some(cause) if self.is_repetition(cause, findings) => {
                (JobOutcome::Failed(run.suspects()), "failed")
            }
            Some(cause) => {
                other_cause = Some(cause.clone());
                // A check reports another anomaly only if the one that is being shrunk is missing
                // or hidden. More passes may bring that one out, as they do after a pass.
                let outcome = if findings.is_some() && cause.anomaly().is_some() {
                    JobOutcome::Passed
                } else {
                    JobOutcome::FailedOtherwise
                };
                (outcome, "failed in another way")
            }
            None => (JobOutcome::Passed, "passed"),
        };
        on_progress(format!("shrinking: {}: {description}", job.label()));
        let time_left = self.time_left(&state);
        state.shrinker.end_job(&job, outcome, time_left);
        drop(state);

        let Some(cause) = other_cause else {
            discard_outcome(run.outcome, context);
            return None;
        };
        Some(OtherFailure {
            run,
            cause,
            job,
            may_be_long: self.may_be_long,
        })
    }

    /// Whether a failure with the cause `seen` repeats the one that is being shrunk.
    fn is_repetition(&self, seen: &FailureCause, findings: Option<&KnownCauses>) -> bool {
        match findings {
            Some(findings) => findings.is_repetition(&self.cause, seen),
            // Without a campaign, another kind of anomaly would not be shrunk in its own right. It
            // may be the only kind as which the bug shows with fewer faults.
            None => {
                let are_invalid_histories =
                    seen.anomaly().is_some() && self.cause.anomaly().is_some();
                are_invalid_histories || *seen == self.cause
            }
        }
    }

    /// Allows the warnings about faults in the runs of this session, unless such warnings are the
    /// failure that is being shrunk.
    fn run_mode(&self) -> RunMode {
        if is_about_fault_warnings(&self.cause) {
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

/// Whether a strict test has failed only with warnings about its faults.
fn is_about_fault_warnings(cause: &FailureCause) -> bool {
    // A failure through warnings is identified by its hint, which depends on their kinds.
    let kinds_about_faults: [&[Warning]; 3] = [
        &[Warning::Fault],
        &[Warning::Clock],
        &[Warning::Fault, Warning::Clock],
    ];
    kinds_about_faults
        .iter()
        .any(|kinds| *cause == FailureCause::Warned(Warning::hint(kinds)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_with_a_running_job_counts_and_an_overlap_counts_once() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut clock = RunningClock::default();

        clock.begin_job(at(10));
        clock.begin_job(at(11));
        clock.end_job(at(12));
        clock.end_job(at(13));
        assert_eq!(clock.elapsed(at(50)), Duration::from_secs(3));

        clock.begin_job(at(60));
        assert_eq!(clock.elapsed(at(62)), Duration::from_secs(5));
    }
}
