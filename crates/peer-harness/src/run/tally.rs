//! Counts the results of the tests and groups directly inside a group, for one round.

use peer_report::verdict::TestVerdict;

use crate::declare::Until;

/// How many of the tests and groups directly inside a group passed and failed in one round. A
/// nested group counts as a single result.
#[derive(Clone, Copy, Default)]
pub(crate) struct RoundTally {
    pub(super) passed: usize,
    pub(crate) failed: usize,
    /// Whether no further round may run, because the init hook did not pass or one of its linked
    /// peers went down.
    pub(super) stops_rounds: bool,
}

impl RoundTally {
    pub(super) fn count(&mut self, verdict: &TestVerdict) {
        if verdict.is_ok() {
            self.passed += 1;
        } else if verdict.fails() {
            self.failed += 1;
        }
    }

    /// Counts a nested group as one result. A group in which everything was skipped does not count.
    pub(super) fn count_group(&mut self, group: Self) {
        if group.failed > 0 {
            self.failed += 1;
        } else if group.passed > 0 {
            self.passed += 1;
        }
    }

    pub(super) fn add(&mut self, round: Self) {
        self.passed += round.passed;
        self.failed += round.failed;
    }

    /// Whether this round ends a repetition with the condition `until`. Skips count for neither
    /// side.
    pub(super) fn meets(self, until: Until) -> bool {
        match until {
            Until::AnyFail => self.failed > 0,
            Until::AnyOk => self.passed > 0,
            Until::AllFail => self.passed == 0 && self.failed > 0,
            Until::AllOk => self.failed == 0 && self.passed > 0,
        }
    }
}
