//! Reads the counters of a node's threads over time: before its stacks are sampled, and while its
//! tasks are watched.

use std::collections::HashMap;
use std::time::Duration;

use peer_base::util::sort;
use peer_base::util::timeouts::{Deadline, PROGRESS_WINDOW};

use crate::os::{self, Counters, ProcDir};

/// The number of sampling rounds for an idle node, and for a busy node. A busy node needs more
/// rounds, because a few samples can miss a task that spins and yields. Such a task is neither
/// running nor scheduled while its thread polls for I/O.
const ROUNDS: u32 = 10;
const BUSY_ROUNDS: u32 = 40;
/// The maximum number of threads that are checked to decide whether a node is busy.
const BUSIEST: usize = 8;
/// How long sampling may wait in total for a node that gets no CPU time.
const STARVED: Duration = Duration::from_secs(2);

/// Delays each sampling round until the node has run. On a loaded machine, the node may get no CPU
/// time between two samples, which would then be identical.
pub(super) struct Pace {
    /// The threads with the most CPU time. A spinning task may migrate between them.
    threads: Vec<u32>,
    deadline: Deadline,
    /// Whether some thread ran during a round and was still runnable afterwards.
    was_busy: bool,
    /// How many rounds have passed.
    taken: u32,
    /// The number of rounds in which no thread was runnable.
    idle: u32,
}

impl Pace {
    /// If `has_runnable_task` is set, the node counts as busy even if none of its threads is
    /// runnable at this moment.
    pub(super) fn new(tids: impl Iterator<Item = u32>, has_runnable_task: bool) -> Self {
        let mut all: Vec<_> = tids
            .filter_map(|tid| Some((tid, Counters::of(tid)?)))
            .collect();
        let may_spin = has_runnable_task || all.iter().any(|(_, it)| it.may_spin());
        sort::by_key(&mut all, |(_, it)| {
            std::cmp::Reverse((it.may_spin(), it.cpu_time))
        });
        let threads = all
            .iter()
            .take(if may_spin { BUSIEST } else { 0 })
            .map(|(tid, _)| *tid)
            .collect();
        Self {
            threads,
            deadline: Deadline::after(STARVED),
            was_busy: false,
            taken: 0,
            idle: 0,
        }
    }

    /// Returns how many sampling rounds to take before judging the node's progress.
    pub(super) fn rounds(&self) -> u32 {
        if self.threads.is_empty() {
            ROUNDS
        } else {
            BUSY_ROUNDS
        }
    }

    pub(super) fn taken(&self) -> u32 {
        self.taken
    }

    /// Returns whether a task spins. `running` counts the rounds in which the task was running, and
    /// `runnable` those in which it was running or scheduled. `is_alone` means that no other work
    /// can have delayed the task in the run queue.
    pub(super) fn shows_spin(&self, running: u32, runnable: u32, is_alone: bool) -> bool {
        // On a loaded machine, a worker tends to be preempted just after it schedules the task and
        // wakes another worker. In that case, every sample may find the task scheduled but not
        // running.
        let is_polled = running > 0 || is_alone && runnable > self.taken * 3 / 4;
        // Require few idle rounds: a task that pauses between pieces of work lets all threads
        // sleep, and is not spinning.
        self.was_busy && self.idle <= self.taken / 10 && is_polled && runnable > self.taken / 2
    }

    /// Waits until the next sample can differ from the last one.
    #[expect(
        clippy::disallowed_methods,
        reason = "no event says that a task does not move"
    )]
    pub(super) fn next_round(&mut self) {
        let read = || self.threads.iter().map(|tid| Counters::of(*tid));
        let before: Vec<_> = read().collect();
        loop {
            std::thread::sleep(PROGRESS_WINDOW / self.rounds());
            let pairs = before
                .iter()
                .zip(read())
                .filter_map(|(before, now)| before.zip(now));
            let runnable: Vec<_> = pairs.filter(|(_, now)| now.may_spin()).collect();
            let has_run = runnable.iter().any(|(before, now)| before.ran(*now));
            if has_run || runnable.is_empty() || self.deadline.remaining().is_zero() {
                self.was_busy |= has_run;
                (self.taken, self.idle) =
                    (self.taken + 1, self.idle + u32::from(runnable.is_empty()));
                return;
            }
        }
    }
}

/// Records how long each thread has gone without a voluntary context switch. Maps each thread id to
/// two values: the first reading of the counters after the thread's last such switch, and the
/// thread's stack pointer if it is blocked.
#[derive(Clone, Default)]
pub(super) struct Unchanged(HashMap<u32, (Counters, Option<u64>)>);

impl Unchanged {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the threads of these processes again.
    pub(super) fn update(&mut self, pids: impl Iterator<Item = u32>) {
        let oldest = |(pid, tid): (u32, u32)| {
            let now = Counters::of(tid)?;
            let before = self.0.get(&tid).filter(|(it, _)| it.is_unchanged(now));
            let new = || {
                (
                    now,
                    os::blocked_call(pid, tid).map(|call| call.stack_pointer),
                )
            };
            Some((tid, before.copied().unwrap_or_else(new)))
        };
        self.0 = pids
            .flat_map(|pid| ProcDir::for_pid(pid).threads().map(move |tid| (pid, tid)))
            .filter_map(oldest)
            .collect();
    }
}

/// The state of a node's threads when their stacks were sampled.
#[derive(Default)]
pub(super) struct Baseline(HashMap<u32, History>);

#[derive(Clone, Copy)]
pub(super) struct History {
    pub(super) counters: Counters,
    /// How long the thread is known to have gone without a voluntary context switch before its
    /// stack was sampled.
    pub(super) unchanged_for: Duration,
    /// The thread's stack pointer, if it spent all of `unchanged_for` in a single wait.
    pub(super) asleep_at: Option<u64>,
}

impl Baseline {
    /// `before` must have been updated just before the stacks were sampled.
    pub(super) fn new(sampled: &[(u32, Counters)], before: &Unchanged) -> Self {
        let history = |&(tid, counters): &(u32, Counters)| {
            let before = before.0.get(&tid);
            let unchanged_for = before
                .map(|(before, _)| before.time_until(counters))
                .unwrap_or_default();
            (
                tid,
                History {
                    counters,
                    unchanged_for,
                    asleep_at: before.and_then(|(_, at)| *at),
                },
            )
        };
        Self(sampled.iter().map(history).collect())
    }

    pub(super) fn of(&self, tid: u32) -> Option<History> {
        self.0.get(&tid).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_that_is_always_scheduled_spins_unless_something_holds_it_up() {
        let pace = |was_busy| Pace {
            threads: vec![0],
            deadline: Deadline::at(None),
            was_busy,
            taken: BUSY_ROUNDS,
            idle: 0,
        };
        assert!(pace(true).shows_spin(0, BUSY_ROUNDS - 1, true));
        assert!(!pace(true).shows_spin(0, BUSY_ROUNDS, false));
        assert!(!pace(false).shows_spin(0, BUSY_ROUNDS, true));
        assert!(!pace(true).shows_spin(3, 5, true));
        assert!(
            !Pace {
                idle: 10,
                ..pace(true)
            }
            .shows_spin(30, 30, true)
        );
    }
}
