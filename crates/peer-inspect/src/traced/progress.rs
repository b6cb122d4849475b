//! Reads the counters of a node's threads over time: before its stacks are sampled, and while its
//! tasks are watched.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use peer_base::util::sort;
use peer_base::util::timeouts::{Deadline, PROGRESS_WINDOW};

use crate::os::{self, ProcDir, ThreadCounters};

/// The number of sampling rounds for an idle node.
const IDLE_NODE_ROUNDS: u32 = 10;
/// The number of sampling rounds for a busy node. It needs more rounds, because a few samples can
/// miss a task that spins and yields. Such a task is neither running nor scheduled while its thread
/// polls for I/O.
const BUSY_NODE_ROUNDS: u32 = 40;
/// The maximum number of threads that are checked to decide whether a node is busy.
const MAX_WATCHED_THREADS: usize = 8;
/// How long sampling may wait in total for a node that gets no CPU time.
const STARVATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Delays each sampling round until the node has run. On a loaded machine, the node may get no CPU
/// time between two samples, which would then be identical.
pub(super) struct SamplingPace {
    /// The threads with the most CPU time. A spinning task may migrate between them. The list is
    /// empty for an idle node.
    busiest_tids: Vec<u32>,
    deadline: Deadline,
    /// Whether some thread ran during a round and was still runnable afterwards.
    was_busy: bool,
    completed_rounds: u32,
    /// The number of rounds in which no thread was runnable.
    idle_rounds: u32,
}

/// What the watched threads have done since a round began.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RoundActivity {
    /// No thread is runnable.
    Idle,
    /// Threads are runnable, but none of them has had CPU time.
    Starved,
    /// A thread has run, and is still runnable.
    Busy,
}

impl SamplingPace {
    /// If `has_runnable_task` is set, the node counts as busy even if none of its threads is
    /// runnable at this moment.
    pub(super) fn new(tids: impl Iterator<Item = u32>, has_runnable_task: bool) -> Self {
        let mut threads: Vec<(u32, ThreadCounters)> = tids
            .filter_map(|tid| Some((tid, ThreadCounters::read(tid)?)))
            .collect();

        let is_busy = has_runnable_task || threads.iter().any(|(_, counters)| counters.may_spin());
        if is_busy {
            sort::by_key(&mut threads, |(_, counters)| {
                Reverse((counters.may_spin(), counters.cpu_time))
            });
            threads.truncate(MAX_WATCHED_THREADS);
        } else {
            threads.clear();
        }

        Self {
            busiest_tids: threads.iter().map(|(tid, _)| *tid).collect(),
            deadline: Deadline::after(STARVATION_TIMEOUT),
            was_busy: false,
            completed_rounds: 0,
            idle_rounds: 0,
        }
    }

    /// Returns how many sampling rounds to take before judging the node's progress.
    pub(super) fn planned_rounds(&self) -> u32 {
        if self.busiest_tids.is_empty() {
            IDLE_NODE_ROUNDS
        } else {
            BUSY_NODE_ROUNDS
        }
    }

    /// Returns how many rounds have passed.
    pub(super) fn completed_rounds(&self) -> u32 {
        self.completed_rounds
    }

    /// Returns whether a task spins. `running` counts the rounds in which the task was running, and
    /// `runnable` those in which it was running or scheduled. `is_alone` means that no other work
    /// can have delayed the task in the run queue.
    pub(super) fn shows_spin(&self, running: u32, runnable: u32, is_alone: bool) -> bool {
        let is_mostly_runnable = runnable > self.completed_rounds / 2;
        let is_nearly_always_runnable = runnable > self.completed_rounds * 3 / 4;
        // On a loaded machine, a worker tends to be preempted just after it schedules the task and
        // wakes another worker. In that case, every sample may find the task scheduled but not
        // running.
        let is_polled = running > 0 || (is_alone && is_nearly_always_runnable);
        // A task that pauses between pieces of work lets all threads sleep, and is not spinning.
        let was_rarely_idle = self.idle_rounds <= self.completed_rounds / 10;

        self.was_busy && was_rarely_idle && is_polled && is_mostly_runnable
    }

