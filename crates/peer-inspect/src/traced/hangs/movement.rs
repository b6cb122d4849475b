//! Watches the threads and tasks of a node, to determine whether each makes progress, waits, spins,
//! or blocks its runtime.
//!
//! A piece of work looks like a spin, so it is watched until it has lasted. That delays only the
//! report of a failed test.
//!
//! | finding | condition |
//! |---|---|
//! | spins | a task has not waited for a second, or a thread outside a runtime for three seconds (one after an interrupt) |
//! | blocks its runtime | a task has kept its thread in a blocking call, or in a loop without an `await`, for a second |

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::os::{self, Counters, Motion};
use crate::traced::actor::{Actor, Holding, Progress, Resource};
use crate::traced::progress::{Baseline, Pace};
use crate::traced::tasks::{Task, TaskSample, Tasks};
use crate::traced::thread::Thread;

/// Of several tasks with identical frames, at most this many are watched. The others are assumed to
/// behave like the last watched task.
const ALIKE: usize = 32;

/// How long a task must spin or occupy its thread before that counts as a bug rather than normal
/// work.
const LASTING: Duration = Duration::from_secs(1);

/// A running node.
pub(crate) struct Process<'a> {
    pub(crate) pid: u32,
    pub(crate) baseline: &'a Baseline,
    pub(crate) threads: &'a [Thread],
    /// The threads that run the user's code.
    pub(super) users: &'a [&'a Thread],
    pub(crate) tasks: Option<&'a Tasks<'a>>,
}

/// A task, and the observations made while watching it.
pub(crate) struct Watched {
    pub(crate) task: Task,
    pub(crate) first: TaskSample,
    has_moved: bool,
    /// `running` counts the sampling rounds in which the task was running. `runnable` counts those
    /// in which it was running or scheduled.
    running: u32,
    runnable: u32,
}

impl Watched {
    pub(crate) fn new(task: Task, first: TaskSample) -> Self {
        Self {
            task,
            first,
            has_moved: false,
            running: 0,
            runnable: 0,
        }
    }

    pub(crate) fn spawned(&self) -> u64 {
        self.task.spawned()
    }

    /// Returns the task's branches. They are marked as making progress if they differ from the
    /// earlier sample `before`.
    pub(crate) fn since(self, before: &TaskSample) -> impl Iterator<Item = Actor> + use<> {
        let is_still = !self.first.is_running && is_same(&before.branches, &self.first.branches);
        let progress = if is_still {
            Progress::None
        } else {
            Progress::Moves
        };
        self.first
            .branches
            .into_iter()
            .map(move |branch| Actor { progress, ..branch })
    }
}

/// Sets the progress of the threads in `actors`, and appends the tasks to `actors`.
///
/// An actor that seems to spin or to block its runtime is watched until it stops doing so, or until
/// `LASTING` has passed. A spinning thread outside a runtime is watched for `longest` instead,
/// because it may legitimately compute for a long time.
pub(crate) fn watch(
    process: &Process<'_>,
    actors: &mut Vec<Actor>,
    mut watched: Vec<Watched>,
    longest: Duration,
) {
    if watched.is_empty() && actors.iter().all(Actor::is_in_block_on) {
        return;
    }
    let has_runnable_task = watched
        .iter()
        .any(|it| it.first.is_running || it.first.is_scheduled);
    let tids = process.threads.iter().filter_map(|it| it.tid);
    let (mut pace, began) = (Pace::new(tids, has_runnable_task), Instant::now());
    let spinning = loop {
        read_again(process.tasks, &mut watched, &mut pace);
        let polled: Vec<&Watched> = watched.iter().filter(|it| it.running > 0).collect();
        let mut has_lasted = true;
        for (thread, actor) in process.users.iter().zip(actors.iter_mut()) {
            let is_lasting;
            (actor.progress, is_lasting) =
                of_thread(process, thread, actor, (&polled, &pace, began));
            has_lasted &= is_lasting;
            actor.computed =
                computed(process, thread).filter(|_| actor.progress == Progress::Spins);
        }
        let spinning = spinning_tasks(process, actors, &watched, &pace);
        if has_lasted && (spinning.is_empty() || began.elapsed() >= LASTING)
            || began.elapsed() >= longest
        {
            break spinning;
        }
    };
    for Watched {
        task,
        first,
        has_moved,
        ..
    } in watched
    {
        let progress = match () {
            () if spinning.contains(&task.address) => Progress::Spins,
            () if first.is_running => {
                lend_connections(process.users, actors, task, &first);
                continue;
            }
            () if has_moved => Progress::Moves,
            () => Progress::None,
        };
        actors.extend(
            first
                .branches
                .into_iter()
                .map(|branch| Actor { progress, ..branch }),
        );
    }
}

