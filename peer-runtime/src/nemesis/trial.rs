//! The nemesis and the histories of one attempt of a test, for the code that runs and reports the attempt.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use super::schedule::Schedule;
use crate::history::{self, HistoryOwner, Recording};
use crate::scope::{self, Scope};
use crate::util::mutex::Mutex;

/// By the id of their scope.
static TRIALS: Mutex<Vec<(u64, Weak<Trial>)>> = Mutex::new(Vec::new());

#[derive(Default)]
pub(crate) struct Trial {
    /// Replaces the schedule of the test.
    pub(crate) candidate: Option<Schedule>,
    pub(crate) played: OnceLock<Played>,
    /// When each fault began, from the start of the attempt.
    pub(crate) injected: Mutex<Vec<Duration>>,
    pub(crate) histories: Mutex<Vec<Arc<dyn Recording>>>,
}

pub(crate) struct Played {
    pub(crate) schedule: Schedule,
    /// `None` if the schedule was not drawn.
    pub(crate) seed: Option<u64>,
}

impl Trial {
    /// Collects what happens in `scope`, for as long as this trial exists.
    pub(crate) fn watch(self: &Arc<Self>, scope: &Scope) {
        let mut trials = TRIALS.lock();
        trials.retain(|(_, trial)| trial.strong_count() > 0);
        trials.push((scope.id(), Arc::downgrade(self)));
    }

    pub(super) fn of(scope: &Scope) -> Option<Arc<Self>> {
        TRIALS.lock().iter().find(|(id, _)| *id == scope.id())?.1.upgrade()
    }
}

/// Connects each new history with the test or group of its thread.
pub(crate) fn watch_histories() {
    history::observe(add_history);
}

fn add_history(history: Arc<dyn Recording>) -> Option<HistoryOwner> {
    let scope = scope::scope()?;
    if let Some(trial) = Trial::of(&scope) {
        trial.histories.lock().push(history);
    }
    let (consumers, caveats) = (Arc::clone(scope.consumers()), Arc::clone(scope.caveats()));
    Some(HistoryOwner { since: scope.since(), consumers, caveats })
}
