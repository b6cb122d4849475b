//! Finds where a single thread or future is in the user's code.

use std::fmt;
use std::pin::Pin;

use peer_base::diag::stack_frame::StackFrame;
use peer_base::diag::trace::UserTrace;
use peer_base::diag::user_frames;
use peer_base::util::timeouts::{Deadline, THREAD_STOP_TIMEOUT};

use super::code::names::LineScope;
use super::memory::Memory;
use super::module::{self, LoadedExecutable};
use super::sample::{self, Sample};
use super::symbolize;
use super::tasks::TaskReader;
use super::thread::Thread;
use crate::os;
use crate::os::stack_copy::ThreadSample;

/// Returns the current source location of user code in a process's main thread, or in the future
/// that the main thread is blocked on.
pub fn locate_main_thread(pid: u32) -> Option<String> {
    let sample = sample::sample_all(&[Some(pid)]).pop().flatten()?;
    let main_thread = symbolize::threads(&sample, LineScope::UserCode)
        .into_iter()
        .find(|thread| thread.tid == Some(pid))?;

    if main_thread.to_actor()?.is_in_block_on()
        && let Some(trace) = trace_awaited_future(pid, &sample, &main_thread)
    {
        return Some(trace.format_location());
    }
    user_frames::format_location(&main_thread.frames)
}

/// Returns the source location of the future for which `thread` waits in `block_on`.
fn trace_awaited_future(pid: u32, sample: &Sample, thread: &Thread) -> Option<UserTrace> {
    let LoadedExecutable { module, image } = module::executable(sample)?;
    let memory = Memory::open(pid).ok()?;
    let task_reader = TaskReader {
        types: module.task_types(),
        memory: &memory,
        image,
    };

    let future = task_reader.read(task_reader.find_block_on_future(thread)?);
    future
        .branches
        .iter()
        .find_map(|branch| user_frames::extract_trace(&branch.frames))
}

/// A copy of the stack of the thread that created this value.
pub struct OwnStack(Option<ThreadSample>);

impl fmt::Debug for OwnStack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnStack")
            .field("is_copied", &self.0.is_some())
            .finish_non_exhaustive()
    }
}

impl OwnStack {
    /// Copies the stack of the calling thread.
    pub fn take() -> Self {
        Self(os::copy_own_stack())
    }

    /// Returns the frames of user code in this stack.
    pub fn trace(self) -> Option<UserTrace> {
        trace_own_stack(self.0?)
    }
}

/// A thread of this process.
#[derive(Clone, Copy, Debug)]
pub struct OwnThread(u32);

impl OwnThread {
    /// Returns the calling thread.
    pub fn current() -> Self {
        Self(os::thread_id())
    }

    /// Returns the current frames of user code in this thread.
    pub fn trace(self) -> Option<UserTrace> {
        let stack = os::copy_stack(self.0, Deadline::after(THREAD_STOP_TIMEOUT))?;
        trace_own_stack(stack)
    }

    /// Returns where this thread is blocked, or the `await` for which it waits in `block_on`.
    /// Returns `None` if it is running. Unlike [`trace`](Self::trace), this sends no signal, which
    /// would make a read with a time-out fail.
    pub fn trace_wait(self) -> Option<UserTrace> {
        let pid = std::process::id();
        let memory = os::ProcDir::Own.open_memory().ok()?;
        let stack = sample::copy_blocked_stack(&memory, self.0, sample::MAX_BYTES_PER_STACK)?;
        let sample = Sample::with_threads(pid, vec![stack]).ok()?;
        let thread = symbolize::only_thread(&sample, LineScope::UserCode)?;

        // If a future blocks the thread, its state still shows the previous `await`.
        let is_polling_user_code = thread
            .frames
            .iter()
            .take_while(|frame| !frame.function.contains("block_on"))
            .any(StackFrame::is_user_code);
        if !is_polling_user_code && let Some(trace) = trace_awaited_future(pid, &sample, &thread) {
            return Some(trace);
        }

        let mut trace = user_frames::extract_trace(&thread.frames)?;
        if thread.is_guessed {
            // The innermost frames may belong to a call that has already returned.
            trace.callee = None;
        }
        Some(trace)
    }
}

/// Returns the frames of user code in the copied stack of a thread of this process.
fn trace_own_stack(stack: ThreadSample) -> Option<UserTrace> {
    let sample = Sample::with_threads(std::process::id(), vec![stack]).ok()?;
    let thread = symbolize::only_thread(&sample, LineScope::UserCode)?;
    user_frames::extract_trace(&thread.frames)
}

/// A suspended future of this process.
#[derive(Clone, Copy, Debug)]
pub struct OwnFuture(u64);

impl OwnFuture {
    /// Remembers the address of the pointer to a future.
    pub fn at<T>(pointer: &Pin<Box<dyn Future<Output = T>>>) -> Self {
        Self(std::ptr::from_ref(pointer).addr() as u64)
    }

    /// Reads the future's state, and returns the `await` at which it is suspended. The result is
    /// arbitrary if the pointer has moved since [`at`](Self::at).
    pub fn trace(self) -> Option<UserTrace> {
        let pid = std::process::id();
        let sample = Sample::without_threads(pid).ok()?;
        let LoadedExecutable { module, image } = module::executable(&sample)?;
        let task_reader = TaskReader {
            types: module.task_types(),
            memory: &Memory::open(pid).ok()?,
            image,
        };

        let future = task_reader.read(task_reader.find_boxed_future(self.0)?);
        future
            .branches
            .iter()
            .find_map(|branch| user_frames::extract_trace(&branch.frames))
    }
}