/// Returns a thread's progress since it was sampled, and whether that result is final. `began` is
/// when watching started. `polled` lists the tasks that were running in any sampling round since
/// then.
fn of_thread(
    process: &Process<'_>,
    thread: &Thread,
    actor: &Actor,
    (polled, pace, began): (&[&Watched], &Pace, Instant),
) -> (Progress, bool) {
    let Some(tid) = thread.tid else {
        return (Progress::None, true);
    };
    let history = process.baseline.of(tid);
    if actor.is_in_runtime
        && history.is_some_and(|it| {
            it.asleep_at == Some(thread.stack_pointer) && it.unchanged_for >= LASTING
        })
    {
        return (Progress::BlocksRuntime, true);
    }
    let Some((history, now)) = history.zip(Counters::of(tid)) else {
        return (Progress::Moves, true);
    };
    let is_there =
        os::blocked_call(process.pid, tid).map(|call| call.stack_pointer == thread.stack_pointer);
    let own_tasks = || {
        polled
            .iter()
            .filter(|it| actor.is_in_runtime && thread.words.contains(&it.task.address))
    };
    let keeps_task = own_tasks().any(|it| it.running == pace.taken());
    let has_yielding_spin =
        !keeps_task && own_tasks().any(|it| pace.shows_spin(it.running, it.runnable, false));
    let motion = history.counters.until(now);
    let progress = match motion {
        Motion::Undecided => return (Progress::Moves, false),
        Motion::Sleeps if keeps_task || actor.is_in_runtime && is_there == Some(true) => {
            Progress::BlocksRuntime
        }
        Motion::Sleeps if is_there != Some(false) => Progress::None,
        // A loop that sleeps or prints looks like progress, but it blocks the runtime because its
        // task never yields.
        Motion::Moves if keeps_task => Progress::BlocksRuntime,
        // If a thread spins in `block_on`, or was sampled in a task that keeps yielding, report its
        // tasks as spinning, not the thread.
        Motion::Spins if !actor.is_in_block_on() && !has_yielding_spin => Progress::Spins,
        Motion::Sleeps | Motion::Moves | Motion::Spins => Progress::Moves,
    };
    let has_lasted = match motion {
        Motion::Sleeps if is_there == Some(true) => history.counters.time_until(now) >= LASTING,
        Motion::Spins => computed(process, thread) >= Some(LASTING),
        _ => began.elapsed() >= LASTING,
    };
    let is_settled = match progress {
        Progress::None | Progress::Moves => true,
        // Also require a minimum CPU time, because on a loaded machine even a short computation
        // takes a long time.
        Progress::Spins => {
            actor.is_in_runtime && has_lasted && history.counters.run_time_until(now) >= LASTING / 4
        }
        Progress::BlocksRuntime => has_lasted,
    };
    (progress, is_settled)
}

/// Returns how long a spinning thread has been seen to run without a wait.
fn computed(process: &Process<'_>, thread: &Thread) -> Option<Duration> {
    let (history, now) = (
        process.baseline.of(thread.tid?)?,
        Counters::of(thread.tid?)?,
    );
    let earlier = if history.asleep_at.is_none() {
        history.unchanged_for
    } else {
        Duration::ZERO
    };
    Some(earlier + history.counters.time_until(now))
}

