//! Measures whether a thread of another process runs. The stops that this process causes with
//! `ptrace` do not count.
//!
//! The kernel counts how often a thread has begun to wait. A `ptrace` stop is such a wait, and a
//! thread that was asleep begins its own wait again afterwards. Any test may stop a shared node at
//! any time, and a tracer stops a thread for each signal. So the tracer reports each stop to this
//! module, and [`ThreadCounters`] subtracts those waits:
//!
//! ```text
//!                                  kernel's count   caused   own waits
//! the thread sleeps                7                0        7
//! the tracer has interrupted it    8                1        7
//! it returns to its wait           8                2        6
//! it sleeps again                  9                2        7
//! ```

use std::collections::HashMap;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use peer_base::os::procfs::{ProcDir, RunState};
use peer_base::util::mutex::Mutex;

use super::thread::{ThreadStatus, run_state};

/// The CPU time that a thread must use before it counts as spinning.
const MIN_SPIN_TIME: Duration = Duration::from_millis(25);
/// The maximum number of brief waits that a thread may have and still count as spinning.
const MAX_WAITS_WHILE_SPINNING: i64 = 16;
/// A thread with such waits must have run for this percentage of the time.
const MIN_BUSY_PERCENT: u32 = 95;

/// For each thread id, the number of waits that this process has caused.
static CAUSED_WAITS: LazyLock<Mutex<HashMap<u32, i64>>> = LazyLock::new(Mutex::default);

/// Records the stop of a thread that would also have been awake without a tracer. Call it before
/// the thread resumes.
pub(super) fn record_stop(tid: u32) {
    add_caused_waits(tid, 1);
}

/// Like [`record_stop`], for a thread that would not have woken up without a tracer. If that thread
/// was asleep, it waits once more when it resumes.
pub(super) fn record_wakeup_and_stop(tid: u32) {
    add_caused_waits(tid, 2);
}

fn add_caused_waits(tid: u32, count: i64) {
    *CAUSED_WAITS.lock().entry(tid).or_default() += count;
}

/// Forgets a thread that has exited.
pub(super) fn forget_thread(tid: u32) {
    CAUSED_WAITS.lock().remove(&tid);
}

/// What a thread did between two readings of its counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Motion {
    /// The thread is asleep, and has not woken up by itself.
    Sleeps,
    /// The thread has woken up and waited again.
    Moves,
    /// The thread has used CPU time, and has hardly waited.
    Spins,
    /// The thread is not asleep, but has had too little CPU time to tell why. It may be returning
    /// to its wait after a stop.
    Undecided,
}

/// The counters of a thread at one moment.
#[derive(Clone, Copy)]
pub(crate) struct ThreadCounters {
    read_at: Instant,
    state: RunState,
    /// The number of times that the thread has begun a wait of its own. It is too low by one while
    /// the thread returns to its wait after a stop, and stays so if the thread was not asleep.
    waits: i64,
    /// The thread's CPU time. Some kernels do not report it.
    pub(crate) cpu_time: Option<Duration>,
}

impl ThreadCounters {
    /// Returns `None` if the thread has ended.
    pub(crate) fn read(tid: u32) -> Option<Self> {
        // The order matters. If the kernel's count includes a stop, then either `state` shows that
        // the stop lasts, or `CAUSED_WAITS` includes it, too.
        let all_waits = ThreadStatus::read(tid)?.voluntary_switches()?.cast_signed();
        let state = run_state(tid)?;
        let mut caused_waits = CAUSED_WAITS.lock().get(&tid).copied().unwrap_or_default();
        if state == RunState::Traced {
            caused_waits += 1;
        }

        let cpu_time = read_cpu_time(tid);
        Some(Self {
            read_at: Instant::now(),
            state,
            waits: all_waits - caused_waits,
            cpu_time,
        })
    }

