//! Watches the threads and tasks of a node, to determine whether each makes progress, waits, spins,
//! or blocks its runtime.
//!
//! A task is read again in each of several sampling rounds, and has made progress if its samples
//! differ. A thread is judged by the kernel's counters. Ordinary work looks like a spin at first,
//! so the rounds are repeated until such a finding has lasted. That delays only the report of a
//! failed test.
//!
//! | finding | condition |
//! |---|---|
//! | spins | a task has not waited for a second, or a thread outside a runtime for three seconds (one after an interrupt) |
//! | blocks its runtime | a task has kept its thread in a blocking call, or in a loop without an `await`, for a second |
//!
//! A task that never yields is reported through its thread, whose stack shows the source line:
//!
//! ```text
//! the task is                       its thread       finding
//! suspended, in equal samples                        the task waits
//! suspended, in different samples                    the task makes progress
//! running in every round            sleeps           the thread blocks its runtime
//! running in every round            uses the CPU     the thread spins
//! now running, now scheduled        uses the CPU     the task spins
//! ```

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::os::{self, Motion, ThreadCounters};
use crate::traced::actor::{Actor, Holding, Progress, Resource};
use crate::traced::progress::{Baseline, SamplingPace};
use crate::traced::tasks::{Task, TaskReader, TaskSample};
use crate::traced::thread::Thread;

/// Of several tasks with identical frames, at most this many are watched. The others are assumed to
/// behave like the last watched task.
const MAX_WATCHED_PER_GROUP: usize = 32;

/// How long a task must spin or occupy its thread before that counts as a bug rather than normal
/// work.
const MIN_STALL_TIME: Duration = Duration::from_secs(1);

/// How much CPU time a spinning thread must also have used. On a loaded machine, even a short
/// computation takes a long time.
const MIN_SPIN_CPU_TIME: Duration = Duration::from_millis(250);

/// A running node.
pub(super) struct WatchedProcess<'a> {
    pub(super) pid: u32,
    pub(super) baseline: &'a Baseline,
    pub(super) threads: &'a [Thread],
    /// The threads that run user code. They correspond to the first entries of the node's actors.
    pub(super) user_threads: &'a [&'a Thread],
    pub(super) task_reader: Option<&'a TaskReader<'a>>,
}

/// A task, and the observations made while watching it.
pub(super) struct WatchedTask {
    pub(super) task: Task,
    /// The first sample in which the task was suspended, or else its first sample.
    pub(super) sample: TaskSample,
    has_moved: bool,
    /// The number of sampling rounds in which the task was running.
    running_rounds: u32,
    /// The number of sampling rounds in which the task was running or scheduled.
    runnable_rounds: u32,
}

impl WatchedTask {
    pub(super) fn new(task: Task, sample: TaskSample) -> Self {
        Self {
            task,
            sample,
            has_moved: false,
            running_rounds: 0,
            runnable_rounds: 0,
        }
    }

    /// Returns the task's branches. They are marked as making progress if the task is running, or
    /// if they differ from an earlier sample.
    pub(super) fn into_actors_compared_with(
        self,
        earlier: &TaskSample,
    ) -> impl Iterator<Item = Actor> + use<> {
        let is_unchanged =
            !self.sample.is_running && are_unchanged(&earlier.branches, &self.sample.branches);
        let progress = if is_unchanged {
            Progress::None
        } else {
            Progress::Moves
        };
        self.into_actors(progress)
    }

    fn into_actors(self, progress: Progress) -> impl Iterator<Item = Actor> {
        let branches = self.sample.branches.into_iter();
        branches.map(move |branch| Actor { progress, ..branch })
    }

    fn record_sample(&mut self, sample: TaskSample) {
        if sample.is_runnable() {
            self.runnable_rounds += 1;
        }

        if sample.is_running {
            self.running_rounds += 1;
        } else if self.sample.is_running {
            // The memory of a running task is unreliable, so prefer a sample taken while the task
            // was suspended.
            self.sample = sample;
            self.has_moved = true;
        } else if !are_unchanged(&self.sample.branches, &sample.branches) {
            self.has_moved = true;
        }
    }

    /// Returns whether the thread's sampled stack has the task's address, as it does during a poll.
    fn is_on_stack_of(&self, thread: &Thread) -> bool {
        thread.stack_words.contains(&self.task.address)
    }
}

