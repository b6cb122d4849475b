//! Collects the state of the threads and tasks of a running node.

use std::collections::BTreeSet;
use std::time::Duration;

use peer_base::diag::libraries::{UnrecognisedItem, tokio};
use peer_base::util::timeouts::{self, Deadline};

use super::holders;
use super::movement::{self, Watched};
use crate::traced::actor::{Actor, Progress, Spawned};
use crate::traced::memory::Memory;
use crate::traced::module;
use crate::traced::progress::Baseline;
use crate::traced::sample::Sample;
use crate::traced::sockets::Sockets;
use crate::traced::tasks::{Task, Tasks};
use crate::traced::thread::Thread;
use crate::traced::traffic::snapshots::Earlier;

/// The state of a node's threads, tasks and sockets.
#[derive(Default)]
pub(crate) struct Inspection {
    /// The node's threads, followed by its tasks.
    pub(crate) actors: Vec<Actor>,
    /// Like `actors`, but with the tasks read from the node's earlier heap copies, if there are
    /// any.
    pub(crate) earlier: Option<Vec<Actor>>,
    pub(crate) sockets: Sockets,
    pub(crate) spawned: Spawned,
    /// The number of threads, and the number of tasks, that run no user code.
    pub(crate) others: [usize; 2],
    /// Notes on which information could not be collected, and why.
    pub(crate) notes: BTreeSet<String>,
    pub(crate) unrecognised: Vec<UnrecognisedItem>,
}

impl Inspection {
    /// Inspects a node, spending at most `budget` on reading tasks. `earlier` is the node's memory
    /// as copied while the test waited for an answer, and may take as long again.
    pub(crate) fn of(
        (sample, process): (&Sample, Option<(u32, &Baseline)>),
        threads: &[Thread],
        earlier: Option<&Earlier>,
        budget: Duration,
    ) -> Self {
        let (users, actors): (Vec<&Thread>, Vec<Actor>) = threads
            .iter()
            .filter_map(|it| Some((it, it.actor()?)))
            .unzip();
        let mut node = Self {
            others: [threads.len() - users.len(), 0],
            actors,
            ..Self::default()
        };
        let has_runtime = threads
            .iter()
            .any(|it| it.is_in(tokio::RUNTIME_MODULE) && !it.is_in_own("util::io_thread"));
        let executable = module::executable(sample);
        if executable
            .as_ref()
            .is_some_and(|(module, _)| module.lacks_lines(!users.is_empty()))
        {
            node.note(
                "source lines are missing: build the program with `debug = true` and \
                 `strip = false` in its cargo profile",
            );
        }
        node.sockets = process.map(|(pid, _)| Sockets::of(pid)).unwrap_or_default();
        match process.map(|(pid, baseline)| (pid, baseline, Memory::of(pid))) {
            _ if !has_runtime && users.is_empty() => {}
            Some((pid, baseline, Ok(memory))) => {
                let needs_types = has_runtime
                    || !node.sockets.open.is_empty()
                    || node.actors.iter().any(Actor::is_contended);
                let tasks = executable
                    .filter(|_| needs_types)
                    .map(|(module, image)| Tasks {
                        types: module.tasks(),
                        memory: &memory,
                        image,
                    });
                for (thread, actor) in users.iter().zip(&mut node.actors) {
                    holders::complete(actor, thread, (pid, &memory, &node.sockets), tasks.as_ref());
                }
                let read = tasks
                    .as_ref()
                    .filter(|_| has_runtime)
                    .map(|tasks| node.read(tasks, &users, budget));
                let watched = read.unwrap_or_default();
                for spawned in node
                    .actors
                    .iter()
                    .map(|it| it.spawned)
                    .chain(watched.iter().map(Watched::spawned))
                {
                    *node.spawned.entry(spawned).or_default() += 1;
                }
                let process = movement::Process {
                    pid,
                    baseline,
                    threads,
                    users: &users,
                    tasks: tasks.as_ref(),
                };
                let longest = if sample.is_stopped() {
                    Duration::ZERO
                } else {
                    budget / 2
                };
                movement::watch(&process, &mut node.actors, watched, longest);
                if sample.is_stopped() {
                    // In a process that a signal has stopped, a task that was being polled stays on
                    // its thread indefinitely. Do not report such a task as blocking the runtime.
                    node.actors
                        .iter_mut()
                        .for_each(|actor| actor.progress = Progress::None);
                }
                if let Some((tasks, earlier)) = tasks.as_ref().zip(earlier) {
                    // Most of the time goes into types, and those of a cancelled handler are first
                    // needed here.
                    node.read_copies(tasks, earlier, &users, budget);
                }
                node.unrecognised = tasks
                    .filter(|_| has_runtime)
                    .map(|tasks| tasks.unrecognised())
                    .unwrap_or_default();
            }
            Some((.., Err(error))) if has_runtime => node.note(&format!(
                "async tasks are missing: the memory of the node cannot be read: {error}"
            )),
            None if has_runtime => {
                node.note("async tasks are missing: `peer` reads them only on this machine")
            }
            _ => {}
        }
        node.earlier
            .iter_mut()
            .chain([&mut node.actors])
            .for_each(|actors| holders::guess(actors, &users));
        node
    }

