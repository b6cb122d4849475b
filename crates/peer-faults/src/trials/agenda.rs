//! Shares the work of a campaign among its threads. The runs that shrink a finding come before
//! further rounds.

use std::collections::VecDeque;
use std::sync::Arc;

use peer_base::util::mutex::{Condvar, Mutex};

use super::shrinking::Shrinking;
use crate::nemesis::drawing::shrink::Job;

#[derive(Default)]
pub(super) struct Agenda {
    state: Mutex<AgendaState>,
    changed: Condvar,
}

#[derive(Default)]
struct AgendaState {
    /// The findings that are being shrunk, each with its index. They take turns.
    findings: VecDeque<(usize, Arc<Shrinking>)>,
    /// How many runs are under way. Each of them may lead to further jobs.
    busy: usize,
}

/// Counts a run until it is dropped.
pub(super) struct Busy<'a>(&'a Agenda);

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.state.lock().busy -= 1;
        self.0.changed.notify_all();
    }
}

impl Agenda {
    pub(super) fn busy(&self) -> Busy<'_> {
        self.state.lock().busy += 1;
        Busy(self)
    }

    pub(super) fn add(&self, finding: usize, shrinking: Shrinking) {
        self.state
            .lock()
            .findings
            .push_back((finding, Arc::new(shrinking)));
    }

    /// Waits until a finding has a job. Returns false if none can come any more.
    pub(super) fn wait_for_job(&self) -> bool {
        let mut state = self.state.lock();
        while !state
            .findings
            .iter()
            .any(|(_, shrinking)| shrinking.has_job())
        {
            if state.busy == 0 {
                return false;
            }
            state = self.changed.wait(state);
        }
        true
    }

    pub(super) fn take(&self) -> Option<(Arc<Shrinking>, Job)> {
        let findings = &mut self.state.lock().findings;
        findings.rotate_left(findings.len().min(1));
        findings
            .iter()
            .find_map(|(_, shrinking)| Some((Arc::clone(shrinking), shrinking.take()?)))
    }

    /// Keeps the findings for which `goes_on` returns true.
    pub(super) fn retain(&self, mut goes_on: impl FnMut(usize, &Shrinking) -> bool) {
        self.state
            .lock()
            .findings
            .retain(|(finding, shrinking)| goes_on(*finding, shrinking));
    }
}
