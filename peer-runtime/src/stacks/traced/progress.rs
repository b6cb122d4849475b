//! Measures whether a thread waits, works or spins, with the kernel's counters.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::actor::Progress;
use crate::os::Inspected;
use crate::util::timeouts::{Deadline, PROGRESS};

/// How many samples are taken of an idle node, and of a busy one. A task that spins and yields is neither running nor
/// scheduled while its thread polls for I/O, so a few samples can miss it.
const ROUNDS: u32 = 10;
const BUSY_ROUNDS: u32 = 40;
/// How many threads of a node are asked whether it is busy.
const BUSIEST: usize = 8;
/// How often a thread that spins may wait for a moment.
const BRIEF_WAITS: u64 = 16;
/// How long the samples of one node may wait for it to get a processor.
const STARVED: Duration = Duration::from_secs(2);

/// Spaces the samples of a node. On a loaded machine, all samples between two of its time slices would be the same.
pub(super) struct Pace {
    pid: u32,
    /// The threads that have run longest. A task that spins may move between them.
    threads: Vec<u32>,
    deadline: Deadline,
    /// Whether a thread has run for a round, and was still runnable.
    was_busy: bool,
    /// How many rounds have passed.
    taken: u32,
    /// In how many of them no thread was runnable.
    idle: u32,
}

impl Pace {
    /// `has_runnable_task` marks a node as busy although no thread is runnable at this moment.
    pub(super) fn new(pid: u32, tids: impl Iterator<Item = u32>, has_runnable_task: bool) -> Self {
        let mut all: Vec<_> = tids.filter_map(|tid| Some((tid, Counters::of(pid, tid)?))).collect();
        let may_spin = has_runnable_task || all.iter().any(|(_, it)| it.may_spin());
        all.sort_by_key(|(_, it)| std::cmp::Reverse((it.may_spin(), it.active)));
        let threads = all.iter().take(if may_spin { BUSIEST } else { 0 }).map(|(tid, _)| *tid).collect();
        Self { pid, threads, deadline: Deadline::after(STARVED), was_busy: false, taken: 0, idle: 0 }
    }

    /// How many rounds one watch has.
    pub(super) fn rounds(&self) -> u32 {
        if self.threads.is_empty() { ROUNDS } else { BUSY_ROUNDS }
    }

    pub(super) fn taken(&self) -> u32 {
        self.taken
    }

    /// Whether a task spins that was running, and running or scheduled, in so many rounds. `is_alone` says that nothing
    /// else can have kept it in the queue.
    pub(super) fn shows_spin(&self, running: u32, runnable: u32, is_alone: bool) -> bool {
        // On a loaded machine, a worker loses its processor just when it has scheduled the task and wakes another worker.
        // Then no sample may find the task running.
        let is_polled = running > 0 || is_alone && runnable > self.taken * 3 / 4;
        // A task that pauses between pieces of work lets all threads sleep.
        self.was_busy && self.idle <= self.taken / 10 && is_polled && runnable > self.taken / 2
    }

    /// Waits until the next sample can differ from the last one.
    #[expect(clippy::disallowed_methods, reason = "no event says that a task does not move")]
    pub(super) fn next_round(&mut self) {
        let read = || self.threads.iter().map(|tid| Counters::of(self.pid, *tid));
        let before: Vec<_> = read().collect();
        loop {
            std::thread::sleep(PROGRESS / self.rounds());
            let pairs = before.iter().zip(read()).filter_map(|(before, now)| before.zip(now));
            let runnable: Vec<_> = pairs.filter(|(_, now)| now.may_spin()).collect();
            let has_run = runnable.iter().any(|(before, now)| before.ran(*now));
            if has_run || runnable.is_empty() || self.deadline.left().is_zero() {
                self.was_busy |= has_run;
                (self.taken, self.idle) = (self.taken + 1, self.idle + u32::from(runnable.is_empty()));
                return;
            }
        }
    }
}