/// Returns the addresses of the tasks that spin but keep yielding. A task that never yields is
/// detected through its thread instead.
fn spinning_tasks(
    process: &Process<'_>,
    threads: &[Actor],
    watched: &[Watched],
    pace: &Pace,
) -> Vec<u64> {
    let polling: Vec<_> = process
        .users
        .iter()
        .zip(threads)
        .filter(|(_, actor)| actor.is_in_runtime)
        .collect();
    if polling
        .iter()
        .any(|(_, actor)| actor.progress != Progress::Moves)
    {
        return Vec::new();
    }
    let contenders = watched
        .iter()
        .filter(|it| it.runnable > pace.taken() / 2)
        .count();
    let spins = |it: &&Watched| {
        let is_alone = contenders == 1
            && polling
                .iter()
                .all(|(thread, _)| thread.words.contains(&it.task.address));
        pace.shows_spin(it.running, it.runnable, is_alone)
    };
    watched
        .iter()
        .filter(spins)
        .map(|it| it.task.address)
        .collect()
}

/// Attributes a running task's resources to the thread that polls it. The resources are the task's
/// connections, its queued messages, and the address that its `JoinHandle` waits for.
///
/// The thread stands in for the task because its stack shows the current source location. The
/// task's memory shows only the last `await`.
fn lend_connections(users: &[&Thread], threads: &mut [Actor], task: Task, sample: &TaskSample) {
    let polls = |(thread, actor): &(&&Thread, &mut Actor)| {
        actor.is_in_runtime
            && actor.progress != Progress::Moves
            && thread.words.contains(&task.address)
    };
    for (_, actor) in users.iter().zip(threads).filter(polls) {
        let connections = sample
            .branches
            .iter()
            .flat_map(Actor::resources)
            .filter(|it| !matches!(it, Resource::Memory(_)));
        actor.holds.extend(
            connections
                .chain([Resource::Memory(task.address)])
                .map(Holding::Sure),
        );
        let all = sample.branches.iter().flat_map(|branch| &branch.holds);
        actor
            .holds
            .extend(all.filter(|held| matches!(held, Holding::Queued(_) | Holding::Doubtful(_))));
    }
}

fn read_again(tasks: Option<&Tasks<'_>>, all: &mut [Watched], pace: &mut Pace) {
    let mut groups: HashMap<_, Vec<&mut Watched>> = HashMap::new();
    for watched in all {
        let TaskSample {
            is_running,
            is_scheduled,
            branches,
        } = &watched.first;
        let place = branches
            .first()
            .map(|it| (it.frames.as_ptr(), it.is_contended(), it.leaves_messages()));
        groups
            .entry((place, *is_running || *is_scheduled || watched.runnable > 0))
            .or_default()
            .push(watched);
    }
    for _ in 0..pace.rounds() {
        pace.next_round();
        let Some(tasks) = tasks else { continue };
        for watched in groups
            .values_mut()
            .flat_map(|group| group.iter_mut().take(ALIKE))
        {
            let now = tasks.read(watched.task);
            watched.running += u32::from(now.is_running);
            watched.runnable += u32::from(now.is_running || now.is_scheduled);
            // The memory of a running task is unreliable, so prefer a sample taken while the task
            // was suspended.
            if watched.first.is_running && !now.is_running {
                (watched.first, watched.has_moved) = (now, true);
            } else if !watched.first.is_running {
                watched.has_moved |=
                    !now.is_running && !is_same(&watched.first.branches, &now.branches);
            }
        }
    }
    for group in groups.values_mut().filter(|group| group.len() > ALIKE) {
        let has_moved = group[ALIKE - 1].has_moved;
        group[ALIKE..]
            .iter_mut()
            .for_each(|watched| watched.has_moved = has_moved);
    }
}

fn is_same(before: &[Actor], after: &[Actor]) -> bool {
    let is_same = |(a, b): (&Actor, &Actor)| {
        let is_there =
            Arc::ptr_eq(&a.frames, &b.frames) || a.frames.is_empty() && b.frames.is_empty();
        // Ignore queued messages and moved values, because other actors change them even while this
        // actor is stuck.
        let is_own = |held: &&Holding| !matches!(held, Holding::Queued(_) | Holding::Doubtful(_));
        is_there
            && a.waits == b.waits
            && a.holds
                .iter()
                .filter(is_own)
                .eq(b.holds.iter().filter(is_own))
    };
    before.len() == after.len() && before.iter().zip(after).all(is_same)
}
