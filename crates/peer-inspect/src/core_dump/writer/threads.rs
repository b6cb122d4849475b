//! Collects the threads for a core file, and finds the one that has crashed.

use peer_base::util::sort;
use peer_base::util::timeouts::{Deadline, STOP_POLL_INTERVAL, THREAD_STOP_TIMEOUT};

use super::memory::ProcessMemory;
use crate::os::crash_notice::FrameRegisters;
use crate::os::{self, ProcDir, SignalFrame, ThreadState, ThreadStatus};

/// How far above a thread's stack pointer the frame of its crash signal is searched.
const SEARCHED_STACK_BYTES: usize = 96 << 10;

/// The thread in which a crash has happened.
#[derive(Clone, Debug)]
pub(crate) struct CrashedThread {
    pub(crate) tid: u32,
    pub(crate) signal: i32,
    /// The frame of the signal, if the thread is inside its handler.
    pub(crate) signal_frame: Option<SignalFrame>,
}

impl CrashedThread {
    /// Finds the thread that handles a crash signal which has interrupted code with these registers.
    pub(crate) fn find(threads: &[ThreadState], interrupted: FrameRegisters) -> Option<Self> {
        threads
            .iter()
            .find_map(|thread| Self::examine(thread, interrupted))
    }

    fn examine(thread: &ThreadState, interrupted: FrameRegisters) -> Option<Self> {
        let tid = thread.tid;
        let stack_pointer = thread.general.frame().sp;
        let mut stack = vec![0; SEARCHED_STACK_BYTES];
        let memory = ProcessMemory::open(tid).ok()?;
        let length = memory.read(stack_pointer, &mut stack).ok()?;

        let frame = SignalFrame::find_all(tid, stack_pointer, &stack[..length])
            .into_iter()
            .find(|frame| frame.registers == interrupted)?;
        let signal = frame.crash_signal(ThreadStatus::read(tid)?.blocked_signals())?;
        Some(Self {
            tid,
            signal,
            signal_frame: Some(frame),
        })
    }

    /// Moves this thread to the front, where debuggers expect it, and gives it the registers of its
    /// crash.
    pub(super) fn put_first(&self, mut threads: Vec<ThreadState>) -> Vec<ThreadState> {
        sort::by_key(&mut threads, |thread| (thread.tid != self.tid, thread.tid));

        if let Some(frame) = &self.signal_frame
            && let Some(first) = threads.first_mut()
            && first.tid == self.tid
        {
            first.return_to(frame);
        }
        threads
    }
}

/// Adds the threads that could not be stopped, because they wait for a disk or because `ptrace` is
/// refused. The kernel shows two registers of such a thread, once it blocks.
pub(super) fn add_blocked(pid: u32, mut threads: Vec<ThreadState>) -> Vec<ThreadState> {
    let mut missing: Vec<u32> = ProcDir::for_pid(pid).threads().collect();
    let deadline = Deadline::after(THREAD_STOP_TIMEOUT);
    loop {
        missing.retain(|tid| os::is_alive(*tid) && threads.iter().all(|known| known.tid != *tid));
        if missing.is_empty() || deadline.remaining().is_zero() {
            return threads;
        }

        threads.extend(
            missing
                .iter()
                .filter_map(|tid| ThreadState::of_blocked(*tid)),
        );
        // Poll, because there is no notification when a thread of another process blocks.
        std::thread::park_timeout(STOP_POLL_INTERVAL);
    }
}
