//! Distributes the runs that shrink the findings of a campaign among its threads.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::{Condvar, Mutex};

use super::shrink_share::ShrinkShare;
use super::shrinking::ShrinkSession;
use crate::nemesis::drawing::shrink::ShrinkJob;

pub(super) struct ShrinkQueue {
    state: Mutex<QueueState>,
    run_ended: Condvar,
}

struct QueueState {
    /// The findings that are being shrunk.
    findings: Vec<QueuedFinding>,
    /// How many rounds and jobs are running. The end of each may lead to further jobs.
    active_runs: usize,
    share: ShrinkShare,
}

struct QueuedFinding {
    /// The index of the finding in the summary of the campaign.
    index: usize,
    session: Arc<ShrinkSession>,
}

impl QueueState {
    fn has_job(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| finding.session.has_job())
    }
}

/// Counts as an active run until it is dropped.
pub(super) struct ActiveRun<'a> {
    queue: &'a ShrinkQueue,
}

impl Drop for ActiveRun<'_> {
    fn drop(&mut self) {
        self.queue.state.lock().active_runs -= 1;
        self.queue.run_ended.notify_all();
    }
}

/// A job that the caller must run in its session.
pub(super) struct QueuedJob<'a> {
    /// The index of the finding in the summary of the campaign.
    pub(super) finding: usize,
    pub(super) session: Arc<ShrinkSession>,
    pub(super) job: ShrinkJob,
    pub(super) charge: JobCharge<'a>,
}

/// Counts towards the share of the shrinking until it is dropped.
pub(super) struct JobCharge<'a> {
    queue: &'a ShrinkQueue,
    began: Instant,
    expected_time: Duration,
}

impl Drop for JobCharge<'_> {
    fn drop(&mut self) {
        let share = &mut self.queue.state.lock().share;
        share.end_job(self.expected_time, self.began.elapsed());
    }
}

impl ShrinkQueue {
    /// Creates the queue of a campaign that can make so many runs at once.
    pub(super) fn new(max_parallel_runs: u32) -> Self {
        let state = QueueState {
            findings: Vec::new(),
            active_runs: 0,
            share: ShrinkShare::new(max_parallel_runs),
        };
        Self {
            state: Mutex::new(state),
            run_ended: Condvar::new(),
        }
    }

    /// Counts the time of a round that has ended, which earns the shrinking its share.
    pub(super) fn count_round(&self, took: Duration) {
        self.state.lock().share.count_round(took);
    }

    pub(super) fn begin_run(&self) -> ActiveRun<'_> {
        self.state.lock().active_runs += 1;
        ActiveRun { queue: self }
    }

    /// Adds the finding that has this index in the summary of the campaign.
    pub(super) fn add(&self, index: usize, session: ShrinkSession) {
        let finding = QueuedFinding {
            index,
            session: Arc::new(session),
        };
        self.state.lock().findings.push(finding);
    }

    /// Waits until a finding has a job. Returns false if there is no job, and no active run that
    /// could lead to one.
    pub(super) fn wait_for_job(&self) -> bool {
        let mut state = self.state.lock();
        while !state.has_job() {
            if state.active_runs == 0 {
                return false;
            }
            state = self.run_ended.wait(state);
        }
        true
    }

    /// Returns a job of the finding that has had the least time so far. While the campaign
    /// `has_rounds` to run, the job must fit into the share of the shrinking.
    pub(super) fn take_job(&self, has_rounds: bool) -> Option<QueuedJob<'_>> {
        let state = &mut *self.state.lock();
        let finding = state
            .findings
            .iter()
            .filter(|finding| finding.session.has_job())
            .min_by_key(|finding| finding.session.running_time())?;

        // No other finding gets the turn of a long job, which would otherwise wait forever.
        let job = finding
            .session
            .take_job_if(|job| !has_rounds || state.share.admits(job.expected_time))?;
        state.share.begin_job(job.expected_time);

        let charge = JobCharge {
            queue: self,
            began: Instant::now(),
            expected_time: job.expected_time,
        };
        Some(QueuedJob {
            finding: finding.index,
            session: Arc::clone(&finding.session),
            job,
            charge,
        })
    }

    /// Calls `keep` with the index and the session of each finding, and removes the findings for
    /// which it returns false.
    pub(super) fn retain(&self, mut keep: impl FnMut(usize, &ShrinkSession) -> bool) {
        let mut state = self.state.lock();
        state
            .findings
            .retain(|finding| keep(finding.index, &finding.session));
    }
}
