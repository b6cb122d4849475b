//! Finds the tokio tasks in the memory of a process, and reads where they wait.
//!
//! A task is one allocation, and the debug information describes all that it contains:
//!
//! ```text
//! task                          vtable        debug information
//! +-------------------------+
//! | header   state          |
//! |          vtable --------+-> poll -------> `poll::<handle::{async_fn_env#0}, _>`, whose
//! |          owner          |                 variables lead to the type of the future
//! +-------------------------+
//! | future   discriminant 4 |                 variant 4 is the `await` at src/kv.rs:31
//! |          guard          |                 a `MutexGuard`: the task holds that lock
//! |          __awaitee      |                 a `oneshot::Receiver`: the task waits for a reply
//! +-------------------------+
//! ```
//!
//! 1. `headers` scans the heap for anything that looks like a header. A candidate is a task if its
//!    vtable contains one of tokio's `poll` functions.
//! 2. The debug information of that function gives the type of the future. The future of an async
//!    function is an enum with one variant for each `await`.
//! 3. `plan` compiles that type into the few offsets that matter. It asks `library` what the types
//!    of tokio and other libraries mean, and `source_code` which variables were moved or dropped.
//! 4. `walk` applies the plan to the memory of one task, and returns its waits and holdings.
//!
//! Tokio's own task dump is not an option, because it needs an unstable build flag and code in the
//! server. The process keeps running while its heap is scanned. That is sufficient, because a stuck
//! task does not change, and a task that changes within `timeouts::PROGRESS_WINDOW` is not stuck.
//!
//! A scan takes at most 6 s (2 s after an interrupt), and reads at most 50,000 tasks of a node. The
//! tasks in a copy of the heap may take as long again. An optimized build may hide the future of
//! `main`.

mod awaits;
mod entries;
mod headers;
mod library;
mod plan;
mod queue;
mod recognition;
mod source_code;
mod types;
mod variables;
mod walk;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{ControlFlow, Range};

use peer_base::diag::libraries::{EvidenceLoss, UnrecognisedItem, tokio};
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;

use super::actor::{Actor, Holding, NOT_SPAWNED, Resource};
use super::code::symbols::Symbols;
use super::code::units::Units;
use super::memory::Memory;
use super::thread::{PhysicalFrame, Thread};

use entries::DebugInfo;
use headers::{LayoutError, TaskLayout};
pub(super) use library::{BOUNDED_CHANNELS, PARKING_LOCKS};
use plan::{Plan, Plans, Role};
use source_code::VariableUse;
use types::{POINTER_SIZE, Types};
use variables::{LocatedVariable, Variable};
use walk::{InternedStacks, Walk};

/// The maximum number of tasks that are read from one node.
const MAX_TASKS: usize = 50_000;

/// How many `poll` functions are tried to learn the layout of a task's header.
const MAX_HEADER_ATTEMPTS: usize = 4;

const NO_TYPES_NOTE: &str = "async tasks are missing: build the program with `debug = true`, \
                             `strip = false` and `split-debuginfo = \"off\"` in its cargo profile";

/// Cached type information about the tasks of one executable.
pub(super) struct TaskTypes {
    plans: Plans,
    stacks: InternedStacks,
    /// Maps a code address in the executable file to the local variables in scope there. It covers
    /// the addresses at which threads were found waiting.
    variables: HashMap<u64, Vec<Variable>>,
    /// The task layouts, keyed by the address of the task's `poll` function. A layout is `None`
    /// until a task of that type is found.
    layouts: BTreeMap<u64, Option<Result<TaskLayout, LayoutError>>>,
}

impl TaskTypes {
    /// `build_directory` is the directory in which the executable was compiled.
    pub(super) fn new(
        symbols: &Symbols,
        units: &'static Units,
        build_directory: &'static str,
    ) -> Self {
        let tokio_functions = Vec::from_iter(symbols.mangled_paths(Some(tokio::CRATE)));

        let mut types = Types::new(DebugInfo::new(units));
        let missing_functions = recognition::missing_functions(&tokio_functions);
        types.unrecognised.extend(missing_functions);

        let layouts = tokio_functions
            .iter()
            .filter(|(_, path)| path.starts_with(tokio::POLL_SYMBOL.as_bytes()))
            .map(|(address, _)| (*address, None))
            .collect();

        Self {
            plans: Plans::new(types, build_directory),
            stacks: InternedStacks::new(),
            variables: HashMap::new(),
            layouts,
        }
    }

