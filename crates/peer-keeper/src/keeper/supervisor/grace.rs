//! The time in which the descendants of a process may exit by themselves, before they are killed as
//! leaks.

use std::time::Duration;

use peer_base::util::timeouts::{DESCENDANT_GRACE, Deadline};

use crate::os::processes;

/// The grace for an orphan that is still running or waiting for a CPU, and so may be on its way
/// out.
const BUSY_GRACE_PERIOD: Duration = Duration::from_secs(2);

pub(super) struct GracePeriod {
    idle_deadline: Deadline,
    busy_deadline: Deadline,
    /// The orphans at the time of the exit. Later ones cannot extend the grace. Empty once it is
    /// over.
    orphans: Vec<u32>,
}

impl GracePeriod {
    pub(super) fn new(orphans: Vec<u32>) -> Self {
        Self {
            idle_deadline: Deadline::after(DESCENDANT_GRACE),
            busy_deadline: Deadline::after(BUSY_GRACE_PERIOD),
            orphans,
        }
    }

    pub(super) fn already_over() -> Self {
        Self::new(Vec::new())
    }

    /// Whether the grace has ended. Once it has, an orphan that becomes busy cannot renew it.
    pub(super) fn is_over(&mut self) -> bool {
        if self.idle_deadline.remaining().is_zero() && !self.is_extended() {
            self.orphans.clear();
        }
        self.orphans.is_empty()
    }

    /// Whether a busy orphan extends the grace beyond the idle deadline.
    fn is_extended(&self) -> bool {
        let is_busy = |pid: &u32| processes::cpu_time_if_busy(*pid).is_some();
        !self.busy_deadline.remaining().is_zero() && self.orphans.iter().any(is_busy)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_orphan_extends_the_grace_and_only_to_the_limit() {
        let is_over = |idle_deadline, busy_deadline, pid| {
            let mut grace = GracePeriod {
                idle_deadline,
                busy_deadline,
                orphans: vec![pid],
            };
            grace.is_over()
        };
        let passed = Deadline::after(Duration::ZERO);
        let never = Deadline::at(None);
        let running = std::process::id();
        let gone = u32::MAX;

        assert!(!is_over(never, never, gone) && is_over(passed, never, gone));
        assert!(!is_over(passed, never, running) && is_over(passed, passed, running));
    }
}
