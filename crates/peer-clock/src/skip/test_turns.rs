//! Decides when a run lets its test react to what the nodes have done since the last step.

use super::origin_threads;
use crate::formula::{Nanos, SECOND};
use crate::interface::SkipOwner;
use crate::os::time;

/// A node may print again during a turn. The limit keeps a flood of output from stopping the run.
const MAX_TURNS_PER_STEP: u32 = 4;

/// The real time that a run gives to the threads of this process. It is limited, because the busy
/// threads of other tests would slow down each step of a node that prints all the time.
const TIME_FOR_THREADS: Nanos = 2 * SECOND;

pub(super) struct TestTurns<'a> {
    owner: &'a dyn SkipOwner,
    turns_in_step: u32,
    /// What is left of [`TIME_FOR_THREADS`].
    time_for_threads: Nanos,
}

impl<'a> TestTurns<'a> {
    pub(super) fn new(owner: &'a dyn SkipOwner) -> Self {
        Self {
            owner,
            turns_in_step: 0,
            time_for_threads: TIME_FOR_THREADS,
        }
    }

    /// Whether the test needs a turn before the next step. `has_traffic` is whether a node has sent
    /// data, which may be for the test.
    pub(super) fn is_due(&self, has_traffic: bool) -> bool {
        if has_traffic && self.turns_in_step == 0 {
            return true;
        }
        self.turns_in_step < MAX_TURNS_PER_STEP && self.owner.has_unseen_events()
    }

    pub(super) fn give(&mut self) {
        self.turns_in_step += 1;
        let has_events = self.owner.has_unseen_events();
        self.owner.give_turn();

        // The test may wait for the events on another thread than that of the run.
        if has_events && self.time_for_threads > 0 && !self.owner.is_cancelled() {
            let began = time::monotonic();
            origin_threads::give_turns();
            self.time_for_threads -= time::monotonic() - began;
        }
    }

    pub(super) fn begin_next_step(&mut self) {
        self.turns_in_step = 0;
    }
}