    /// Returns the layout of the tasks with this `poll` function. Returns `None` if the address is
    /// not that of a `poll` function.
    fn layout(&mut self, poll_address: u64) -> Option<Result<TaskLayout, LayoutError>> {
        let cached = self.layouts.get_mut(&poll_address)?;
        let layout =
            cached.get_or_insert_with(|| TaskLayout::read(&mut self.plans.types, poll_address));
        Some(*layout)
    }

    /// Returns the layout of any one task type, which is enough to find all tasks because they have
    /// the same header. Returns `None` if the executable has no tasks.
    fn any_layout(&mut self) -> Option<Result<TaskLayout, LayoutError>> {
        // The `poll` functions with the lowest addresses most likely belong to user code, which
        // comes first in an executable.
        let addresses = self.layouts.keys().copied();
        let poll_addresses: Vec<u64> = addresses.take(MAX_HEADER_ATTEMPTS).collect();
        for &address in &poll_addresses {
            if let Some(Ok(layout)) = self.layout(address) {
                return Some(Ok(layout));
            }
        }

        // No layout is readable, so return the error of the first one.
        self.layout(*poll_addresses.first()?)
    }

    /// Records why some tasks cannot be read.
    fn report(&mut self, error: LayoutError, notes: &mut BTreeSet<String>) {
        match error {
            LayoutError::NoTypes => {
                notes.insert(NO_TYPES_NOTE.to_owned());
            }
            LayoutError::Unrecognised => {
                self.plans.types.unrecognised.insert(UnrecognisedItem {
                    loss: EvidenceLoss::Tasks,
                    path: tokio::CELL,
                });
            }
        }
    }
}

/// Where the future is in a task, and how to read it.
#[derive(Clone, Copy)]
struct TaskFuture {
    offset: u64,
    plan: &'static Plan,
}

/// A task, or a future outside a task, such as the one that a thread runs with `block_on`.
#[derive(Clone, Copy)]
pub(super) struct Task {
    pub(super) address: u64,
    /// The offset of the task's state word. `None` for a future outside a task.
    state_offset: Option<u64>,
    future: TaskFuture,
}

impl Task {
    fn from_bare_future(address: u64, plan: &'static Plan) -> Self {
        Self {
            address,
            state_offset: None,
            future: TaskFuture { offset: 0, plan },
        }
    }

    /// Returns an id for the task's type. The id is the address of the type's `Plan`, which all
    /// tasks of that type share.
    pub(super) fn kind(self) -> u64 {
        std::ptr::from_ref(self.future.plan).addr() as u64
    }
}

/// A task at one moment.
#[derive(Default)]
pub(super) struct TaskSample {
    pub(super) is_running: bool,
    pub(super) is_scheduled: bool,
    /// One actor for each place where the task waits, such as each arm of a `select!`. For a
    /// running task, they show where it last waited.
    pub(super) branches: Vec<Actor>,
}

impl TaskSample {
    pub(super) fn is_runnable(&self) -> bool {
        self.is_running || self.is_scheduled
    }

    /// Returns whether the task waits in user code, or is running, so that its place is unknown.
    pub(super) fn may_run_user_code(&self) -> bool {
        self.is_running || self.branches.iter().any(|branch| !branch.frames.is_empty())
    }
}

/// Reads the tasks of one process.
pub(super) struct TaskReader<'a> {
    pub(super) types: &'a Mutex<TaskTypes>,
    pub(super) memory: &'a Memory,
    /// The executable's address range in the process, starting at its load base.
    pub(super) image: Range<u64>,
}

impl<'a> TaskReader<'a> {
    /// Returns a reader for a copy of the same process's memory.
    pub(super) fn with_memory(&self, memory: &'a Memory) -> Self {
        Self {
            types: self.types,
            memory,
            image: self.image.clone(),
        }
    }

