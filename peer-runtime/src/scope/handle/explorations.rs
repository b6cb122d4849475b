//! What the explorations of a test tell the harness.

use std::sync::atomic::{AtomicUsize, Ordering};

use peer_base::util::mutex::Mutex;

use super::Scope;
use crate::scope::progress::Progress;

/// A file of the bundle that reproduces a failure when an environment variable names it.
#[derive(Clone, Copy)]
pub struct Replayable {
    pub variable: &'static str,
    pub file: &'static str,
    /// The seed of the search that found the failure.
    pub seed: u64,
}

#[derive(Default)]
pub(super) struct Explorations {
    begun: AtomicUsize,
    progress: Progress,
    replayable: Mutex<Option<Replayable>>,
}

impl Scope {
    /// Counts one more exploration. Returns how many had begun before it.
    pub fn count_exploration(&self) -> usize {
        self.0.explorations.begun.fetch_add(1, Ordering::Relaxed)
    }

    pub fn progress(&self) -> &Progress {
        &self.0.explorations.progress
    }

    /// Prints the result of an exploration. It also becomes a comment, which JSON and JUnit reports
    /// contain.
    pub fn record_exploration(&self, text: String) {
        self.progress().announce(text.clone());
        self.comment(text);
    }

    pub fn set_replayable(&self, replayable: Replayable) {
        *self.0.explorations.replayable.lock() = Some(replayable);
    }

    pub fn replayable(&self) -> Option<Replayable> {
        *self.0.explorations.replayable.lock()
    }
}