    /// Waits until the next sample can differ from the last one.
    #[expect(
        clippy::disallowed_methods,
        reason = "no event says that a task does not move"
    )]
    pub(super) fn wait_for_next_round(&mut self) {
        let at_start = self.read_counters();
        let activity = loop {
            std::thread::sleep(PROGRESS_WINDOW / self.planned_rounds());
            let activity = self.activity_since(&at_start);
            if activity != RoundActivity::Starved || self.deadline.remaining().is_zero() {
                break activity;
            }
        };

        self.completed_rounds += 1;
        match activity {
            RoundActivity::Idle => self.idle_rounds += 1,
            RoundActivity::Busy => self.was_busy = true,
            RoundActivity::Starved => {}
        }
    }

    /// Reads the counters of the watched threads. A thread that has ended has none.
    fn read_counters(&self) -> Vec<Option<ThreadCounters>> {
        let tids = self.busiest_tids.iter();
        tids.map(|tid| ThreadCounters::read(*tid)).collect()
    }

    fn activity_since(&self, at_start: &[Option<ThreadCounters>]) -> RoundActivity {
        let mut activity = RoundActivity::Idle;
        for (before, now) in at_start.iter().zip(self.read_counters()) {
            if let (Some(before), Some(now)) = (before, now)
                && now.may_spin()
            {
                if before.has_run_until(now) {
                    return RoundActivity::Busy;
                }
                activity = RoundActivity::Starved;
            }
        }
        activity
    }
}

/// Records how long each thread has gone without a voluntary context switch, by thread id.
#[derive(Clone, Default)]
pub(super) struct UnchangedThreads(HashMap<u32, FirstReading>);

/// The first reading of a thread after its last voluntary context switch.
#[derive(Clone, Copy)]
struct FirstReading {
    counters: ThreadCounters,
    /// The thread's stack pointer, if it was blocked.
    stack_pointer: Option<u64>,
}

impl UnchangedThreads {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the threads of these processes again, and forgets all other threads.
    pub(super) fn update(&mut self, pids: impl Iterator<Item = u32>) {
        let mut readings = HashMap::new();
        for pid in pids {
            for tid in ProcDir::for_pid(pid).threads() {
                if let Some(reading) = self.first_reading(pid, tid) {
                    readings.insert(tid, reading);
                }
            }
        }
        self.0 = readings;
    }

    /// Returns the known reading of a thread if the thread is unchanged since then, or else a new
    /// one. Returns `None` if the thread has ended.
    fn first_reading(&self, pid: u32, tid: u32) -> Option<FirstReading> {
        let counters = ThreadCounters::read(tid)?;
        if let Some(known) = self.0.get(&tid)
            && known.counters.is_unchanged_until(counters)
        {
            return Some(*known);
        }

        Some(FirstReading {
            counters,
            stack_pointer: os::blocked_call(pid, tid).map(|call| call.stack_pointer),
        })
    }
}

/// The state of a node's threads when their stacks were sampled, by thread id.
#[derive(Default)]
pub(super) struct Baseline(HashMap<u32, ThreadBaseline>);

#[derive(Clone, Copy)]
pub(super) struct ThreadBaseline {
    pub(super) counters: ThreadCounters,
    /// How long the thread is known to have gone without a voluntary context switch before its
    /// stack was sampled.
    pub(super) unchanged_for: Duration,
    /// The thread's stack pointer, if it spent all of `unchanged_for` in a single wait.
    pub(super) asleep_at: Option<u64>,
}

impl Baseline {
    /// `sampled` has the counters of each thread id at the moment of the sample. `unchanged` must
    /// have been updated just before that moment.
    pub(super) fn new(sampled: &[(u32, ThreadCounters)], unchanged: &UnchangedThreads) -> Self {
        let mut threads = HashMap::new();
        for &(tid, counters) in sampled {
            let first_reading = unchanged.0.get(&tid);
            let unchanged_for = first_reading
                .map(|first| first.counters.time_until(counters))
                .unwrap_or_default();

            let thread = ThreadBaseline {
                counters,
                unchanged_for,
                asleep_at: first_reading.and_then(|first| first.stack_pointer),
            };
            threads.insert(tid, thread);
        }
        Self(threads)
    }

    pub(super) fn thread(&self, tid: u32) -> Option<ThreadBaseline> {
        self.0.get(&tid).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_that_is_always_scheduled_spins_unless_something_holds_it_up() {
        let pace = |was_busy| SamplingPace {
            busiest_tids: vec![0],
            deadline: Deadline::at(None),
            was_busy,
            completed_rounds: BUSY_NODE_ROUNDS,
            idle_rounds: 0,
        };
        assert!(pace(true).shows_spin(0, BUSY_NODE_ROUNDS - 1, true));
        assert!(!pace(true).shows_spin(0, BUSY_NODE_ROUNDS, false));
        assert!(!pace(false).shows_spin(0, BUSY_NODE_ROUNDS, true));
        assert!(!pace(true).shows_spin(3, 5, true));

        let often_idle = SamplingPace {
            idle_rounds: 10,
            ..pace(true)
        };
        assert!(!often_idle.shows_spin(30, 30, true));
    }
}
