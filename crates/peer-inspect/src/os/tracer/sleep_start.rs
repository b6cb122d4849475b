//! Estimates when a thread began to block in its current system call. The kernel does not report
//! that time.
//!
//! The kernel does count the voluntary context switches of a thread. While that count stays the
//! same, a sleeping thread is still in the same sleep.

use std::time::Instant;

use peer_base::os::procfs::RunState;

use crate::os::thread::ThreadStatus;

/// The start of a thread's latest known sleep. It is empty if the last sample found the thread
/// awake.
#[derive(Default)]
pub(super) struct SleepStart(Option<SleepSample>);

#[derive(Clone, Copy)]
struct SleepSample {
    voluntary_switches: u64,
    /// When the thread was first seen asleep with this count.
    first_seen: Instant,
}

impl SleepStart {
    /// Samples the thread's state. More frequent calls make the estimate more accurate.
    pub(super) fn sample(&mut self, tid: u32) {
        let switches = ThreadStatus::read(tid)
            .filter(|status| status.state() == Some(RunState::Sleeping))
            .and_then(|status| status.voluntary_switches());

        let known_switches = self.0.map(|sample| sample.voluntary_switches);
        if switches != known_switches {
            self.0 = switches.map(|voluntary_switches| SleepSample {
                voluntary_switches,
                first_seen: Instant::now(),
            });
        }
    }

    /// Returns the earliest time at which the thread was seen blocked in the interrupted system
    /// call. Call this only directly after a ptrace stop of the thread.
    pub(super) fn of_interrupted_call(&self, tid: u32) -> Option<Instant> {
        let sample = self.0?;
        let switches = ThreadStatus::read(tid)?.voluntary_switches()?;

        // The ptrace stop itself adds one voluntary context switch.
        let is_same_sleep = switches == sample.voluntary_switches + 1;
        is_same_sleep.then_some(sample.first_seen)
    }
}