    /// Returns whether the thread is runnable and has already used some CPU time.
    pub(crate) fn may_spin(self) -> bool {
        self.state == RunState::Runnable && self.cpu_time.is_none_or(|time| time >= MIN_SPIN_TIME)
    }

    /// Returns whether the thread got CPU time between this reading and `later`. On a loaded
    /// machine, it may get none.
    pub(crate) fn has_run_until(self, later: Self) -> bool {
        later.waits > self.waits || !self.run_time_until(later).is_zero()
    }

    /// Returns whether the thread has stayed in one wait, or has stayed awake, between this reading
    /// and `later`.
    pub(crate) fn is_unchanged_until(self, later: Self) -> bool {
        later.waits <= self.waits && later.state.is_asleep() == self.state.is_asleep()
    }

    pub(crate) fn time_until(self, later: Self) -> Duration {
        later.read_at.saturating_duration_since(self.read_at)
    }

    /// Returns the thread's CPU time between this reading and `later`. If the kernel does not
    /// report CPU time, returns the elapsed time.
    pub(crate) fn run_time_until(self, later: Self) -> Duration {
        match (self.cpu_time, later.cpu_time) {
            (Some(before), Some(after)) => after.saturating_sub(before),
            _ => self.time_until(later),
        }
    }

    /// Classifies what the thread did between this reading and `later`.
    ///
    /// Take this reading while the thread is stopped. Directly after a stop, the kernel may show a
    /// thread as asleep before it has counted that wait.
    pub(crate) fn motion_until(self, later: Self) -> Motion {
        let new_waits = later.waits - self.waits;
        let has_waited = new_waits > 0;
        let run_time = self.run_time_until(later);

        // A spinning thread may still block briefly in the kernel. For example, it may wait for a
        // page while this process reads its memory.
        let is_busy = new_waits <= MAX_WAITS_WHILE_SPINNING
            && run_time >= self.time_until(later) * MIN_BUSY_PERCENT / 100;
        let is_asleep = later.state.is_asleep();

        if !is_asleep && (!has_waited || is_busy) && run_time >= MIN_SPIN_TIME {
            Motion::Spins
        } else if has_waited {
            Motion::Moves
        } else if is_asleep {
            Motion::Sleeps
        } else {
            Motion::Undecided
        }
    }
}

/// Returns the CPU time of a thread, or `None` if the kernel does not report it or reports zero.
fn read_cpu_time(tid: u32) -> Option<Duration> {
    let statistics = ProcDir::Task(tid, tid).read_text("schedstat").ok()?;
    let nanos: u64 = statistics.split(' ').next()?.parse().ok()?;
    (nanos > 0).then(|| Duration::from_nanos(nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_returns_from_a_stop_does_not_move() {
        let first = ThreadCounters {
            read_at: Instant::now(),
            state: RunState::Traced,
            waits: 7,
            cpu_time: Some(MIN_SPIN_TIME * 4),
        };
        let motion = |state, waits, run_time| {
            first.motion_until(ThreadCounters {
                read_at: first.read_at + MIN_SPIN_TIME * 8,
                state,
                waits,
                cpu_time: Some(MIN_SPIN_TIME * 4 + run_time),
            })
        };
        let little = MIN_SPIN_TIME / 100;
        assert_eq!(motion(RunState::Traced, 7, little), Motion::Undecided);
        assert_eq!(motion(RunState::Runnable, 6, little), Motion::Undecided);
        assert_eq!(motion(RunState::Sleeping, 6, little), Motion::Sleeps);
        assert_eq!(motion(RunState::Sleeping, 7, little), Motion::Sleeps);
        assert_eq!(motion(RunState::Sleeping, 8, little), Motion::Moves);
        assert_eq!(motion(RunState::Runnable, 8, MIN_SPIN_TIME), Motion::Moves);
        assert_eq!(motion(RunState::Runnable, 6, MIN_SPIN_TIME), Motion::Spins);
    }
}