    /// Searches the memory for tasks until `deadline`. If tasks are missed for any reason other
    /// than the deadline, adds an explanation to `notes` or to
    /// [`unrecognised`](Self::unrecognised).
    pub(super) fn find(&self, deadline: Deadline, notes: &mut BTreeSet<String>) -> Vec<Task> {
        let Some(layout) = self.header_layout(notes) else {
            return Vec::new();
        };

        let mut tasks = Vec::new();
        let mut future_by_vtable = HashMap::new();
        // Ignore whether the scan stopped early: the caller checks the deadline itself.
        let _ = self.memory.scan(&mut |chunk_address, bytes| {
            for header in layout.find_headers(bytes, &self.image) {
                let future = *future_by_vtable
                    .entry(header.vtable)
                    .or_insert_with(|| self.future_of_vtable(header.vtable, &layout, notes));
                if let Some(future) = future {
                    tasks.push(Task {
                        address: chunk_address + header.offset,
                        state_offset: Some(layout.state_offset),
                        future,
                    });
                }
            }

            if tasks.len() > MAX_TASKS || deadline.remaining().is_zero() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });

        if tasks.len() > MAX_TASKS {
            tasks.truncate(MAX_TASKS);
            notes.insert(format!(
                "the list of tasks is cut short after {MAX_TASKS} tasks"
            ));
        }
        tasks
    }

    /// Returns a layout that describes the header of all tasks.
    fn header_layout(&self, notes: &mut BTreeSet<String>) -> Option<TaskLayout> {
        let mut types = self.types.lock();
        match types.any_layout()? {
            Ok(layout) => Some(layout),
            Err(error) => {
                types.report(error, notes);
                None
            }
        }
    }

    /// Returns the future of the tasks with this vtable. Returns `None` if it is not the vtable of
    /// a task, or if its type cannot be read.
    fn future_of_vtable(
        &self,
        vtable: u64,
        header_layout: &TaskLayout,
        notes: &mut BTreeSet<String>,
    ) -> Option<TaskFuture> {
        let poll_function = self.read_word(vtable + header_layout.poll_offset)?;
        let poll_address = self.to_file_address(poll_function)?;

        let mut types = self.types.lock();
        match types.layout(poll_address)? {
            Ok(layout) => Some(TaskFuture {
                offset: layout.stage_offset,
                plan: types.plans.get(layout.stage_type, Role::Awaited),
            }),
            Err(error) => {
                types.report(error, notes);
                None
            }
        }
    }

    /// Returns the private names of libraries that were needed for the tasks read so far, and that
    /// the executable lacks.
    pub(super) fn unrecognised(&self) -> Vec<UnrecognisedItem> {
        let types = self.types.lock();
        types.plans.types.unrecognised.iter().copied().collect()
    }

    /// Returns the future that a thread is running in `block_on`.
    pub(super) fn find_block_on_future(&self, thread: &Thread) -> Option<Task> {
        let pinned = thread
            .physical_frames
            .iter()
            .filter(|frame| frame.function.contains("::block_on"))
            .find_map(|frame| self.find_variable(frame, "Pin<&mut "))?;

        let plan = self.types.lock().plans.get(pinned.type_id, Role::Awaited);
        Some(Task::from_bare_future(pinned.address, plan))
    }

    /// Returns the future behind the pointer to a trait object that is stored at `address`.
    pub(super) fn find_boxed_future(&self, address: u64) -> Option<Task> {
        // Such a pointer has two words: the address of the value, and that of its vtable.
        let future = self.read_word(address);
        let vtable = self.read_word(address + POINTER_SIZE)?;

        let vtable_in_file = self.to_file_address(vtable)?;
        let plan = self.types.lock().plans.for_trait_object(vtable_in_file)?;
        Some(Task::from_bare_future(future?, plan))
    }

    /// Returns the value of a local pointer variable in a stack frame. The variable's type
    /// name must start with `type_prefix`.
    pub(super) fn read_local_pointer(
        &self,
        frame: &PhysicalFrame,
        type_prefix: &str,
    ) -> Option<u64> {
        let variable = self.find_variable(frame, type_prefix)?;
        self.read_word(variable.address)
    }

    fn find_variable(&self, frame: &PhysicalFrame, type_prefix: &str) -> Option<LocatedVariable> {
        let debug_info = &mut self.types.lock().plans.types.debug_info;
        variables::find_by_type(debug_info, frame, self.image.start, type_prefix)
    }

