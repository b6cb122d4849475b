//! Limits the wait for nodes that do not rest.

use crate::formula::{MILLISECOND, Nanos, SECOND};

/// The processor time for which a step waits even after many waits in vain.
const MIN_CPU_TIME: Nanos = MILLISECOND;
/// The processor time in which a thread usually handles a timer. It is the least patience.
pub(super) const SHORT_CPU_TIME: Nanos = 100 * MILLISECOND;
/// The real time for which a step waits for a thread that is held up, as by a delayed sync, unless
/// the patience is longer.
const BLOCKED_TIME: Nanos = 5 * SECOND;
/// The real time of a computation may be this multiple of its processor time, on a busy machine.
const MAX_SLOWDOWN: i64 = 25;

/// What a wait for rest has taken so far.
#[derive(Default)]
pub(super) struct WaitCost {
    pub(super) cpu_time: Nanos,
    pub(super) real_time: Nanos,
    /// The part of the real time in which no thread was ready to run.
    pub(super) blocked_time: Nanos,
}

/// The limits of the next wait. Each wait in vain halves them, so that a node that never rests
/// costs twice the patience, and not that much in each step. A rest restores them.
pub(super) struct Patience {
    pub(super) full: Nanos,
    /// The processor time that the nodes may use.
    cpu_time: Nanos,
}

impl Patience {
    /// `tried_in_vain` is a patience that has not been enough since the nodes last rested.
    pub(super) fn new(full: Nanos, tried_in_vain: Nanos) -> Self {
        let full = full.max(SHORT_CPU_TIME);
        let cpu_time = if full <= tried_in_vain {
            SHORT_CPU_TIME
        } else {
            full
        };
        Self { full, cpu_time }
    }

    pub(super) fn is_used_up(&self, cost: &WaitCost) -> bool {
        let share = self.cpu_time as f64 / self.full as f64;
        let blocked_limit = (BLOCKED_TIME.max(self.full) as f64 * share) as Nanos;
        let real_limit = self
            .cpu_time
            .saturating_mul(MAX_SLOWDOWN)
            .max(blocked_limit);

        cost.cpu_time > self.cpu_time
            || cost.blocked_time > blocked_limit
            || cost.real_time > real_limit
    }

    pub(super) fn record_wait(&mut self, has_found_rest: bool) {
        self.cpu_time = if has_found_rest {
            self.full
        } else {
            (self.cpu_time / 2).max(MIN_CPU_TIME)
        };
    }

    /// The real time for which the frozen clocks may wait for the calls that are still suspended.
    pub(super) fn catch_up_time(&self) -> Nanos {
        self.cpu_time.min(SHORT_CPU_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn computed(cpu_time: Nanos) -> WaitCost {
        WaitCost {
            cpu_time,
            real_time: 10 * cpu_time,
            blocked_time: 0,
        }
    }

    #[test]
    fn a_wait_in_vain_halves_the_patience_and_a_rest_restores_it() {
        let mut patience = Patience::new(2 * SECOND, 0);
        assert!(!patience.is_used_up(&computed(2 * SECOND)));

        patience.record_wait(false);
        assert!(!patience.is_used_up(&computed(SECOND)));
        assert!(patience.is_used_up(&computed(SECOND + 1)));

        patience.record_wait(true);
        assert!(!patience.is_used_up(&computed(2 * SECOND)));
    }

    #[test]
    fn only_a_longer_patience_is_tried_again() {
        assert!(Patience::new(2 * SECOND, 2 * SECOND).is_used_up(&computed(SECOND)));
        assert!(!Patience::new(3 * SECOND, 2 * SECOND).is_used_up(&computed(SECOND)));
    }

    #[test]
    fn a_blocked_thread_has_five_seconds_with_a_short_patience() {
        let blocked = |time| WaitCost {
            cpu_time: 0,
            real_time: time,
            blocked_time: time,
        };
        let patience = Patience::new(SECOND / 10, 0);
        assert!(!patience.is_used_up(&blocked(5 * SECOND)));
        assert!(patience.is_used_up(&blocked(6 * SECOND)));
    }
}
