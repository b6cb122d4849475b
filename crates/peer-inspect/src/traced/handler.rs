//! Proves that a thread is inside the handler of a crash signal.
//!
//! A blocked signal is no proof, because healthy threads also block signals. Neither is a signal
//! frame on the stack, which stays in memory after the handler has returned or jumped out. The
//! handler is running only if unwinding the thread's stack reaches that frame, or if the thread is
//! on its alternate stack.
//!
//! ```text
//! a running handler                  a handler that has returned
//! write                              read
//! log_crash                          serve, with the old signal frame in an unused buffer
//! signal frame of SIGSEGV            main
//! parse, which has faulted
//! main
//! ```

use super::sample::Sample;
use super::unwind::{self, ReturnSite};
use crate::os::crash_notice::FrameRegisters;
use crate::os::stack_copy::{ThreadSample, UnwindRegisters, end_of_stack};
use crate::os::{self, ProcDir, SignalFrame, ThreadStatus};

/// The number of stack bytes that a normal search reads, which is enough for most handlers.
const USUAL_STACK_SIZE: usize = 96 << 10;
/// The maximum number of stack bytes that a deep search reads. Redis's crash handler has a 1 MiB
/// buffer on its stack.
const DEEP_STACK_SIZE: u64 = 8 << 20;

/// A running handler of a crash signal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Handler {
    pub(crate) tid: u32,
    pub(crate) signal: i32,
    pub(crate) frame: SignalFrame,
}

pub(crate) enum HandlerSearchResult {
    Found(Handler),
    NotFound,
    /// The search was inconclusive. For one thread, this means that its stack contains the frame of
    /// a crash signal, but that unwinding does not get that far.
    Unknown,
}

/// A crash signal that a tracer has seen on its way to a handler.
#[derive(Clone, Copy)]
pub(crate) struct DeliveredSignal {
    pub(crate) signal: i32,
    /// The registers of the code that the signal has interrupted.
    pub(crate) registers: FrameRegisters,
}

/// How much of a stack is searched for signal frames.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StackDepth {
    Usual,
    /// Also finds a handler that uses a lot of stack.
    Deep,
}

/// Determines whether a thread is inside a crash handler. The thread must not be running.
/// `delivered` is the latest crash signal that a tracer observed for the thread.
pub(crate) fn find_running_handler(
    tid: u32,
    registers: FrameRegisters,
    delivered: Option<DeliveredSignal>,
    depth: StackDepth,
) -> HandlerSearchResult {
    let stack_pointer = registers.sp;
    let stack = read_stack(tid, stack_pointer, depth);
    let frames = SignalFrame::find_all(tid, stack_pointer, &stack);
    if frames.is_empty() {
        return HandlerSearchResult::NotFound;
    }
    let Some(status) = ThreadStatus::read(tid) else {
        return HandlerSearchResult::NotFound;
    };

    let crash_handler_of = |frame: &SignalFrame| {
        Some(Handler {
            tid,
            signal: crash_signal_of(frame, delivered, &status)?,
            frame: frame.clone(),
        })
    };
    let Some(outermost) = frames.iter().rev().find_map(crash_handler_of) else {
        return HandlerSearchResult::NotFound;
    };

    // A frame on the alternate stack is sufficient proof: only handlers run there, and each signal
    // that switches to that stack overwrites the frame at its top.
    let frame_on_alternate_stack = frames.iter().rfind(|frame| {
        let alternate_stack = &frame.alternate_stack;
        alternate_stack.contains(&stack_pointer) && alternate_stack.contains(&frame.address)
    });
    if let Some(handler) = frame_on_alternate_stack.and_then(crash_handler_of) {
        return HandlerSearchResult::Found(handler);
    }

    let thread = ThreadSample {
        tid: None,
        registers: UnwindRegisters::from_frame(registers),
        start: stack_pointer,
        stack,
    };
    let Ok(sample) = Sample::with_threads(tid, vec![thread]) else {
        return HandlerSearchResult::NotFound;
    };
    let live = find_live_frames(tid, sample, &frames);

    // A handler can itself crash. Report the outermost signal, which is the cause.
    let has_unwound_past_all_frames = live.highest_address > outermost.frame.address;
    match live.frames.into_iter().rev().find_map(crash_handler_of) {
        Some(handler) => HandlerSearchResult::Found(handler),
        None if has_unwound_past_all_frames => HandlerSearchResult::NotFound,
        None => HandlerSearchResult::Unknown,
    }
}

fn read_stack(tid: u32, stack_pointer: u64, depth: StackDepth) -> Vec<u8> {
    let stack = os::copy_memory(tid, stack_pointer, USUAL_STACK_SIZE);

    let may_continue = stack.len() == USUAL_STACK_SIZE;
    if depth == StackDepth::Deep
        && may_continue
        && let Ok(maps) = ProcDir::for_pid(tid).maps()
        && let Some(end) = end_of_stack(&maps, stack_pointer)
    {
        let size = (end - stack_pointer).min(DEEP_STACK_SIZE);
        return os::copy_memory(tid, stack_pointer, size as usize);
    }
    stack
}

/// Returns the crash signal for which the kernel has pushed `frame`. What a tracer has seen takes
/// precedence over what the frame suggests.
fn crash_signal_of(
    frame: &SignalFrame,
    delivered: Option<DeliveredSignal>,
    status: &ThreadStatus,
) -> Option<i32> {
    match delivered {
        Some(delivered) if delivered.registers == frame.registers => Some(delivered.signal),
        _ => frame.crash_signal(status.blocked_signals()),
    }
}

/// The signal frames that a thread will return to.
struct LiveFrames<'a> {
    /// The frames, innermost first.
    frames: Vec<&'a SignalFrame>,
    /// The highest stack address that unwinding has reached.
    highest_address: u64,
}

/// Unwinds the only thread of `sample`, and selects the `candidates` that it reaches.
fn find_live_frames(tid: u32, mut sample: Sample, candidates: &[SignalFrame]) -> LiveFrames<'_> {
    let mut live: Vec<&SignalFrame> = Vec::new();
    loop {
        let return_sites = unwind::return_sites(&sample);
        let next = candidates.iter().find(|frame| {
            let is_further_out = live
                .last()
                .is_none_or(|inner| inner.address < frame.address);
            is_further_out && returns_to_frame(tid, &return_sites, frame)
        });
        let Some(frame) = next else {
            return LiveFrames {
                frames: live,
                highest_address: return_sites.last().map_or(0, |site| site.stack_pointer),
            };
        };

        // Continue with the code that this signal has interrupted.
        live.push(frame);
        sample.threads[0].registers = UnwindRegisters::from_frame(frame.registers);
    }
}

/// Whether one of the returns ends a signal handler, and makes the kernel restore `frame`.
fn returns_to_frame(tid: u32, return_sites: &[ReturnSite], frame: &SignalFrame) -> bool {
    return_sites.iter().any(|site| {
        site.stack_pointer == frame.address && os::returns_from_handler(tid, site.address)
    })
}
