//! Collects the state of the threads and tasks of a running node.
//!
//! The sampled stacks give the threads. If the node runs on this machine, its memory also gives
//! what those threads hold, and the tokio tasks. Threads and tasks are then watched for progress.

use std::collections::BTreeSet;
use std::time::Duration;

use peer_base::diag::libraries::{UnrecognisedItem, tokio};
use peer_base::diag::own_code;
use peer_base::util::timeouts::{self, Deadline};

use super::holders::{self, ThreadReader};
use super::movement::{self, WatchedProcess, WatchedTask};
use crate::traced::actor::{Actor, Progress, SpawnCounts};
use crate::traced::file_locks::BlockedLocker;
use crate::traced::memory::Memory;
use crate::traced::module::{self, LineCheck, LoadedExecutable, Module};
use crate::traced::progress::Baseline;
use crate::traced::sample::Sample;
use crate::traced::sockets::Sockets;
use crate::traced::tasks::{Task, TaskReader};
use crate::traced::thread::Thread;
use crate::traced::traffic::snapshots::HeapCopies;

/// How many tasks are read between two checks of the deadline.
const TASKS_PER_DEADLINE_CHECK: usize = 64;

/// The state of a node's threads, tasks and sockets.
#[derive(Default)]
pub(crate) struct Inspection {
    /// The node's threads with user code, followed by its tasks, and then by its other threads that
    /// wait for a file lock.
    pub(crate) actors: Vec<Actor>,
    /// Like `actors`, but with the tasks read from the node's earlier heap copies, if there are
    /// any.
    pub(crate) earlier_actors: Option<Vec<Actor>>,
    pub(crate) sockets: Sockets,
    pub(crate) count_by_kind: SpawnCounts,
    pub(super) threads_without_user_code: usize,
    pub(super) tasks_without_user_code: usize,
    /// Whether threads or tasks that are no actors may do work, such as releasing a file lock.
    pub(crate) has_hidden_work: bool,
    /// Notes on which information could not be collected, and why.
    pub(crate) notes: BTreeSet<String>,
    pub(crate) unrecognised: Vec<UnrecognisedItem>,
}

/// A node on this machine whose memory can be read.
struct LocalNode<'a> {
    pid: u32,
    baseline: &'a Baseline,
    memory: Memory,
    executable: Option<LoadedExecutable>,
    threads: &'a [Thread],
    /// The threads that run user code. They correspond to the first entries of the node's actors.
    user_threads: &'a [&'a Thread],
    has_runtime: bool,
    /// Whether a signal has stopped the process.
    is_stopped: bool,
}

impl Inspection {
    /// Inspects a node, spending at most `budget` on reading tasks. `pid` is given if the node runs
    /// on this machine. `heap_copies` were taken while the test waited for an answer, and reading
    /// them may take as long again.
    pub(crate) fn collect(
        sample: &Sample,
        pid: Option<u32>,
        baseline: &Baseline,
        threads: &[Thread],
        lockers: &[BlockedLocker],
        heap_copies: Option<&HeapCopies>,
        budget: Duration,
    ) -> Self {
        let mut inspection = Self::default();
        let user_threads = inspection.add_threads(threads, lockers);
        let has_user_threads = !user_threads.is_empty();
        let has_runtime = threads.iter().any(runs_nodes_runtime);

        let executable = module::executable(sample);
        if let Some(executable) = &executable {
            inspection.note_missing_lines(executable.module);
        }

        if let Some(pid) = pid {
            inspection.sockets = Sockets::read(pid);
            match Memory::open(pid) {
                Ok(memory) if has_runtime || has_user_threads => {
                    let node = LocalNode {
                        pid,
                        baseline,
                        memory,
                        executable,
                        threads,
                        user_threads: &user_threads,
                        has_runtime,
                        is_stopped: sample.is_stopped(),
                    };
                    inspection.inspect_memory(&node, heap_copies, budget);
                }
                Err(error) if has_runtime => inspection.note(&format!(
                    "async tasks are missing: the memory of the node cannot be read: {error}"
                )),
                // A node without a runtime has no tasks that could be missing.
                Ok(_) | Err(_) => {}
            }
        } else if has_runtime {
            inspection.note("async tasks are missing: `peer` reads them only on this machine");
        }

        if let Some(earlier_actors) = &mut inspection.earlier_actors {
            holders::guess_holders(earlier_actors, &user_threads);
        }
        holders::guess_holders(&mut inspection.actors, &user_threads);

        inspection.add_library_threads(threads, lockers);
        let has_unread_futures = if has_runtime {
            !inspection.is_complete()
        } else {
            inspection.actors.iter().any(Actor::only_awaits_future)
        };
        if has_unread_futures {
            inspection.has_hidden_work = true;
        }
        inspection
    }

    /// Returns the result for a node whose inspection has panicked.
    pub(crate) fn failed() -> Self {
        let mut inspection = Self {
            has_hidden_work: true,
            ..Self::default()
        };
        inspection.note("threads and tasks are missing: `peer` panicked while it read them");
        inspection
    }

