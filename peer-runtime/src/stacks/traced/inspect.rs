//! Collects what the threads and tasks of a running node do, and watches its suspects for a moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::actor::{Actor, Holding, Progress, WaitKind};
use super::copies::Earlier;
use super::graph::Graph;
use super::memory::Memory;
use super::module;
use super::progress::{Counters, Pace};
use super::sample::Sample;
use super::sockets::{self, Client};
use super::tasks::{Task, TaskSample, Tasks};
use super::thread::Thread;
use crate::util::timeouts::{self, Deadline};

/// How many tasks with the same frames are watched. The others count as the last of these.
const ALIKE: usize = 32;

/// What a node does.
#[derive(Default)]
pub(super) struct Inspection {
    pub(super) actors: Vec<Actor>,
    /// How many threads, and how many tasks, run none of the user's code.
    pub(super) others: [usize; 2],
    /// Whether it leaves a request unread, or does not notice that a client has hung up.
    pub(super) ignores_client: bool,
    /// What is missing, and why.
    pub(super) notes: BTreeSet<String>,
}

/// A task, and what became of it.
struct Watched {
    task: Task,
    first: TaskSample,
    has_moved: bool,
    has_ended: bool,
    /// In how many rounds it was running, and in how many it was running or scheduled.
    running: u32,
    runnable: u32,
}

impl Inspection {
    /// Reads tasks for at most `budget`. `earlier` is the memory while the test waited for an answer.
    pub(super) fn of(
        (sample, pid): (&Sample, Option<u32>),
        threads: &[Thread],
        earlier: Option<&Earlier>,
        budget: Duration,
    ) -> Self {
        let (users, actors): (Vec<&Thread>, Vec<Actor>) =
            threads.iter().filter_map(|it| Some((it, it.actor()?))).unzip();
        let mut node = Self { others: [threads.len() - users.len(), 0], actors, ..Self::default() };
        let has_runtime =
            threads.iter().any(|it| it.is_in("tokio::runtime::") && !it.is_in("peer_runtime::util::io_thread"));
        let executable = module::executable(sample);
        if executable.as_ref().is_some_and(|(module, _)| module.lacks_lines(!users.is_empty())) {
            node.note("source lines are missing: build the program with `debug = true` and `strip = false` in its cargo profile");
        }
        match pid.map(|pid| (pid, Memory::of(pid))) {
            _ if !has_runtime && users.is_empty() => {}
            Some((pid, Ok(memory))) => {
                let needs_types = has_runtime || users.iter().any(|it| it.is_in(PARKING_LOT));
                let tasks = executable.filter(|_| needs_types).map(|(module, image)| Tasks {
                    types: module.tasks(),
                    memory: &memory,
                    image,
                });
                let watched = tasks.as_ref().map(|tasks| node.read(tasks, &users, budget)).unwrap_or_default();
                node.watch(pid, tasks.as_ref(), watched, (threads, &users));
                if let Some((tasks, earlier)) = tasks.zip(earlier) {
                    node.add_cancelled(&tasks, earlier, budget);
                }
            }
            Some((_, Err(error))) if has_runtime => {
                node.note(&format!("async tasks are missing: the memory of the node cannot be read: {error}"))
            }
            None if has_runtime => node.note("async tasks are missing: `peer` reads them only on this machine"),
            _ => {}
        }
        node.find_holders(&users);
        node
    }

    pub(super) fn failed() -> Self {
        let mut node = Self::default();
        node.note("threads and tasks are missing: `peer` panicked while it read them");
        node
    }

    fn note(&mut self, note: &str) {
        self.notes.insert(note.to_owned());
    }

    /// Returns the tasks that wait in the user's code, or are running.
    fn read(&mut self, tasks: &Tasks<'_>, users: &[&Thread], budget: Duration) -> Vec<Watched> {
        // The tasks that the search finds in its share are still read.
        let (search, deadline, mut all) = (Deadline::after(budget * 3 / 4), Deadline::after(budget), Vec::new());
        for (thread, actor) in users.iter().zip(&mut self.actors) {
            let mut locking = thread.calls.iter().filter(|call| call.function.contains(PARKING_LOT));
            if actor.is_in_block_on() {
                all.extend(tasks.blocked_on(thread));
            }
            // With parking_lot, the futex belongs to the thread and not to the lock.
            if let Some(lock) = locking.find_map(|call| tasks.pointer(call, "&parking_lot::raw_")) {
                actor.waits.iter_mut().for_each(|wait| wait.resource = Some(lock));
            }
        }
        let lacks_future = all.len() < self.actors.iter().filter(|actor| actor.is_in_block_on()).count();
        all.extend(tasks.find(search, &mut self.notes));
        if lacks_future && self.notes.is_empty() {
            self.note("async tasks are missing: a future in `block_on`, such as `main`, needs `opt-level = 0`");
        }
        let is_cut = search.left().is_zero();
        let watched = |task: &Task| Watched {
            task: *task,
            first: tasks.read(*task),
            has_moved: false,
            has_ended: false,
            running: 0,
            runnable: 0,
        };
        let mut read: Vec<_> =
            all.chunks(64).take_while(|_| !deadline.left().is_zero()).flatten().map(watched).collect();
        let count = read.len();
        if is_cut || count < all.len() {
            self.note(&format!(
                "the list of tasks is cut short: reading it has a budget of {}",
                timeouts::display(budget)
            ));
        }
        read.retain(|it| it.first.is_running || !it.first.branches.is_empty());
        self.others[1] = count - read.len();
        read
    }