/// Since when each thread has not begun a wait, and its stack pointer if it is in one. The keys are the ids of the threads.
#[derive(Clone, Default)]
pub(super) struct Unchanged(BTreeMap<u32, (Counters, Option<u64>)>);

impl Unchanged {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the threads of these processes again.
    pub(super) fn update(&mut self, pids: impl Iterator<Item = u32>) {
        let oldest = |(pid, tid): (u32, u32)| {
            let now = Counters::of(pid, tid)?;
            let before = self.0.get(&tid).filter(|(it, _)| (it.waits, it.is_runnable) == (now.waits, now.is_runnable));
            let new = || (now, Inspected(pid).blocked_call(tid).map(|call| call.stack_pointer));
            Some((tid, before.copied().unwrap_or_else(new)))
        };
        self.0 = pids.flat_map(|pid| Inspected(pid).threads().map(move |tid| (pid, tid))).filter_map(oldest).collect();
    }
}

/// The threads of a node right after their stacks were sampled.
#[derive(Default)]
pub(super) struct Baseline(BTreeMap<u32, History>);

#[derive(Clone, Copy)]
pub(super) struct History {
    pub(super) counters: Counters,
    /// How long before the sample it has not begun a wait, as far as that is known.
    pub(super) unchanged_for: Duration,
    /// Its stack pointer, if it spent that time in one wait.
    pub(super) asleep_at: Option<u64>,
}

impl Baseline {
    /// `before` was updated just before the sample, which counts as a wait.
    pub(super) fn take(pid: u32, before: &Unchanged) -> Self {
        let history = |tid| {
            let (counters, before) = (Counters::of(pid, tid)?, before.0.get(&tid));
            let unchanged_for = before.map(|(before, _)| before.time_until(counters)).unwrap_or_default();
            Some((tid, History { counters, unchanged_for, asleep_at: before.and_then(|(_, at)| *at) }))
        };
        Self(Inspected(pid).threads().filter_map(history).collect())
    }

    pub(super) fn of(&self, tid: u32) -> Option<History> {
        self.0.get(&tid).copied()
    }
}

/// The counters of a thread at one moment.
#[derive(Clone, Copy)]
pub(super) struct Counters {
    at: Instant,
    is_runnable: bool,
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
        Some(Self { at: Instant::now(), is_runnable: value("\nState:")? == "R", waits, active })
    }

    /// Whether it runs, and has run for some time.
    fn may_spin(self) -> bool {
        self.is_runnable && self.active.is_none_or(|active| active >= PROGRESS / 8)
    }

    /// Whether it got a processor until `later`. On a loaded machine, it may get none.
    pub(super) fn ran(self, later: Self) -> bool {
        later.waits > self.waits || self.active.zip(later.active).is_none_or(|(before, after)| after > before)
    }

    pub(super) fn time_until(self, later: Self) -> Duration {
        later.at.saturating_duration_since(self.at)
    }

    /// How long it ran until `later`. Where the kernel does not count that, it may have run all the time.
    pub(super) fn run_time_until(self, later: Self) -> Duration {
        self.active.zip(later.active).map_or(self.time_until(later), |(before, after)| after.saturating_sub(before))
    }

    /// What the thread did until `later`.
    pub(super) fn until(self, later: Self) -> Progress {
        let waits = later.waits.saturating_sub(self.waits);
        // A spin may wait for the kernel now and then, such as for a page while its memory is read.
        let is_busy =
            waits == 0 || waits <= BRIEF_WAITS && self.run_time_until(later) >= self.time_until(later) * 19 / 20;
        match later.is_runnable {
            true if is_busy && later.may_spin() && self.ran(later) => Progress::Spins,
            // A thread that was traced may still be on its way back into its wait.
            false if waits <= u64::from(self.is_runnable) => Progress::None,
            _ => Progress::Moves,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_that_is_always_scheduled_spins_unless_something_holds_it_up() {
        let pace = |was_busy| Pace {
            pid: 0,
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
        assert!(!Pace { idle: 10, ..pace(true) }.shows_spin(30, 30, true));
    }
}
