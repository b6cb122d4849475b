//! Detects whether the main thread of this process has blocked since a given moment.

use crate::os::procfs::{ProcDir, ProcStat, RunState};

/// A snapshot of the main thread's scheduling counters.
#[derive(Debug)]
pub struct MainThreadSnapshot(Option<SchedulingCounters>);

impl MainThreadSnapshot {
    pub fn now() -> Self {
        Self(SchedulingCounters::read())
    }

    /// Whether the main thread has blocked since this snapshot. This is an estimate from the
    /// kernel's counters. Returns `true` if the counters are unavailable.
    pub fn has_waited_since(&self) -> bool {
        match (self.0, SchedulingCounters::read()) {
            (Some(before), Some(now)) => now.has_waited_since(before),
            _ => true,
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct SchedulingCounters {
    state: RunState,
    /// The number of voluntary context switches.
    switches: u64,
    /// The number of major page faults, which need a page that is not in memory.
    major_faults: u64,
}

impl SchedulingCounters {
    fn read() -> Option<Self> {
        // Use the thread's `stat`, because that of the process sums the faults of all threads.
        let main_thread_id = std::process::id();
        let stat = ProcDir::OwnTask(main_thread_id).stat().ok()?;
        // The `status` of the process already counts only the switches of the main thread.
        let switches = ProcDir::Own.status().ok()?.voluntary_switches()?;
        Some(Self {
            state: stat.state()?,
            switches,
            major_faults: stat.number(ProcStat::MAJOR_FAULTS)?,
        })
    }

    /// Whether the thread has blocked since `before`.
    ///
    /// A busy thread also causes a context switch when the kernel reads its code from disk. So one
    /// switch is subtracted for each major page fault. This can subtract too much, since some
    /// faults cause no switch. A thread that is asleep now therefore always counts as blocked.
    fn has_waited_since(self, before: Self) -> bool {
        if self.state == RunState::Sleeping {
            return true;
        }

        let new_switches = i128::from(self.switches) - i128::from(before.switches);
        let mut new_faults = i128::from(self.major_faults) - i128::from(before.major_faults);
        if self.state == RunState::Uninterruptible {
            // The thread waits for the disk. The kernel counts that fault only after it completes.
            new_faults += 1;
        }
        new_switches > new_faults
    }
}

#[cfg(test)]
mod tests {
    use super::RunState::{Runnable, Sleeping, Uninterruptible};
    use super::*;

    #[test]
    fn a_page_fault_is_not_a_wait() {
        let before = SchedulingCounters {
            state: Runnable,
            switches: 10,
            major_faults: 4,
        };
        let has_waited = |state, switches, major_faults| {
            SchedulingCounters {
                state,
                switches,
                major_faults,
            }
            .has_waited_since(before)
        };

        assert!(!has_waited(Runnable, 10, 4));
        assert!(!has_waited(Runnable, 12, 6));
        assert!(!has_waited(Runnable, 10, 5));
        assert!(has_waited(Runnable, 11, 4));
        assert!(has_waited(Runnable, 13, 6));
        assert!(has_waited(Sleeping, 11, 5));
        assert!(!has_waited(Uninterruptible, 11, 4));
        assert!(has_waited(Uninterruptible, 12, 4));
    }
}
