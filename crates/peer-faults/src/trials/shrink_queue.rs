//! Distributes the runs that shrink the findings of a campaign among its threads.

use std::collections::VecDeque;
use std::sync::Arc;

use peer_base::util::mutex::{Condvar, Mutex};

use super::shrinking::ShrinkSession;
use crate::nemesis::drawing::shrink::ShrinkJob;

#[derive(Default)]
pub(super) struct ShrinkQueue {
    state: Mutex<QueueState>,
    run_ended: Condvar,
}

#[derive(Default)]
struct QueueState {
    /// The findings that are being shrunk.
    findings: VecDeque<QueuedFinding>,
    /// How many rounds and jobs are running. The end of each may lead to further jobs.
    active_runs: usize,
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

impl ShrinkQueue {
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
        self.state.lock().findings.push_back(finding);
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

    /// Returns a job, which the caller must run in the session that comes with it.
    pub(super) fn take_job(&self) -> Option<(Arc<ShrinkSession>, ShrinkJob)> {
        let mut state = self.state.lock();

        // Begin with another finding each time, so that the findings take turns.
        if !state.findings.is_empty() {
            state.findings.rotate_left(1);
        }

        for finding in &state.findings {
            if let Some(job) = finding.session.take_job() {
                return Some((Arc::clone(&finding.session), job));
            }
        }
        None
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
