//! Makes the runs that shrink the schedule of one failure. Several threads can do that at once.

use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_harness::run::nemesis::AttemptContext;
use peer_report::campaign::Shrunk;
use peer_report::verdict::TestVerdict;
use peer_runtime::verdicts::warning::Warning;

use super::cause::Cause;
use super::rerun::{Ran, Voice, discard};
use crate::nemesis::Trial;
use crate::nemesis::drawing::shrink::{Job, Outcome, Shrinker};

/// How many other causes get a bundle while a schedule is shrunk.
const OTHER_FAILURES: usize = 5;

pub(super) struct Shrinking {
    cause: Cause,
    seed: Option<u64>,
    /// No probe begins after the first of these times, and no measurement after the second.
    probes_end: Deadline,
    end: Deadline,
    state: Mutex<ShrinkingState>,
}

struct ShrinkingState {
    search: Shrinker,
    running: usize,
    /// The other causes that have a bundle.
    others: Vec<Cause>,
}

impl Shrinking {
    /// Returns `None` unless a test with a nemesis has failed.
    pub(super) fn of(ran: &Ran, limit: Duration) -> Option<Self> {
        let mut timing = ran.trial.timing()?;
        if matches!(ran.verdict, TestVerdict::TimedOut(_)) {
            // Further passes would cause this failure by themselves.
            timing.room = Duration::ZERO;
        }
        let search = Shrinker::new(&ran.trial.plan.get()?.schedule, &ran.suspects(), timing);
        Some(Self {
            cause: ran.cause.clone()?,
            seed: ran.trial.seed.get().copied(),
            probes_end: Deadline::after(limit / 2),
            end: Deadline::after(limit),
            state: Mutex::new(ShrinkingState {
                search,
                running: 0,
                others: Vec::new(),
            }),
        })
    }

    fn next(&self, state: &ShrinkingState) -> Option<Job> {
        state
            .search
            .next(!self.probes_end.remaining().is_zero())
            .filter(|_| !self.end.remaining().is_zero())
    }

    pub(super) fn has_job(&self) -> bool {
        self.next(&self.state.lock()).is_some()
    }

    pub(super) fn is_over(&self) -> bool {
        let state = self.state.lock();
        state.running == 0 && self.next(&state).is_none()
    }

    /// Returns a job, which the caller must [`run`](Self::run).
    pub(super) fn take(&self) -> Option<Job> {
        let mut state = self.state.lock();
        let job = self.next(&state)?;
        state.search.begin(&job);
        state.running += 1;
        Some(job)
    }

    /// `progress` gets a line about the run. A run that fails with another cause leaves a bundle,
    /// but no result: the test may rightly fail without its faults.
    pub(super) fn run(&self, job: Job, attempting: &AttemptContext<'_>, progress: &dyn Fn(String)) {
        let kinds = [
            &[Warning::Fault][..],
            &[Warning::Clock],
            &[Warning::Fault, Warning::Clock],
        ];
        let is_about_faults = kinds
            .iter()
            .any(|kinds| self.cause == Cause::Warned(Warning::hint(kinds)));
        let (candidate, is_probe) = (Some(job.schedule.clone()), job.is_probe);
        let trial = Trial {
            candidate,
            is_probe,
            round_seed: self.seed,
            ..Trial::default()
        };
        let ran = Ran::new(
            attempting,
            trial,
            if is_about_faults {
                Voice::Quiet
            } else {
                Voice::Lenient
            },
        );
        let mut state = self.state.lock();
        state.running -= 1;
        let (outcome, word) = match &ran.cause {
            _ if ran.verdict == TestVerdict::Interrupted => {
                return discard(ran.outcome, attempting);
            }
            Some(again) if *again == self.cause => (Outcome::Failed(ran.suspects()), "failed"),
            Some(_) => (Outcome::FailedOtherwise, "failed in another way"),
            None => (Outcome::Passed, "passed"),
        };
        progress(format!("shrinking: {}: {word}", job.label()));
        state.search.end(job, outcome, self.end.remaining());
        let is_new = |it: &Cause| {
            *it != self.cause && !state.others.contains(it) && state.others.len() < OTHER_FAILURES
        };
        let other = ran.cause.clone().filter(is_new);
        state.others.extend(other.clone());
        drop(state);
        if other.is_some() {
            ran.keep_aside(attempting)
        } else {
            discard(ran.outcome, attempting)
        }
    }

    pub(super) fn result(&self) -> Shrunk {
        self.state.lock().search.result()
    }
}
