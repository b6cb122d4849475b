//! Measures whether a thread waits, works or spins, with the kernel's counters.

use std::time::Duration;

use super::actor::Progress;
use crate::os::Inspected;
use crate::util::timeouts::PROGRESS;

/// The counters of a thread at one moment.
#[derive(Clone, Copy)]
pub(super) struct Counters {
    pub(super) is_runnable: bool,
    /// How often it has begun to wait.
    waits: u64,
    /// How long it has run. Some kernels do not count this.
    active: Option<Duration>,
}

impl Counters {
    pub(super) fn of(pid: u32, tid: u32) -> Option<Self> {
        let status = Inspected(pid).thread_status(tid).ok()?;
        let value = |name| status.split_once(name)?.1.split_whitespace().next();
        let active = Inspected(pid)
            .thread_schedule(tid)
            .ok()
            .and_then(|text| text.split(' ').next()?.parse().ok())
            .filter(|time| *time > 0)
            .map(Duration::from_nanos);
        let waits = value("\nvoluntary_ctxt_switches:")?.parse().ok()?;
        Some(Self { is_runnable: value("\nState:")? == "R", waits, active })
    }

    /// Whether it runs, and has run for some time.
    pub(super) fn may_spin(self) -> bool {
        self.is_runnable && self.active.is_none_or(|active| active >= PROGRESS / 8)
    }

    /// Whether it got a processor until `later`. On a loaded machine, it may get none.
    pub(super) fn ran(self, later: Self) -> bool {
        later.waits > self.waits || self.active.zip(later.active).is_none_or(|(before, after)| after > before)
    }

    /// What the thread did until `later`.
    pub(super) fn until(self, later: Self) -> Progress {
        // A thread that was traced may still be on its way back into its wait.
        match (later.waits.saturating_sub(self.waits) <= u64::from(self.is_runnable), later.is_runnable) {
            (true, true) if self.may_spin() && self.ran(later) => Progress::Spins,
            (true, false) => Progress::None,
            _ => Progress::Moves,
        }
    }
}