/// What a thread has done since its stack was sampled.
struct ThreadFinding {
    progress: Progress,
    /// Whether the finding is certain enough to stop watching.
    is_final: bool,
}

impl ThreadFinding {
    fn settled(progress: Progress) -> Self {
        Self {
            progress,
            is_final: true,
        }
    }
}

/// Sets the progress of the threads in `actors`, and appends the tasks to `actors`.
///
/// An actor that seems to spin or to block its runtime is watched until it stops doing so, or until
/// [`MIN_STALL_TIME`] has passed. A spinning thread outside a runtime is watched for the whole
/// `time_limit` instead, because it may legitimately compute for a long time.
pub(super) fn watch(
    process: &WatchedProcess<'_>,
    actors: &mut Vec<Actor>,
    tasks: Vec<WatchedTask>,
    time_limit: Duration,
) {
    if tasks.is_empty() && actors.iter().all(Actor::is_in_block_on) {
        return;
    }

    let mut watcher = Watcher::new(process, tasks);
    let spinning_tasks = watcher.watch_until_settled(actors, time_limit);

    for watched in watcher.tasks {
        if spinning_tasks.contains(&watched.task.address) {
            actors.extend(watched.into_actors(Progress::Spins));
        } else if watched.sample.is_running {
            attribute_to_polling_thread(&watched, process.user_threads, actors);
        } else if watched.has_moved {
            actors.extend(watched.into_actors(Progress::Moves));
        } else {
            actors.extend(watched.into_actors(Progress::None));
        }
    }
}

struct Watcher<'a> {
    process: &'a WatchedProcess<'a>,
    tasks: Vec<WatchedTask>,
    pace: SamplingPace,
    started_at: Instant,
}

impl<'a> Watcher<'a> {
    fn new(process: &'a WatchedProcess<'a>, tasks: Vec<WatchedTask>) -> Self {
        let has_runnable_task = tasks.iter().any(|watched| watched.sample.is_runnable());
        let tids = process.threads.iter().filter_map(|thread| thread.tid);
        Self {
            process,
            tasks,
            pace: SamplingPace::new(tids, has_runnable_task),
            started_at: Instant::now(),
        }
    }

    /// Samples the node until all findings are final. Sets the progress of the `thread_actors`, and
    /// returns the addresses of the spinning tasks.
    fn watch_until_settled(
        &mut self,
        thread_actors: &mut [Actor],
        time_limit: Duration,
    ) -> Vec<u64> {
        loop {
            self.sample_tasks();
            let are_threads_settled = self.update_threads(thread_actors);
            let spinning_tasks = self.find_spinning_tasks(thread_actors);

            let elapsed = self.started_at.elapsed();
            let are_tasks_settled = spinning_tasks.is_empty() || elapsed >= MIN_STALL_TIME;
            if (are_threads_settled && are_tasks_settled) || elapsed >= time_limit {
                return spinning_tasks;
            }
        }
    }

    /// Takes one series of sampling rounds.
    fn sample_tasks(&mut self) {
        let mut groups = group_similar_tasks(&mut self.tasks);

        for _ in 0..self.pace.planned_rounds() {
            // The rounds also let time pass for the threads, so they are needed without tasks, too.
            self.pace.wait_for_next_round();
            let Some(task_reader) = self.process.task_reader else {
                continue;
            };
            for group in &mut groups {
                for watched in group.iter_mut().take(MAX_WATCHED_PER_GROUP) {
                    watched.record_sample(task_reader.read(watched.task));
                }
            }
        }

        for group in &mut groups {
            if group.len() > MAX_WATCHED_PER_GROUP {
                let has_moved = group[MAX_WATCHED_PER_GROUP - 1].has_moved;
                for unwatched in &mut group[MAX_WATCHED_PER_GROUP..] {
                    unwatched.has_moved = has_moved;
                }
            }
        }
    }

    /// Sets the progress of each thread. Returns whether all those findings are final.
    fn update_threads(&self, thread_actors: &mut [Actor]) -> bool {
        let polled_tasks: Vec<&WatchedTask> = self
            .tasks
            .iter()
            .filter(|watched| watched.running_rounds > 0)
            .collect();

        let mut are_all_final = true;
        for (thread, actor) in self.process.user_threads.iter().zip(thread_actors) {
            let finding = self.judge_thread(thread, actor, &polled_tasks);
            are_all_final &= finding.is_final;

            let time_without_wait = self.time_without_wait(thread);
            actor.progress = finding.progress;
            actor.spin_time = match finding.progress {
                Progress::Spins => time_without_wait,
                _ => None,
            };
        }
        are_all_final
    }

