//! A thread, as seen in a sample of its process.

use peer_base::diag::libraries::tokio;
use peer_base::diag::own_code;
use peer_base::diag::stack_frame::StackFrame;
use peer_base::diag::user_frames::short_function_name;

use super::actor::{Actor, NOT_SPAWNED, Resource, Wait, WaitKind};

/// The writers of the standard library's `RwLock` sleep on the lock's second 32-bit word, which has
/// this byte offset.
const WRITER_FUTEX_OFFSET: u64 = 4;

/// A thread of a node.
#[derive(Clone, Debug, Default)]
pub(super) struct Thread {
    /// The thread id, if the thread was sampled by tracing.
    pub(super) tid: Option<u32>,
    /// The stack frames, innermost first.
    pub(super) frames: Vec<StackFrame>,
    /// The code address of each of `frames`. An inlined function shares it with its caller.
    pub(super) frame_addresses: Vec<u64>,
    /// The frames of the functions that were not inlined, innermost first. An idle thread has only
    /// these, and no `frames`.
    pub(super) physical_frames: Vec<PhysicalFrame>,
    /// The futex address of the lock or event that the thread waits for.
    pub(super) futex: Option<u64>,
    /// The contents of the thread's stack, as 64-bit words.
    pub(super) stack_words: Vec<u64>,
    /// The address of the first element of `stack_words`.
    pub(super) stack_pointer: u64,
    /// Whether the frame pointer is a guess. The innermost frames may then include a call that has
    /// already returned.
    pub(super) is_guessed: bool,
}

/// A physical stack frame: a call of a function that was not inlined.
#[derive(Clone, Debug)]
pub(super) struct PhysicalFrame {
    pub(super) function: String,
    /// The address of the function.
    pub(super) start: u64,
    /// The address of the current instruction in the function.
    pub(super) address: u64,
    /// The address of the function in its file.
    pub(super) start_in_file: u64,
    /// The current source line, if the function is user code.
    pub(super) user_line: Option<u32>,
    pub(super) stack_pointer: u64,
    pub(super) frame_pointer: u64,
}

impl Thread {
    /// Returns the function among `remote_paths` that the thread is running, if any.
    pub(super) fn outermost_remote_function<'a>(
        &self,
        remote_paths: &'a [String],
    ) -> Option<&'a str> {
        // Search from the outermost frame, because only the outermost remote function was called
        // remotely. It may have called other remote functions as ordinary functions.
        self.frames
            .iter()
            .rev()
            .find_map(|frame| remote_paths.iter().find(|path| frame.is_part_of(path)))
            .map(String::as_str)
    }

    /// Returns whether any function on the thread's stack has a path that contains this text.
    pub(super) fn is_in(&self, path: &str) -> bool {
        self.physical_frames
            .iter()
            .any(|frame| frame.function.contains(path))
    }

    /// Whether the thread's stack contains a function from the given module of this library.
    pub(super) fn is_in_own_module(&self, module: &str) -> bool {
        self.physical_frames
            .iter()
            .any(|frame| own_code::mentions(&frame.function, module))
    }

    /// Whether the thread runs a closure that the origin has sent.
    pub(super) fn runs_closure(&self) -> bool {
        self.is_in_own_module(own_code::CLOSURE_MODULE)
    }

    /// Whether the thread drops an object that the node has kept for the origin.
    pub(super) fn runs_destructor(&self) -> bool {
        self.is_in_own_module(own_code::DESTRUCTOR_RUNNER)
    }

    pub(super) fn runs_user_code(&self) -> bool {
        self.frames.iter().any(StackFrame::is_user_code)
    }

    /// Converts the thread to an actor. Returns `None` if the thread runs no user code.
    pub(super) fn to_actor(&self) -> Option<Actor> {
        let first_user_index = self.frames.iter().position(StackFrame::is_user_code)?;
        let (library_frames, outer_frames) = self.frames.split_at(first_user_index);

        // The library function that the user code has called.
        let callee = library_frames.last();
        // Stop at the task boundary, because the code that started the runtime is not a caller of
        // the task.
        let user_frames = outer_frames
            .iter()
            .take_while(|frame| !frame.function.starts_with(tokio::TASK_MODULE))
            .filter(|frame| frame.is_user_code());
        let wait = callee.and_then(|callee| self.wait_in(&callee.function));

        let runs_closure = self.runs_closure();
        let runtime_role = RuntimeRole::from_frames(outer_frames);
        // An async closure or an object has a thread of its own, so it may block.
        let may_block = runs_closure || self.runs_destructor();
        let is_in_runtime = runtime_role == Some(RuntimeRole::PollsTask) && !may_block;
        let spawn_id = if runtime_role.is_none() && !runs_closure {
            self.outermost_user_function().unwrap_or(NOT_SPAWNED)
        } else {
            NOT_SPAWNED
        };

        Some(Actor {
            is_thread: true,
            frames: callee.into_iter().chain(user_frames).cloned().collect(),
            waits: wait.into_iter().collect(),
            is_in_runtime,
            runs_closure,
            spawn_id,
            ..Actor::default()
        })
    }

    /// Returns the address that the outermost function of user code has in its file.
    fn outermost_user_function(&self) -> Option<u64> {
        let outermost = self
            .physical_frames
            .iter()
            .rfind(|frame| frame.user_line.is_some())?;
        Some(outermost.start_in_file)
    }

    /// Returns whether the stack hides what a running thread was spawned for. That is so if the
    /// thread has not reached user code yet, or if it is polling the future of `block_on`, which
    /// can be read only between two polls.
    pub(super) fn hides_its_work(&self) -> bool {
        match self.to_actor() {
            Some(actor) => self.is_in("::block_on") && !actor.is_in_block_on(),
            None => !self.is_in(tokio::RUNTIME_MODULE),
        }
    }

    /// Returns the part of the stack that belongs to the library code that the user code called, as
    /// 64-bit words.
    pub(super) fn words_of_callee(&self) -> &[u64] {
        let Some(caller) = self
            .physical_frames
            .iter()
            .find(|frame| frame.user_line.is_some())
        else {
            return &[];
        };

        let byte_count = caller.stack_pointer.saturating_sub(self.stack_pointer);
        let word_count = byte_count as usize / size_of::<u64>();
        &self.stack_words[..self.stack_words.len().min(word_count)]
    }

    /// Infers what the thread waits for from `callee`, the function that the user code called.
    fn wait_in(&self, callee: &str) -> Option<Wait> {
        let kind = self.wait_kind_in(callee)?;
        let resource = match kind {
            WaitKind::Lock => self.awaited_lock(),
            _ => None,
        };
        Some(Wait { kind, resource })
    }

    fn wait_kind_in(&self, callee: &str) -> Option<WaitKind> {
        // Without its prefix, tokio's `blocking_send` does not match "lock".
        let name = short_function_name(callee)
            .to_lowercase()
            .replace("blocking_", "");
        let is_on_futex = self.futex.is_some();
        let is_contended = self.is_in("_contended") || self.is_in("dashmap::lock");

        // The order matters: `block_on` contains "lock", and `RwLock::read` contains "read".
        if contains_any(&name, &["block_on", "recv", "iter::next"]) {
            Some(WaitKind::Message)
        } else if name.contains("sleep") {
            Some(WaitKind::Timer)
        } else if contains_any(&name, &["condvar", "barrier", "park"]) {
            Some(WaitKind::Event)
        } else if is_contended || (is_on_futex && name.contains("lock")) {
            Some(WaitKind::Lock)
        } else if is_on_futex && name.contains("send") {
            Some(WaitKind::FullChannel)
        } else if is_on_futex && name.contains("join") {
            Some(WaitKind::Join)
        } else if contains_any(&name, &["accept", "incoming", "read", "lines", "poll"]) {
            Some(WaitKind::Io)
        } else {
            None
        }
    }

    /// Returns the standard library lock that contains the awaited futex.
    fn awaited_lock(&self) -> Option<Resource> {
        let futex = self.futex?;
        let address = if self.is_in("write_contended") {
            futex.checked_sub(WRITER_FUTEX_OFFSET)?
        } else {
            futex
        };
        Some(Resource::Memory(address))
    }
}