    /// Adds the tasks. If anything looks stuck or busy, first measures what moves.
    fn watch(
        &mut self,
        pid: u32,
        tasks: Option<&Tasks<'_>>,
        mut watched: Vec<Watched>,
        (threads, users): (&[Thread], &[&Thread]),
    ) {
        let clients = sockets::clients(pid);
        let descriptors: BTreeSet<u64> = clients.iter().filter_map(|client| client.descriptor).collect();
        let neglects_client = |branch: &Actor| {
            branch.holds.iter().any(|held| matches!(held, Holding::UnreadSocket(it) if descriptors.contains(it)))
        };
        let counters = |thread: &Thread| Counters::of(pid, thread.tid?);
        let has_runnable_task = watched.iter().any(|it| it.first.is_running || it.first.is_scheduled);
        let mut pace = Pace::new(pid, threads.iter().filter_map(|it| it.tid), has_runnable_task);
        let ignored: Vec<Client> = clients.into_iter().filter(|client| client.is_ignored).collect();
        let mut all = self.actors.iter().chain(watched.iter().flat_map(|it| &it.first.branches));
        if pace.may_spin() || !ignored.is_empty() || all.any(|it| it.is_notable() || neglects_client(it)) {
            let before: Vec<_> = users.iter().map(|thread| counters(thread)).collect();
            read_again(tasks, &mut watched, &mut pace);
            let ran = watched.iter().filter(|it| it.running > 0).map(|it| (it.task.address, it.running));
            let (polled, yielding): (Vec<_>, Vec<_>) = ran.partition(|(_, running)| *running == pace.rounds());
            watched.retain(|it| !it.has_ended);
            for ((thread, actor), before) in users.iter().zip(&mut self.actors).zip(before) {
                let measured = before.zip(counters(thread));
                actor.progress = match measured {
                    Some((before, after)) => before.until(after),
                    None if thread.tid.is_none() => Progress::None,
                    None => Progress::Moves,
                };
                let has_one_of = |tasks: &[(u64, u32)]| tasks.iter().any(|(task, _)| thread.words.contains(task));
                // It is parked now, and another thread has taken its task.
                if actor.progress == Progress::None
                    && actor.is_in_runtime
                    && has_one_of(&yielding)
                    && !has_one_of(&polled)
                {
                    actor.progress = Progress::Moves;
                }
                // A loop that sleeps or prints moves, but its task never yields.
                if actor.progress == Progress::Moves
                    && actor.is_in_runtime
                    && measured.is_some_and(|(before, after)| before.ran(after))
                    && has_one_of(&polled)
                {
                    actor.progress = Progress::None;
                }
                // In `block_on`, the tasks say what spins.
                if actor.progress == Progress::Spins && actor.is_in_block_on() {
                    actor.progress = Progress::Moves;
                }
            }
            self.ignores_client = !ignored.is_empty() && sockets::clients(pid).iter().any(|it| ignored.contains(it));
        }
        let thread_has_task = self.actors.iter().any(|it| it.is_in_runtime && it.progress != Progress::Moves);
        let contenders = watched.iter().filter(|it| it.runnable > pace.rounds() / 2).count();
        let polling: Vec<_> =
            users.iter().zip(&self.actors).filter(|(_, it)| it.is_in_runtime).map(|(it, _)| it).collect();
        for Watched { task, first, has_moved, running, runnable, .. } in watched {
            let is_alone = contenders == 1 && polling.iter().all(|thread| thread.words.contains(&task.address));
            let spins = !thread_has_task && pace.shows_spin(running, runnable, is_alone);
            let progress = match () {
                () if spins => Progress::Spins,
                // Its thread shows where it is now.
                () if first.is_running => continue,
                () if has_moved => Progress::Moves,
                () => Progress::None,
            };
            self.actors.extend(first.branches.into_iter().map(|branch| Actor {
                progress,
                neglects_client: neglects_client(&branch),
                ..branch
            }));
        }
    }