    /// Determines a thread's progress since it was sampled. The `polled_tasks` are those that were
    /// running in any sampling round.
    fn judge_thread(
        &self,
        thread: &Thread,
        actor: &Actor,
        polled_tasks: &[&WatchedTask],
    ) -> ThreadFinding {
        let Some(tid) = thread.tid else {
            return ThreadFinding::settled(Progress::None);
        };

        // The snapshots of an unanswered request may show that the thread was in the same blocking
        // call long before its stack was sampled.
        let baseline = self.process.baseline.thread(tid);
        let has_long_been_blocked = baseline.is_some_and(|baseline| {
            baseline.asleep_at == Some(thread.stack_pointer)
                && baseline.unchanged_for >= MIN_STALL_TIME
        });
        if actor.is_in_runtime && has_long_been_blocked {
            return ThreadFinding::settled(Progress::BlocksRuntime);
        }

        let Some((baseline, now)) = baseline.zip(ThreadCounters::read(tid)) else {
            return ThreadFinding::settled(Progress::Moves);
        };
        let call = os::blocked_call(self.process.pid, tid);
        let is_in_same_call = call.is_some_and(|call| call.stack_pointer == thread.stack_pointer);
        let is_in_other_call = call.is_some() && !is_in_same_call;

        let own_tasks = || {
            polled_tasks
                .iter()
                .filter(|watched| actor.is_in_runtime && watched.is_on_stack_of(thread))
        };
        let task_never_yields =
            own_tasks().any(|task| task.running_rounds == self.pace.completed_rounds());
        let task_spins_and_yields = !task_never_yields
            && own_tasks().any(|task| {
                let is_alone = false;
                self.pace
                    .shows_spin(task.running_rounds, task.runnable_rounds, is_alone)
            });

        let motion = baseline.counters.motion_until(now);
        let progress = match motion {
            Motion::Undecided => {
                return ThreadFinding {
                    progress: Progress::Moves,
                    is_final: false,
                };
            }
            Motion::Sleeps if task_never_yields || (actor.is_in_runtime && is_in_same_call) => {
                Progress::BlocksRuntime
            }
            Motion::Sleeps if !is_in_other_call => Progress::None,
            // A loop that sleeps or prints looks like progress, but it blocks the runtime because
            // its task never yields.
            Motion::Moves if task_never_yields => Progress::BlocksRuntime,
            // If a thread spins in `block_on`, or was sampled in a task that keeps yielding, report
            // its tasks as spinning, not the thread.
            Motion::Spins if !actor.is_in_block_on() && !task_spins_and_yields => Progress::Spins,
            Motion::Sleeps | Motion::Moves | Motion::Spins => Progress::Moves,
        };

        let duration = match motion {
            Motion::Sleeps if is_in_same_call => baseline.counters.time_until(now),
            Motion::Spins => self.time_without_wait(thread).unwrap_or_default(),
            _ => self.started_at.elapsed(),
        };
        let has_lasted = duration >= MIN_STALL_TIME;
        let is_final = match progress {
            Progress::None | Progress::Moves => true,
            Progress::BlocksRuntime => has_lasted,
            Progress::Spins => {
                actor.is_in_runtime
                    && has_lasted
                    && baseline.counters.run_time_until(now) >= MIN_SPIN_CPU_TIME
            }
        };
        ThreadFinding { progress, is_final }
    }

    /// Returns how long a spinning thread has been seen to run without a wait.
    fn time_without_wait(&self, thread: &Thread) -> Option<Duration> {
        let tid = thread.tid?;
        let baseline = self.process.baseline.thread(tid)?;
        let now = ThreadCounters::read(tid)?;

        let before_sample = if baseline.asleep_at.is_none() {
            baseline.unchanged_for
        } else {
            Duration::ZERO
        };
        Some(before_sample + baseline.counters.time_until(now))
    }

