//! How much an exploration has checked.

use std::fmt;
use std::time::Duration;

use peer_base::util::timeouts;
use peer_report::facts::disk::words::format_count;

/// What a passed [`Exploration`](super::Exploration) has checked. `Display` gives the line that the
/// test prints. Needs the feature `faults`.
///
/// ```no_run
/// # fn example(coverage: peer::exploration::Coverage) {
/// assert_eq!(coverage.skipped(), 0, "{coverage}");
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    pub(super) syncs: usize,
    /// The syncs that could not be recorded.
    pub(super) unrecorded: usize,
    /// The syncs that have more states than the plan takes from one sync.
    pub(super) sampled: usize,
    /// The states that the plan has chosen.
    pub(super) planned: usize,
    /// The states on which the check has run.
    pub(super) ran: usize,
    /// The states on which the check has passed without looking at them.
    pub(super) unused: usize,
    /// The syncs of which the check has looked at a state.
    pub(super) reached: usize,
    pub(super) took: Duration,
    /// `None` for a replay.
    pub(super) seed: Option<u64>,
}

impl Coverage {
    /// Returns how many syncs the workload has made in the node's directory.
    pub fn syncs(&self) -> usize {
        self.syncs
    }

    /// Returns how many crash states were checked.
    pub fn checked(&self) -> usize {
        self.ran - self.unused
    }

    /// Returns how many of the chosen crash states did not fit into the
    /// [`budget`](super::Exploration::budget), or were not used by the check. A sync that could not
    /// be recorded counts as one state.
    pub fn skipped(&self) -> usize {
        self.planned - self.checked() + self.unrecorded
    }

    /// Returns the line that a running exploration prints.
    pub(super) fn progress(&self) -> String {
        let planned = format_count(self.planned as u64, "crash state");
        format!("checked {} of {planned}", self.ran)
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(seed) = self.seed else {
            return f.write_str("checked only the replayed crash state, which passed");
        };

        let states = format_count(self.checked() as u64, "crash state");
        let syncs = format_count(self.syncs as u64, "sync");
        let took = timeouts::format_tenths(self.took);
        let skipped = self.skipped();
        write!(
            f,
            "checked {states} of {syncs} in {took}, and skipped {skipped}"
        )?;

        if self.ran < self.planned {
            f.write_str("; raise `budget` to check more")?;
        }
        if self.unused > 0 {
            let states = format_count(self.unused as u64, "state");
            write!(f, "; the check did not look at {states}")?;
        }
        if self.unrecorded > 0 {
            let syncs = format_count(self.unrecorded as u64, "sync");
            write!(f, "; {syncs} could not be recorded")?;
        }
        if self.sampled > 0 {
            let syncs = format_count(self.sampled as u64, "sync");
            write!(f, "; `states_per_sync` limited the choice at {syncs}")?;
        }
        write!(f, " (seed {seed})")
    }
}