    pub(crate) fn failed() -> Self {
        let mut node = Self::default();
        node.note("threads and tasks are missing: `peer` panicked while it read them");
        node
    }

    /// Whether all information about the node could be collected.
    pub(crate) fn is_complete(&self) -> bool {
        self.notes.is_empty() && self.unrecognised.is_empty()
    }

    fn note(&mut self, note: &str) {
        self.notes.insert(note.to_owned());
    }

    /// Returns the tasks that wait in user code, that drive a connection in a library, or that are
    /// running.
    fn read(&mut self, tasks: &Tasks<'_>, users: &[&Thread], budget: Duration) -> Vec<Watched> {
        // Give the search only part of the budget, to leave time for reading the tasks that it
        // finds.
        let (search, deadline) = (Deadline::after(budget * 3 / 4), Deadline::after(budget));
        let in_block_on = users
            .iter()
            .zip(&self.actors)
            .filter(|(_, actor)| actor.is_in_block_on());
        let futures: Vec<Option<Task>> = in_block_on
            .map(|(thread, _)| tasks.blocked_on(thread))
            .collect();
        let all: Vec<Task> = futures
            .iter()
            .flatten()
            .copied()
            .chain(tasks.find(search, &mut self.notes))
            .collect();
        if futures.iter().any(Option::is_none) && self.notes.is_empty() {
            self.note(
                "async tasks are missing: to show a future that runs in `block_on`, such as an \
                 async `main`, build the program with `opt-level = 0`",
            );
        }
        let is_cut = search.remaining().is_zero();
        let in_time = all
            .chunks(64)
            .take_while(|_| !deadline.remaining().is_zero())
            .flatten();
        let mut read: Vec<_> = in_time
            .map(|task| Watched::new(*task, tasks.read(*task)))
            .collect();
        if is_cut || read.len() < all.len() {
            self.note(&format!(
                "the list of tasks is cut short: the time limit for reading tasks is {}",
                timeouts::format_duration(budget)
            ));
        }
        let is_users = |it: &Watched| {
            it.first.is_running || it.first.branches.iter().any(|it| !it.frames.is_empty())
        };
        self.others[1] = read.iter().filter(|it| !is_users(it)).count();
        read.retain(|it| it.first.is_running || !it.first.branches.is_empty());
        read
    }

    /// Reads the tasks from the newer heap copy. A task that differs in the older copy counts as
    /// making progress.
    fn read_copies(
        &mut self,
        tasks: &Tasks<'_>,
        earlier: &Earlier,
        users: &[&Thread],
        budget: Duration,
    ) {
        let Earlier::Twice(copies) = earlier else {
            return self.note(
                "async tasks of cancelled requests may be missing: there was no room for a copy of \
                 the server's heap",
            );
        };
        let [older, newer] = copies.each_ref().map(|memory| Tasks {
            memory,
            types: tasks.types,
            image: tasks.image.clone(),
        });
        let mut then = Self {
            actors: self.actors[..users.len()].to_vec(),
            ..Self::default()
        };
        for watched in then.read(&newer, users, budget) {
            let before = older.read(watched.task);
            then.actors.extend(watched.since(&before));
        }
        let new: Vec<_> = then
            .notes
            .difference(&self.notes)
            .map(|it| format!("in the copy of the heap, {it}"))
            .collect();
        self.notes.extend(new);
        self.earlier = Some(then.actors);
    }
}
