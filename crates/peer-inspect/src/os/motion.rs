//! Measures whether a thread of another process runs. The stops that this process causes with
//! `ptrace` do not count.
//!
//! The kernel counts how often a thread has begun to wait. A `ptrace` stop is such a wait, and a
//! thread that was asleep begins its own wait again afterwards. Any test may stop a shared node at
//! any time, and a tracer stops a thread for each signal. So the tracer reports each stop to
//! [`discount`], and [`Counters`] subtracts those waits.

use std::collections::HashMap;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use peer_base::os::procfs::{ProcDir, RunState};
use peer_base::util::mutex::Mutex;

use super::thread::{ThreadStatus, run_state};

/// The CPU time that a thread must use before it counts as spinning.
const SPIN: Duration = Duration::from_millis(25);
/// The maximum number of brief waits that a thread may have and still count as spinning.
const BRIEF_WAITS: i64 = 16;

/// For each thread id, the number of waits that this process has caused.
static CAUSED: LazyLock<Mutex<HashMap<u32, i64>>> = LazyLock::new(Mutex::default);

/// Records a stop of a thread. Call it before the thread resumes. `is_woken` means that the thread
/// would not have woken up without a tracer, and so waits once more if it was asleep.
pub(super) fn discount(tid: u32, is_woken: bool) {
    *CAUSED.lock().entry(tid).or_default() += 1 + i64::from(is_woken);
}

/// Forgets a thread that has exited.
pub(super) fn forget(tid: u32) {
    CAUSED.lock().remove(&tid);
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
pub(crate) struct Counters {
    at: Instant,
    state: RunState,
    /// The number of times that the thread has begun a wait of its own. It is too low by one while
    /// the thread returns to its wait after a stop, and stays so if the thread was not asleep.
    waits: i64,
    /// The thread's CPU time. Some kernels do not report it.
    pub(crate) cpu_time: Option<Duration>,
}

impl Counters {
    /// Returns `None` if the thread has ended.
    pub(crate) fn of(tid: u32) -> Option<Self> {
        // The order matters. If the first reading includes a stop, then either the second one shows
        // that the stop lasts, or `CAUSED` includes it, too.
        let all = ThreadStatus::read(tid)?.waits()?.cast_signed();
        let state = run_state(tid)?;
        let caused = CAUSED.lock().get(&tid).copied().unwrap_or_default()
            + i64::from(state == RunState::Traced);
        let schedule = ProcDir::Task(tid, tid)
            .read_text("schedstat")
            .unwrap_or_default();
        let nanos = schedule
            .split(' ')
            .next()
            .and_then(|time| time.parse().ok())
            .filter(|time| *time > 0);
        Some(Self {
            at: Instant::now(),
            state,
            waits: all - caused,
            cpu_time: nanos.map(Duration::from_nanos),
        })
    }

    /// Returns whether the thread is runnable and has already used some CPU time.
    pub(crate) fn may_spin(self) -> bool {
        self.state == RunState::Runnable && self.cpu_time.is_none_or(|time| time >= SPIN)
    }

    /// Returns whether the thread got CPU time between this reading and `later`. On a loaded
    /// machine, it may get none.
    pub(crate) fn ran(self, later: Self) -> bool {
        later.waits > self.waits || !self.run_time_until(later).is_zero()
    }

    /// Returns whether the thread has stayed in one wait, or has stayed awake, between this reading
    /// and `later`.
    pub(crate) fn is_unchanged(self, later: Self) -> bool {
        later.waits <= self.waits && later.state.is_asleep() == self.state.is_asleep()
    }

    pub(crate) fn time_until(self, later: Self) -> Duration {
        later.at.saturating_duration_since(self.at)
    }

    /// Returns the thread's CPU time between this reading and `later`. If the kernel does not
    /// report CPU time, returns the elapsed time.
    pub(crate) fn run_time_until(self, later: Self) -> Duration {
        self.cpu_time
            .zip(later.cpu_time)
            .map_or(self.time_until(later), |(before, after)| {
                after.saturating_sub(before)
            })
    }

    /// Classifies what the thread did between this reading and `later`.
    ///
    /// Take this reading while the thread is stopped. Directly after a stop, the kernel may show a
    /// thread as asleep before it has counted that wait.
    pub(crate) fn until(self, later: Self) -> Motion {
        let (waits, run_time) = (later.waits - self.waits, self.run_time_until(later));
        // A spinning thread may still block briefly in the kernel. For example, it may wait for a
        // page while this process reads its memory.
        let is_busy = waits <= BRIEF_WAITS && run_time >= self.time_until(later) * 19 / 20;
        match later.state.is_asleep() {
            true if waits <= 0 => Motion::Sleeps,
            false if (waits <= 0 || is_busy) && run_time >= SPIN => Motion::Spins,
            false if waits <= 0 => Motion::Undecided,
            _ => Motion::Moves,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_returns_from_a_stop_does_not_move() {
        let first = Counters {
            at: Instant::now(),
            state: RunState::Traced,
            waits: 7,
            cpu_time: Some(SPIN * 4),
        };
        let motion = |state, waits, run_time| {
            first.until(Counters {
                at: first.at + SPIN * 8,
                state,
                waits,
                cpu_time: Some(SPIN * 4 + run_time),
            })
        };
        let little = SPIN / 100;
        assert_eq!(motion(RunState::Traced, 7, little), Motion::Undecided);
        assert_eq!(motion(RunState::Runnable, 6, little), Motion::Undecided);
        assert_eq!(motion(RunState::Sleeping, 6, little), Motion::Sleeps);
        assert_eq!(motion(RunState::Sleeping, 7, little), Motion::Sleeps);
        assert_eq!(motion(RunState::Sleeping, 8, little), Motion::Moves);
        assert_eq!(motion(RunState::Runnable, 8, SPIN), Motion::Moves);
        assert_eq!(motion(RunState::Runnable, 6, SPIN), Motion::Spins);
    }
}