    /// Adds the tasks of earlier copies, if handlers that hung then have ended since.
    fn add_cancelled(&mut self, tasks: &Tasks<'_>, earlier: &Earlier, budget: Duration) {
        let Earlier::Twice(copies) = earlier else {
            if let Earlier::NoRoom = earlier {
                self.note(
                    "async tasks are missing if the server has cancelled a request: there was no room for a copy of its heap",
                );
            }
            return;
        };
        let [first, second] =
            copies.each_ref().map(|memory| Tasks { memory, types: tasks.types, image: tasks.image.clone() });
        let mut before = Vec::new();
        for Watched { task, first, .. } in Self::default().read(&first, &[], budget / 4) {
            let progress = if second.read(task).branches == first.branches { Progress::None } else { Progress::Moves };
            before.extend(first.branches.into_iter().filter(|_| !first.is_running).map(|it| Actor { progress, ..it }));
        }
        // The last resource of a branch is its task. What is wrong now stays.
        let task = |actor: &Actor| actor.resources().last();
        let is_wrong = |it: &&Actor| it.progress == Progress::Spins || it.progress == Progress::None && it.is_notable();
        let kept: BTreeSet<_> = self.actors.iter().filter(is_wrong).map(task).collect();
        before.retain(|actor| !kept.contains(&task(actor)));
        if !before.iter().any(|actor| actor.is_handler && actor.progress == Progress::None) {
            return;
        }
        // Two copies say little about progress, so other tasks are taken only if a handler waits for them.
        let mut wanted: BTreeSet<_> = before.iter().filter(|it| it.is_handler).map(task).collect();
        let (graph, mut seen) = (Graph::of(&before), BTreeSet::new());
        for handler in (0..before.len()).filter(|at| before[*at].is_handler) {
            let chain = std::iter::successors(graph.holder(handler), |at| graph.holder(*at));
            wanted.extend(chain.take_while(|at| seen.insert(*at)).map(|at| task(&before[at])));
        }
        self.actors.retain(|actor| !wanted.contains(&task(actor)));
        self.actors.extend(before.into_iter().filter(|actor| wanted.contains(&task(actor))));
        self.note("a request is shown as it was while the test waited: it has ended since");
    }

    /// Finds the threads that hold what no task holds. A guard refers to its lock, so that address is on the stack of the
    /// holder. It is on the stacks of the threads that wait for it, too.
    fn find_holders(&mut self, users: &[&Thread]) {
        let mut awaited: BTreeSet<u64> = self.actors.iter().filter_map(|actor| actor.wait()?.resource).collect();
        for actor in &self.actors {
            // A task may still have the bytes of a guard that it has dropped before it waits for the same lock.
            let own = actor.wait().and_then(|wait| wait.resource);
            actor.resources().filter(|resource| Some(*resource) != own).for_each(|held| _ = awaited.remove(&held));
        }
        // A thread in `block_on` has many stale words.
        let may_hold = |actor: &Actor| actor.is_in_runtime || !actor.is_in_block_on();
        for (thread, actor) in users.iter().zip(&mut self.actors).filter(|(_, it)| !awaited.is_empty() && may_hold(it))
        {
            let own = actor.wait().filter(|wait| wait.kind == WaitKind::Lock).and_then(|wait| wait.resource);
            let held = thread.words.iter().filter(|word| awaited.contains(word) && Some(**word) != own);
            actor.holds.extend(held.map(|word| Holding::Resource(*word)));
        }
    }
}

const PARKING_LOT: &str = "parking_lot::raw_";

fn read_again(tasks: Option<&Tasks<'_>>, all: &mut [Watched], pace: &mut Pace) {
    let mut groups: BTreeMap<_, Vec<&mut Watched>> = BTreeMap::new();
    for watched in all {
        let TaskSample { is_running, is_scheduled, branches } = &watched.first;
        let key = (branches.first().map(|it| (it.frames.as_ptr(), it.is_notable())), *is_running || *is_scheduled);
        groups.entry(key).or_default().push(watched);
    }
    let is_same =
        |(a, b): (&Actor, &Actor)| Arc::ptr_eq(&a.frames, &b.frames) && a.waits == b.waits && a.holds == b.holds;
    for _ in 0..pace.rounds() {
        pace.next_round();
        let Some(tasks) = tasks else { continue };
        for watched in groups.values_mut().flat_map(|group| group.iter_mut().take(ALIKE)) {
            let (first, now) = (&watched.first.branches, tasks.read(watched.task));
            watched.running += u32::from(now.is_running);
            watched.runnable += u32::from(now.is_running || now.is_scheduled);
            // The memory of a running task says little.
            if !now.is_running {
                let is_same = first.len() == now.branches.len() && first.iter().zip(&now.branches).all(is_same);
                (watched.has_moved, watched.has_ended) =
                    (watched.has_moved || !is_same && !watched.first.is_running, now.branches.is_empty());
                if watched.first.is_running {
                    watched.first = now;
                }
            }
        }
    }
    for group in groups.values_mut().filter(|group| group.len() > ALIKE) {
        let has_moved = group[ALIKE - 1].has_moved;
        group[ALIKE..].iter_mut().for_each(|watched| watched.has_moved = has_moved);
    }
}
