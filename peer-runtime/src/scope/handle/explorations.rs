//! What the explorations of a test tell the harness.
//!
//! An *exploration* is a search of `peer-faults`, which tries many crash points within one test.

use std::sync::atomic::{AtomicUsize, Ordering};

use peer_base::util::mutex::Mutex;

use super::Scope;
use crate::scope::progress::OperationProgress;

/// A file of the bundle that reproduces a failure when an environment variable names it.
#[derive(Clone, Copy)]
pub struct ReplayAttachment {
    pub variable: &'static str,
    pub file: &'static str,
    /// The seed of the search that found the failure.
    pub seed: u64,
}

#[derive(Default)]
pub(super) struct ExplorationRecords {
    started_count: AtomicUsize,
    progress: OperationProgress,
    replay_attachment: Mutex<Option<ReplayAttachment>>,
}

impl Scope {
    /// Counts one more exploration. Returns how many had begun before it.
    pub fn next_exploration_index(&self) -> usize {
        self.0
            .explorations
            .started_count
            .fetch_add(1, Ordering::Relaxed)
    }

    pub fn progress(&self) -> &OperationProgress {
        &self.0.explorations.progress
    }

    /// Prints the result of an exploration. It also becomes a comment, which JSON and JUnit reports
    /// contain.
    pub fn record_exploration(&self, text: String) {
        self.progress().print_line(text.clone());
        self.add_comment(text);
    }

    pub fn set_replay_attachment(&self, attachment: ReplayAttachment) {
        *self.0.explorations.replay_attachment.lock() = Some(attachment);
    }

    pub fn replay_attachment(&self) -> Option<ReplayAttachment> {
        *self.0.explorations.replay_attachment.lock()
    }
}