    /// Whether all information about the node could be collected.
    pub(crate) fn is_complete(&self) -> bool {
        self.notes.is_empty() && self.unrecognised.is_empty()
    }

    fn note(&mut self, note: &str) {
        self.notes.insert(note.to_owned());
    }

    /// Adds an actor for each thread that runs user code, and returns those threads.
    fn add_threads<'a>(
        &mut self,
        threads: &'a [Thread],
        lockers: &[BlockedLocker],
    ) -> Vec<&'a Thread> {
        let mut user_threads = Vec::new();
        for thread in threads {
            match thread.to_actor() {
                Some(mut actor) => {
                    if let Some(locker) = find_locker(thread, lockers) {
                        actor.set_file_lock(locker);
                    }
                    self.actors.push(actor);
                    user_threads.push(thread);
                }
                None => self.threads_without_user_code += 1,
            }
        }
        user_threads
    }

    /// Adds an actor for each thread that waits for a file lock without running user code, as in a
    /// program in another language. Any other thread of a library counts as hidden work.
    fn add_library_threads(&mut self, threads: &[Thread], lockers: &[BlockedLocker]) {
        for thread in threads.iter().filter(|thread| !thread.runs_user_code()) {
            if let Some(locker) = find_locker(thread, lockers) {
                let mut actor = Actor {
                    is_thread: true,
                    ..Actor::default()
                };
                actor.set_file_lock(locker);
                self.actors.push(actor);
            } else if !only_serves_others(thread) {
                self.has_hidden_work = true;
            }
        }
    }

    /// Adds a note if the executable lacks line tables. The threads must have been added.
    fn note_missing_lines(&mut self, executable: &'static Module) {
        // The thorough check is slow, so it is made only if there is a thread to show lines for.
        let check = if self.actors.is_empty() {
            LineCheck::Any
        } else {
            LineCheck::OfMain
        };
        if executable.lacks_lines(check) {
            self.note(
                "source lines are missing: build the program with `debug = true` and \
                 `strip = false` in its cargo profile",
            );
        }
    }

    /// Adds everything that needs the memory of the node: what its threads hold, its tasks, and the
    /// progress of both.
    fn inspect_memory(
        &mut self,
        node: &LocalNode<'_>,
        heap_copies: Option<&HeapCopies>,
        budget: Duration,
    ) {
        let task_reader = self.task_reader_if_needed(node);
        let task_reader = task_reader.as_ref();

        let thread_reader = ThreadReader {
            pid: node.pid,
            memory: &node.memory,
            sockets: &self.sockets,
            task_reader,
        };
        for (thread, actor) in node.user_threads.iter().zip(&mut self.actors) {
            thread_reader.add_waits_and_holdings(actor, thread);
        }

        let watched_tasks = match task_reader {
            Some(task_reader) if node.has_runtime => {
                self.read_tasks(task_reader, node.user_threads, budget)
            }
            _ => Vec::new(),
        };
        self.count_kinds(&watched_tasks);
        self.watch_progress(node, task_reader, watched_tasks, budget);

        let Some(task_reader) = task_reader else {
            return;
        };
        if let Some(heap_copies) = heap_copies {
            // The copies get a whole budget of their own. Most of the time goes into reading types,
            // and the types of a cancelled handler are first needed here.
            self.read_heap_copies(task_reader, heap_copies, node.user_threads, budget);
        }
        if node.has_runtime {
            self.unrecognised = task_reader.unrecognised();
        }
    }

    /// Returns a reader of typed values, unless the node has no tasks, sockets or contended threads
    /// that would need one.
    fn task_reader_if_needed<'a>(&self, node: &'a LocalNode<'_>) -> Option<TaskReader<'a>> {
        let needs_types = node.has_runtime
            || !self.sockets.open.is_empty()
            || self.actors.iter().any(Actor::is_contended);
        if !needs_types {
            return None;
        }

        let LoadedExecutable { module, image } = node.executable.clone()?;
        Some(TaskReader {
            types: module.task_types(),
            memory: &node.memory,
            image,
        })
    }

    /// Counts the threads and tasks of each kind. This must precede the watching, which adds one
    /// actor for each branch of a task.
    fn count_kinds(&mut self, watched_tasks: &[WatchedTask]) {
        let thread_kinds = self.actors.iter().map(|actor| actor.spawn_id);
        let task_kinds = watched_tasks.iter().map(|watched| watched.task.kind());
        for kind in thread_kinds.chain(task_kinds) {
            *self.count_by_kind.entry(kind).or_default() += 1;
        }
    }

    /// Determines the progress of the threads and tasks, and adds the tasks to the actors.
    fn watch_progress(
        &mut self,
        node: &LocalNode<'_>,
        task_reader: Option<&TaskReader<'_>>,
        watched_tasks: Vec<WatchedTask>,
        budget: Duration,
    ) {
        let process = WatchedProcess {
            pid: node.pid,
            baseline: node.baseline,
            threads: node.threads,
            user_threads: node.user_threads,
            task_reader,
        };
        let time_limit = if node.is_stopped {
            Duration::ZERO
        } else {
            budget / 2
        };
        movement::watch(&process, &mut self.actors, watched_tasks, time_limit);

        if node.is_stopped {
            // In a process that a signal has stopped, a task that was being polled stays on its
            // thread indefinitely. Do not report such a task as blocking the runtime.
            for actor in &mut self.actors {
                actor.progress = Progress::None;
            }
        }
    }

    /// Returns the tasks that wait in user code, that drive a connection in a library, or that are
    /// running.
    fn read_tasks(
        &mut self,
        task_reader: &TaskReader<'_>,
        user_threads: &[&Thread],
        budget: Duration,
    ) -> Vec<WatchedTask> {
        // Give the search only part of the budget, to leave time for reading the tasks that it
        // finds.
        let search_deadline = Deadline::after(budget * 3 / 4);
        let read_deadline = Deadline::after(budget);

        let found = self.find_tasks(task_reader, user_threads, search_deadline);
        let has_search_timed_out = search_deadline.remaining().is_zero();

        let mut read = Vec::new();
        for batch in found.chunks(TASKS_PER_DEADLINE_CHECK) {
            if read_deadline.remaining().is_zero() {
                break;
            }
            for &task in batch {
                read.push(WatchedTask::new(task, task_reader.read(task)));
            }
        }
        if has_search_timed_out || read.len() < found.len() {
            self.note(&format!(
                "the list of tasks is cut short: the time limit for reading tasks is {}",
                timeouts::format_duration(budget)
            ));
        }

        self.tasks_without_user_code = read
            .iter()
            .filter(|watched| !watched.sample.may_run_user_code())
            .count();

        let task_count = read.len();
        read.retain(|watched| watched.sample.is_running || !watched.sample.branches.is_empty());
        // The task of a library is no actor, but it may hold a file lock.
        self.has_hidden_work |= read.len() < task_count;
        read
    }

    /// Returns the futures that threads run in `block_on`, followed by the spawned tasks.
    fn find_tasks(
        &mut self,
        task_reader: &TaskReader<'_>,
        user_threads: &[&Thread],
        deadline: Deadline,
    ) -> Vec<Task> {
        let mut found = Vec::new();
        let mut has_hidden_future = false;
        for (thread, actor) in user_threads.iter().zip(&self.actors) {
            if actor.is_in_block_on() {
                match task_reader.find_block_on_future(thread) {
                    Some(future) => found.push(future),
                    None => has_hidden_future = true,
                }
            }
        }

        found.extend(task_reader.find(deadline, &mut self.notes));

        // Another note, such as one about missing debug information, may already give the reason.
        if has_hidden_future && self.notes.is_empty() {
            self.note(
                "async tasks are missing: to show a future that runs in `block_on`, such as an \
                 async `main`, build the program with `opt-level = 0`",
            );
        }
        found
    }

    /// Reads the tasks from the newer heap copy. A task that differs in the older copy counts as
    /// making progress.
    fn read_heap_copies(
        &mut self,
        task_reader: &TaskReader<'_>,
        heap_copies: &HeapCopies,
        user_threads: &[&Thread],
        budget: Duration,
    ) {
        let HeapCopies::Taken { older, newer } = heap_copies else {
            self.note(
                "async tasks of cancelled requests may be missing: there was no room for a copy of \
                 the server's heap",
            );
            return;
        };
        let older_reader = task_reader.with_memory(older);
        let newer_reader = task_reader.with_memory(newer);

        // The threads were sampled only once, so the earlier state uses the current threads.
        let mut past = Self {
            actors: self.actors[..user_threads.len()].to_vec(),
            ..Self::default()
        };
        for watched in past.read_tasks(&newer_reader, user_threads, budget) {
            let older_sample = older_reader.read(watched.task);
            past.actors
                .extend(watched.into_actors_compared_with(&older_sample));
        }

        let new_notes: Vec<String> = past
            .notes
            .difference(&self.notes)
            .map(|note| format!("in the copy of the heap, {note}"))
            .collect();
        self.notes.extend(new_notes);
        self.earlier_actors = Some(past.actors);
    }
}

/// Returns the thread's wait for a file lock, if its sampled stack is that of the same call.
fn find_locker<'a>(thread: &Thread, lockers: &'a [BlockedLocker]) -> Option<&'a BlockedLocker> {
    lockers.iter().find(|locker| {
        thread.tid == Some(locker.tid) && thread.stack_pointer == locker.stack_pointer
    })
}

/// Returns whether a thread without user code belongs to this library, or to a runtime for which
/// it runs no blocking function.
fn only_serves_others(thread: &Thread) -> bool {
    let is_scheduler = tokio::SCHEDULERS.iter().any(|path| thread.is_in(path));
    let is_idle_in_pool = thread.is_in(tokio::RUNTIME_MODULE) && !thread.is_in(tokio::TASK_MODULE);
    is_scheduler || is_idle_in_pool || thread.is_in_own_module(own_code::ANY_MODULE)
}

/// Returns whether the thread belongs to a tokio runtime, other than that of `peer`'s I/O thread.
fn runs_nodes_runtime(thread: &Thread) -> bool {
    thread.is_in(tokio::RUNTIME_MODULE) && !thread.is_in_own_module("util::io_thread")
}