    /// Returns the addresses of the tasks that spin but keep yielding. A task that never yields is
    /// detected through its thread instead.
    fn find_spinning_tasks(&self, thread_actors: &[Actor]) -> Vec<u64> {
        let mut polling_threads = Vec::new();
        for (thread, actor) in self.process.user_threads.iter().zip(thread_actors) {
            if !actor.is_in_runtime {
                continue;
            }
            if actor.progress != Progress::Moves {
                // While a thread of the runtime is stalled, healthy tasks may stay scheduled.
                return Vec::new();
            }
            polling_threads.push(*thread);
        }

        let mostly_runnable_tasks = self
            .tasks
            .iter()
            .filter(|watched| watched.runnable_rounds > self.pace.completed_rounds() / 2)
            .count();
        let spins = |watched: &WatchedTask| {
            // The task is alone if no other work can have delayed it in the run queue.
            let is_alone = mostly_runnable_tasks == 1
                && polling_threads
                    .iter()
                    .all(|thread| watched.is_on_stack_of(thread));
            self.pace
                .shows_spin(watched.running_rounds, watched.runnable_rounds, is_alone)
        };

        self.tasks
            .iter()
            .filter(|watched| spins(watched))
            .map(|watched| watched.task.address)
            .collect()
    }
}

/// Groups the tasks that wait in the same place and in the same way. Tasks that have been runnable
/// get groups of their own.
fn group_similar_tasks(tasks: &mut [WatchedTask]) -> Vec<Vec<&mut WatchedTask>> {
    let mut groups: HashMap<_, Vec<&mut WatchedTask>> = HashMap::new();
    for watched in tasks {
        let first_wait = watched.sample.branches.first().map(|branch| {
            let place = branch.frames.as_ptr();
            (place, branch.is_contended(), branch.neglects_messages())
        });
        let was_runnable = watched.sample.is_runnable() || watched.runnable_rounds > 0;
        groups
            .entry((first_wait, was_runnable))
            .or_default()
            .push(watched);
    }
    groups.into_values().collect()
}

/// Attributes a running task's resources to the thread that polls it. The resources are the task's
/// connections, its queued messages, and the address that its `JoinHandle` waits for.
///
/// The thread stands in for the task because its stack shows the current source location. The
/// task's memory shows only the last `await`.
fn attribute_to_polling_thread(
    watched: &WatchedTask,
    user_threads: &[&Thread],
    actors: &mut [Actor],
) {
    let branches = &watched.sample.branches;

    for (thread, actor) in user_threads.iter().zip(actors) {
        let is_stuck_in_task = actor.is_in_runtime
            && actor.progress != Progress::Moves
            && watched.is_on_stack_of(thread);
        if !is_stuck_in_task {
            continue;
        }

        for resource in branches.iter().flat_map(Actor::held_resources) {
            if !matches!(resource, Resource::Memory(_)) {
                actor.holds.push(Holding::Certain(resource));
            }
        }
        let task = Resource::Memory(watched.task.address);
        actor.holds.push(Holding::Certain(task));
        for holding in branches.iter().flat_map(|branch| &branch.holds) {
            if is_queued_or_doubtful(holding) {
                actor.holds.push(*holding);
            }
        }
    }
}

/// Returns whether two samples of a task's branches show no progress between them.
fn are_unchanged(before: &[Actor], after: &[Actor]) -> bool {
    before.len() == after.len()
        && before
            .iter()
            .zip(after)
            .all(|(before, after)| is_branch_unchanged(before, after))
}

fn is_branch_unchanged(before: &Actor, after: &Actor) -> bool {
    // Equal frames of tasks share one allocation. Library futures have no frames.
    let is_in_same_place = Arc::ptr_eq(&before.frames, &after.frames)
        || (before.frames.is_empty() && after.frames.is_empty());
    is_in_same_place && before.waits == after.waits && own_holdings(before).eq(own_holdings(after))
}

/// Returns an actor's holdings without queued messages and moved values. Other actors change those
/// even while this actor is stuck.
fn own_holdings(actor: &Actor) -> impl Iterator<Item = &Holding> {
    let holdings = actor.holds.iter();
    holdings.filter(|holding| !is_queued_or_doubtful(holding))
}

fn is_queued_or_doubtful(holding: &Holding) -> bool {
    matches!(holding, Holding::Queued(_) | Holding::Doubtful(_))
}
