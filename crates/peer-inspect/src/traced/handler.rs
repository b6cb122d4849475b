//! Proves that a thread is inside the handler of a crash signal.
//!
//! A blocked signal is no proof, because healthy threads also block signals. Neither is a signal
//! frame on the stack, which stays in memory after the handler has returned or jumped out. The
//! handler is running only if unwinding the thread's stack reaches that frame, or if the thread is
//! on its alternate stack.

use super::sample::Sample;
use super::unwind;
use crate::os::crash_notice::FrameRegisters;
use crate::os::stack_copy::{ThreadSample, UnwindRegisters, end_of_stack};
use crate::os::{self, ProcDir, SignalFrame, ThreadStatus};

/// The number of stack bytes that a normal search reads, which is enough for most handlers.
const USUAL_STACK: usize = 96 << 10;
/// The maximum number of stack bytes that a deep search reads. Redis's crash handler has a 1 MiB
/// buffer on its stack.
const DEEP_STACK: u64 = 8 << 20;

/// A running handler of a crash signal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Handler {
    pub(crate) tid: u32,
    pub(crate) signal: i32,
    pub(crate) frame: SignalFrame,
}

pub(crate) enum InHandler {
    Yes(Handler),
    No,
    /// The stack contains the frame of a crash signal, but unwinding from these registers does not
    /// get that far.
    Unknown,
}

/// Determines whether a thread is inside a crash handler. The thread must not be running.
/// `delivered` is the latest crash signal that a tracer observed for the thread, with the registers
/// at that moment. A handler that uses a lot of stack is found only if `is_deep` is set.
pub(crate) fn in_handler(
    tid: u32,
    registers: FrameRegisters,
    delivered: Option<(i32, FrameRegisters)>,
    is_deep: bool,
) -> InHandler {
    let start = registers.sp;
    let mut stack = os::read_memory(tid, start, USUAL_STACK);
    if is_deep
        && stack.len() == USUAL_STACK
        && let Some(end) = ProcDir::for_pid(tid)
            .maps()
            .ok()
            .and_then(|maps| end_of_stack(&maps, start))
    {
        stack = os::read_memory(tid, start, (end - start).min(DEEP_STACK) as usize);
    }
    let frames = SignalFrame::all(tid, start, &stack);
    let Some(status) = frames.first().and_then(|_| ThreadStatus::read(tid)) else {
        return InHandler::No;
    };
    let handler = |frame: &SignalFrame| {
        let seen = delivered
            .filter(|(_, at)| *at == frame.registers)
            .map(|(signal, _)| signal);
        Some(Handler {
            tid,
            signal: seen.or_else(|| frame.crash_signal(status.blocked()))?,
            frame: frame.clone(),
        })
    };
    let Some(outermost) = frames.iter().rev().find_map(handler) else {
        return InHandler::No;
    };
    // A frame on the alternate stack is sufficient proof: only handlers run there, and each signal
    // that switches to that stack overwrites the frame at its top.
    let is_on_alternate = |frame: &&SignalFrame| {
        [start, frame.address]
            .iter()
            .all(|address| frame.alternate_stack.contains(address))
    };
    if let Some(handler) = frames.iter().rfind(is_on_alternate).and_then(handler) {
        return InHandler::Yes(handler);
    }
    let thread = ThreadSample {
        tid: None,
        registers: UnwindRegisters::from_frame(registers),
        start,
        stack,
    };
    let Ok(sample) = Sample::copied(tid, vec![thread]) else {
        return InHandler::No;
    };
    let (live, reached) = live_frames(tid, sample, &frames);
    // A handler can itself crash. Report the outermost signal, which is the cause.
    match live.into_iter().rev().find_map(handler) {
        Some(handler) => InHandler::Yes(handler),
        None if reached > outermost.frame.address => InHandler::No,
        None => InHandler::Unknown,
    }
}

/// Returns the signal frames that the thread will return to, innermost first, and the highest stack
/// address that unwinding reached.
fn live_frames(tid: u32, mut sample: Sample, frames: &[SignalFrame]) -> (Vec<&SignalFrame>, u64) {
    let mut live: Vec<&SignalFrame> = Vec::new();
    loop {
        let callers = unwind::callers(&sample);
        let is_live = |frame: &&SignalFrame| {
            live.last()
                .is_none_or(|inner| inner.address < frame.address)
                && callers
                    .iter()
                    .any(|(code, sp)| *sp == frame.address && os::returns_from_handler(tid, *code))
        };
        let Some(frame) = frames.iter().find(is_live) else {
            return (live, callers.last().map_or(0, |(_, sp)| *sp));
        };
        live.push(frame);
        sample.threads[0].registers = UnwindRegisters::from_frame(frame.registers);
    }
}