/// How a tokio runtime runs the user code of a thread.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RuntimeRole {
    /// A scheduler polls the code as a task, so it must not block.
    PollsTask,
    /// The code runs where it may block.
    MayBlock,
}

impl RuntimeRole {
    /// Returns the role that the innermost of tokio's frames shows, or `None` if no frame shows
    /// one.
    fn from_frames(frames: &[StackFrame]) -> Option<Self> {
        for frame in frames {
            if contains_any(&frame.function, &tokio::BLOCKING_FUNCTIONS) {
                return Some(Self::MayBlock);
            }
            if contains_any(&frame.function, &tokio::SCHEDULERS) {
                return Some(Self::PollsTask);
            }
        }
        None
    }
}

fn contains_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

#[cfg(test)]
mod tests {
    use peer_base::diag::location::Location;

    use super::*;

    /// Returns a thread with these functions, innermost first. Those of the crate `kv` are user
    /// code.
    fn thread(functions: &[&str]) -> Thread {
        Thread {
            frames: functions.iter().copied().map(stack_frame).collect(),
            physical_frames: functions.iter().copied().map(physical_frame).collect(),
            ..Thread::default()
        }
    }

    fn stack_frame(function: &str) -> StackFrame {
        let location = if function.starts_with("kv::") {
            "src/kv.rs:1:5"
        } else {
            "/rustc/0/lib.rs:1:5"
        };
        StackFrame::with_location(function.to_owned(), Location::parse(location).unwrap(), "")
    }

    fn physical_frame(function: &str) -> PhysicalFrame {
        PhysicalFrame {
            function: function.to_owned(),
            start: 0,
            address: 0,
            start_in_file: 0,
            user_line: None,
            stack_pointer: 0,
            frame_pointer: 0,
        }
    }

    #[test]
    fn a_new_thread_and_a_poll_of_main_hide_their_work() {
        let block_on = "tokio::runtime::runtime::Runtime::block_on";
        assert!(thread(&["std::sys::thread::Thread::new::thread_start"]).hides_its_work());
        assert!(thread(&["kv::main::{{closure}}", block_on, "kv::main"]).hides_its_work());
        assert!(!thread(&[block_on, "kv::main"]).hides_its_work());
        assert!(!thread(&["kv::flush"]).hides_its_work());
        assert!(
            !thread(&["tokio::runtime::scheduler::multi_thread::worker::run"]).hides_its_work()
        );
    }

    #[test]
    fn a_remote_function_is_found_by_its_path() {
        let frames = vec![StackFrame::with_location(
            "bank::transfer::{{closure}}".to_owned(),
            Location::parse("src/bank.rs:1:5").unwrap(),
            "",
        )];
        let remote = ["bank::trans".to_owned(), "bank::transfer".to_owned()];
        let thread = Thread {
            frames,
            ..Thread::default()
        };
        assert_eq!(
            thread.outermost_remote_function(&remote),
            Some("bank::transfer")
        );
    }
}
