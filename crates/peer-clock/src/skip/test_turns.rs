//! Decides when a run lets its test react to what the nodes have done since the last step.

use super::origin_threads;
use crate::formula::Nanos;
use crate::interface::SkipOwner;
use crate::os::time;

pub(super) struct TestTurns<'a> {
    owner: &'a dyn SkipOwner,
    /// The test gets at most one turn in a step, so that a flood of output cannot stop the run.
    has_given_turn: bool,
    /// The real time that is left for the threads of this process. It is limited, because the busy
    /// threads of other tests would slow down each step of a node that prints all the time.
    time_for_threads: Nanos,
}

impl<'a> TestTurns<'a> {
    pub(super) fn new(owner: &'a dyn SkipOwner, patience: Nanos) -> Self {
        Self {
            owner,
            has_given_turn: false,
            time_for_threads: patience,
        }
    }

    /// Whether the test needs a turn before the next step. `has_traffic` is whether a node has sent
    /// data, which may be for the test.
    pub(super) fn is_due(&self, has_traffic: bool) -> bool {
        !self.has_given_turn && (has_traffic || self.owner.has_unseen_output())
    }

    pub(super) fn give(&mut self) {
        self.has_given_turn = true;
        let has_output = self.owner.has_unseen_output();
        self.owner.give_turn();

        // The test may wait for the output on another thread than that of the run.
        if has_output && self.time_for_threads > 0 && !self.owner.is_cancelled() {
            let began = time::monotonic();
            origin_threads::give_turns();
            self.time_for_threads -= time::monotonic() - began;
        }
    }

    pub(super) fn begin_next_step(&mut self) {
        self.has_given_turn = false;
    }
}
