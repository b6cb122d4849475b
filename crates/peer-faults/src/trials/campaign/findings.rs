//! Turns the failures of a campaign into findings, and runs the jobs that shrink them.

use std::time::Duration;

use peer_base::util::setting;
use peer_base::util::timeouts::Deadline;
use peer_harness::event::RunNote;
use peer_report::campaign::CampaignState;
use peer_report::problem::Problem;

use super::CampaignRunner;
use crate::nemesis::{DEFAULT_SHRINK_TIME, shrink_limit};
use crate::trials::other_failure::{Meaning, OtherFailure};
use crate::trials::run::{FinishedRun, discard_outcome};
use crate::trials::shrink_queue::QueuedJob;
use crate::trials::shrinking::{ShrinkLimits, ShrinkSession};
use crate::trials::tally::FailedRun;

impl CampaignRunner<'_> {
    /// Counts a failure, and reports it if its cause is new. Its bundle is written before the
    /// shrinking, which an interrupt may end.
    ///
    /// For the run of a job, `while_shrinking` is the index of its finding, and `round` is the
    /// round of that finding.
    pub(super) fn record_failure(
        &self,
        mut run: FinishedRun,
        round: u32,
        while_shrinking: Option<usize>,
    ) {
        let seed = run.trial.seed.get().copied().or(run.trial.round_seed);
        let failed_run = FailedRun {
            round,
            seed: seed.unwrap_or_default(),
            while_shrinking,
            after: self.started_at.elapsed(),
        };

        // The lock is held until the finding is reported, so that the summary lists the findings in
        // the order of their results.
        let mut tally = self.tally.lock();
        let new_finding = match &run.cause {
            Some(cause) => tally.count_failure(cause, failed_run),
            None => None,
        };
        let Some(index) = new_finding else {
            drop(tally);
            discard_outcome(run.outcome, self.context());
            return;
        };

        let can_shrink = true;
        run.add_replay_command(self.context(), can_shrink);
        if let Some(limits) = self.shrink_limits()
            && let Some(session) = ShrinkSession::new(&run, limits)
        {
            self.shrink_queue.add(index, session);
        }

        let finding = &mut tally.summary.findings[index];
        let comments = &mut run.outcome.attempt.comments;
        if let Some(kind) = finding.anomaly {
            comments.push(format!("the campaign counts this anomaly as: {kind}"));
        }
        if while_shrinking.is_some() {
            comments.push(format!(
                "this failure occurred in {}",
                finding.describe_run()
            ));
        }
        finding.headline = (self.harness.report)(run.outcome, run.verdict, Some(round));
    }

    /// Returns the limits for shrinking a new finding, or `None` if `PEER_SHRINK` is off.
    fn shrink_limits(&self) -> Option<ShrinkLimits> {
        let running_time = match setting::read_text("PEER_SHRINK") {
            Some(_) => shrink_limit().ok().flatten()?,
            None => DEFAULT_SHRINK_TIME,
        };

        // The probes get the first half of what is left of the overtime.
        let available = self.time_left_for_jobs();
        let overtime_left = available.saturating_sub(self.time_left());
        Some(ShrinkLimits {
            running_time,
            probe_deadline: Deadline::after(available - overtime_left / 2),
            deadline: Deadline::after(available),
        })
    }

    /// Returns the time in which jobs may begin. They may prolong the campaign by half of its time.
    fn time_left_for_jobs(&self) -> Duration {
        let overtime = DEFAULT_SHRINK_TIME.min(self.harness.time_limit / 2);
        let total_time = self.harness.time_limit.saturating_add(overtime);
        total_time.saturating_sub(self.started_at.elapsed())
    }

    pub(super) fn run_job(&self, queued: QueuedJob<'_>) {
        let QueuedJob {
            finding,
            session,
            job,
            charge,
        } = queued;

        let findings = self.tally.lock().causes.clone();
        let failure = session.run_job(job, Some(&findings), self.context(), &|_progress| {});
        if let Some(failure) = failure {
            self.record_other_failure(failure, finding);
        }

        // The control runs of that failure are part of the shrinking.
        drop(charge);
        self.publish_summary(CampaignState::Running);
    }

    /// Makes a finding of a job's failure if it shows a new defect. `finding` is the index of the
    /// finding that the job was to shrink.
    fn record_other_failure(&self, failure: OtherFailure, finding: usize) {
        let tally = self.tally.lock();
        let round = tally.summary.findings[finding].round;
        let is_known = tally.causes.position(&failure.cause).is_some();
        drop(tally);

        if is_known {
            discard_outcome(failure.run.outcome, self.context());
            return;
        }
        match self.find_meaning(&failure) {
            Meaning::Defect => self.record_failure(failure.run, round, Some(finding)),
            Meaning::Artifact => discard_outcome(failure.run.outcome, self.context()),
            Meaning::Unclear => self.warn_of_unclear_failure(failure, round),
        }
    }

    fn find_meaning(&self, failure: &OtherFailure) -> Meaning {
        if let Some(meaning) = failure.evident_meaning() {
            return meaning;
        }
        if self.refuted_causes.lock().contains(&failure.cause) {
            return Meaning::Artifact;
        }
        if self.unclear_causes.lock().contains(&failure.cause) {
            return Meaning::Unclear;
        }

        let may_run = || !self.is_stopped() && !self.time_left_for_jobs().is_zero();
        let meaning = failure.run_controls(self.context(), may_run);
        if meaning == Meaning::Artifact {
            self.refuted_causes.lock().add(&failure.cause);
        }
        meaning
    }

    fn warn_of_unclear_failure(&self, failure: OtherFailure, round: u32) {
        let is_new = self.unclear_causes.lock().add(&failure.cause);
        if is_new {
            let problem = failure.run.outcome.attempt.problem.as_ref();
            let text = problem.map(Problem::to_string).unwrap_or_default();
            self.send_new_notes(vec![RunNote::Warning(format!(
                "a run that shrank round {round} failed in another way, perhaps only because the \
                 test needs other faults: {}",
                text.lines().next().unwrap_or_default()
            ))]);
        }
        failure.keep_bundle_if(is_new, self.context());
    }
}
