//! Finds the functions and the source locations of the frames of sampled threads.
//!
//! The symbol table gives the name of each physical frame cheaply. Inlined functions and source
//! locations need the debug information, which is slow to parse. So that is not read for a thread
//! whose symbol names already show that it is idle.

use std::collections::HashMap;

use peer_base::diag::libraries::tokio;
use peer_base::diag::own_code;
use peer_base::diag::stack_frame::StackFrame;

use super::code::names::LineScope;
use super::code::symbols::FunctionSymbol;
use super::sample::Sample;
use super::thread::{PhysicalFrame, Thread};
use super::unwind::{ProcessUnwinder, RawFrame, UnwindCache};
use crate::os::stack_copy::ThreadSample;

/// The modules and functions in which this library's own idle threads wait.
const OWN_IDLE_FUNCTIONS: [&str; 7] = [
    "node::lead",
    "node::serve::serve_here",
    "util::buffers::free_when_idle",
    "os::linux::wakeups::Wakeups",
    "protocol::link::",
    // These paths occur in servers built with earlier releases of this crate.
    "link::",
    "node::halt",
];

/// The crates that appear on the stacks of idle threads.
const IDLE_THREAD_CRATES: [&str; 7] = [
    "std::",
    "core::",
    "alloc::",
    tokio::PATH_PREFIX,
    "mio::",
    "parking_lot",
    "rustix::",
];

/// The optimizer may inline user code into the functions of these modules, so a thread that is
/// inside one of them may be running user code.
const USER_CODE_RUNNERS: [&str; 2] = [tokio::TASK_MODULE, "core::ops::function"];

/// Unwinds and symbolizes the threads of a process.
pub(super) fn threads(sample: &Sample, scope: LineScope) -> Vec<Thread> {
    let mut symbolizer = Symbolizer {
        unwinder: ProcessUnwinder::new(sample),
        unwind_cache: UnwindCache::new(),
        symbols: HashMap::new(),
        scope,
    };

    let mut threads = Vec::new();
    for thread in &sample.threads {
        threads.push(symbolizer.symbolize(thread));
    }
    threads
}

/// Like [`threads`], for a sample that has a single thread.
pub(super) fn only_thread(sample: &Sample, scope: LineScope) -> Option<Thread> {
    threads(sample, scope).pop()
}

/// Symbolizes the threads of one process, which often have the same frames.
struct Symbolizer {
    unwinder: ProcessUnwinder,
    unwind_cache: UnwindCache,
    /// The function at each address of the process that has been looked up.
    symbols: HashMap<u64, Option<FunctionSymbol>>,
    scope: LineScope,
}

impl Symbolizer {
    fn symbolize(&mut self, thread: &ThreadSample) -> Thread {
        let stack = self.unwinder.unwind(thread, &mut self.unwind_cache);
        let mut physical_frames: Vec<PhysicalFrame> = stack
            .frames
            .iter()
            .filter_map(|frame| self.physical_frame(frame))
            .collect();

        if self.scope == LineScope::UserCode && is_idle(&physical_frames) {
            return Thread {
                tid: thread.tid,
                stack_pointer: thread.start,
                physical_frames,
                ..Thread::default()
            };
        }

        let mut frames = Vec::new();
        let mut frame_addresses = Vec::new();
        for raw_frame in &stack.frames {
            let source_frames = self.source_frames(raw_frame.address);
            // The last frame is the function into which the others were inlined.
            if let Some(function) = source_frames.last()
                && function.is_user_code()
                && let Some(physical) = physical_frames
                    .iter_mut()
                    .find(|physical| is_same_frame(physical, raw_frame))
            {
                physical.user_line = function.location.as_ref().map(|location| location.line);
            }
            frames.extend(source_frames);
            frame_addresses.resize(frames.len(), raw_frame.address);
        }

        Thread {
            tid: thread.tid,
            frames,
            frame_addresses,
            stack_pointer: thread.start,
            is_guessed: stack.is_guessed,
            physical_frames,
            futex: thread.registers.futex,
            stack_words: split_into_words(&thread.stack),
        }
    }

    /// Looks a frame up in the symbol table. Returns `None` if it has no symbol.
    fn physical_frame(&mut self, frame: &RawFrame) -> Option<PhysicalFrame> {
        let address = frame.address;
        let loaded = self.unwinder.module_at(address)?;
        let file_address = loaded.file_address(address);
        let symbol = self
            .symbols
            .entry(address)
            .or_insert_with(|| loaded.module.symbols().function_at(file_address))
            .clone()?;

        Some(PhysicalFrame {
            function: symbol.name,
            start: symbol.start.wrapping_add(loaded.base),
            address,
            start_in_file: symbol.start,
            user_line: None,
            stack_pointer: frame.stack_pointer,
            frame_pointer: frame.frame_pointer,
        })
    }

    /// Looks an address of the process up in the debug information.
    fn source_frames(&self, address: u64) -> Vec<StackFrame> {
        let Some(loaded) = self.unwinder.module_at(address) else {
            return Vec::new();
        };
        let file_address = loaded.file_address(address);
        loaded.module.frames_at(file_address, self.scope)
    }
}

fn is_same_frame(physical: &PhysicalFrame, raw: &RawFrame) -> bool {
    physical.address == raw.address
        && physical.stack_pointer == raw.stack_pointer
        && physical.frame_pointer == raw.frame_pointer
}

/// Whether the symbol names alone show that a thread runs no user code. That is so if all its
/// functions belong to libraries, and one of them waits for work. A wait does not count if it has
/// called a function that may run user code.
fn is_idle(physical_frames: &[PhysicalFrame]) -> bool {
    let functions = physical_frames.iter().map(|frame| frame.function.as_str());
    functions.clone().all(is_library_function)
        && functions
            .take_while(|function| !may_run_user_code(function))
            .any(waits_for_work)
}

fn is_library_function(function: &str) -> bool {
    let is_c_function = !function.contains("::");
    // The path of a trait method begins with its type, as in `<&std::fs::File as Read>::read`.
    let path = function.trim_start_matches(['<', '&']);

    is_c_function
        || own_code::starts_with(path, "")
        || IDLE_THREAD_CRATES.iter().any(|name| path.starts_with(name))
}

fn may_run_user_code(function: &str) -> bool {
    USER_CODE_RUNNERS.iter().any(|path| function.contains(path))
        || own_code::mentions(function, "node::call")
        || own_code::mentions(function, own_code::CLOSURE_MODULE)
}

fn waits_for_work(function: &str) -> bool {
    tokio::PARK_FUNCTIONS
        .iter()
        .any(|path| function.contains(path))
        || OWN_IDLE_FUNCTIONS
            .iter()
            .any(|path| own_code::mentions(function, path))
}

fn split_into_words(stack: &[u8]) -> Vec<u64> {
    let (words, _) = stack.as_chunks();
    words.iter().copied().map(u64::from_ne_bytes).collect()
}