    /// Returns the resources held by the local variables of the user functions on a thread's stack.
    pub(super) fn read_holdings(&self, thread: &Thread) -> Vec<Holding> {
        let types = &mut *self.types.lock();
        let mut holdings = Vec::new();
        for frame in &thread.physical_frames {
            if frame.user_line.is_some() && self.image.contains(&frame.address) {
                self.add_holdings_of_frame(types, frame, &mut holdings);
            }
        }
        holdings
    }

    fn add_holdings_of_frame(
        &self,
        types: &mut TaskTypes,
        frame: &PhysicalFrame,
        holdings: &mut Vec<Holding>,
    ) {
        let load_base = self.image.start;
        let plans = &mut types.plans;
        let variables = types
            .variables
            .entry(frame.address - load_base)
            .or_insert_with(|| {
                Variable::all_in_scope(&mut plans.types.debug_info, frame, load_base)
                    .unwrap_or_default()
            });

        for variable in variables {
            let mut memory = self.memory.reader();
            let Some(address) = variable.address(frame, &mut memory) else {
                continue;
            };
            let plan = plans.get(variable.type_id, Role::Owned);
            let survives_calls = library::survives_calls(plans.types.get(variable.type_id));

            let walk = Walk::new(plans, &mut types.stacks, memory, load_base);
            for holding in walk.read_holdings(plan, address) {
                // Keep a socket even if a call may have consumed it. A stale socket is harmless,
                // because its closed descriptor matches no connection.
                let is_socket = matches!(holding, Holding::Certain(Resource::Socket(_)));
                let is_still_held = match variable.usage {
                    VariableUse::Kept => true,
                    VariableUse::Called => survives_calls || is_socket,
                    VariableUse::Moved => false,
                };

                if is_still_held {
                    holdings.push(holding);
                } else if let Some(doubtful) = holding.into_doubtful() {
                    holdings.push(doubtful);
                }
            }
        }
    }

    /// Reads a task as it is now. The sample is empty if the task has finished, or cannot be read.
    pub(super) fn read(&self, task: Task) -> TaskSample {
        let mut memory = self.memory.reader();
        let state = match task.state_offset {
            Some(offset) => memory.read_word(task.address + offset),
            // A future outside a task has none of the flags.
            None => Some(0),
        };
        let Some(state) = state.filter(|state| state & tokio::STATE_COMPLETE == 0) else {
            return TaskSample::default();
        };

        let TaskTypes { plans, stacks, .. } = &mut *self.types.lock();
        let TaskFuture { offset, plan } = task.future;
        let walk = Walk::new(plans, stacks, memory, self.image.start);
        let mut branches = walk.read_branches(plan, task.address + offset);

        for branch in &mut branches {
            if branch.frames.is_empty() {
                // This branch is a library future, which runs no user code.
                continue;
            }
            // Record that the task holds its own address, because an actor that awaits the task's
            // `JoinHandle` waits for that address.
            let own_address = Resource::Memory(task.address);
            branch.holds.push(Holding::Certain(own_address));

            branch.runs_closure = plans.runs_closure(plan);
            let is_remote_call = branch.runs_closure || plans.runs_remote_function(plan);
            branch.spawn_id = if is_remote_call {
                NOT_SPAWNED
            } else {
                task.kind()
            };
        }

        TaskSample {
            is_running: state & tokio::STATE_RUNNING != 0,
            is_scheduled: state & tokio::STATE_NOTIFIED != 0 || branches.iter().any(has_yielded),
            branches,
        }
    }

    fn read_word(&self, address: u64) -> Option<u64> {
        self.memory.reader().read_word(address)
    }

    /// Converts an address in the process to the address in the executable file.
    fn to_file_address(&self, address: u64) -> Option<u64> {
        address.checked_sub(self.image.start)
    }
}

/// Returns whether a branch awaits `yield_now`. Tokio puts such a task on a separate list of its
/// worker thread, and the task's state word does not mark it as scheduled.
fn has_yielded(branch: &Actor) -> bool {
    let callee = branch.frames.first();
    callee.is_some_and(|callee| callee.function.starts_with(tokio::YIELD))
}
