//! The state and the messages that a tracing thread shares with the threads that control it.

use std::sync::mpsc;
use std::time::Duration;

use peer_base::util::timeouts::PENDING_INPUT_TIMEOUT;

use crate::os::stack_copy::UnwindRegisters;

/// What a tracer knows about its process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Facts {
    /// Whether a signal has stopped the process. Only the tracer can tell, because `/proc` shows
    /// the same state for every kind of stop of a traced process.
    pub(crate) is_stopped: bool,
    /// Whether any thread has run untraced for a while. If so, the tracer may have missed a signal.
    pub(crate) has_gaps: bool,
    /// The most serious effect that tracing has had.
    pub(crate) difference: Option<Difference>,
}

/// A side effect of tracing on a process. The variants are ordered from the least to the most
/// serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Difference {
    /// The process received this signal, which it ignores. Without a tracer, the kernel would have
    /// discarded the signal.
    IgnoredSignal(i32),
    /// A thread handled so many faults that the tracer detached from it for a while.
    ManyFaults,
    /// A system call was interrupted, and the tracer could not hide that.
    InterruptedCall,
    /// Another thread of this process called `waitpid` for any child, and consumed a stop that was
    /// meant for the tracer.
    ForeignWait,
}

pub(super) struct HaltRequest {
    pub(super) tids: Vec<u32>,
    pub(super) limit: Duration,
    answer: mpsc::Sender<Halt>,
}

/// A guard that keeps threads stopped. They resume when the guard is dropped, or when this process
/// is killed.
pub(crate) struct Halt {
    pub(crate) threads: Vec<(u32, UnwindRegisters)>,
    /// The threads that were asked to stop, and have not stopped in time.
    pub(crate) late: Vec<u32>,
    /// Whether a signal such as SIGSTOP had already stopped the threads.
    pub(crate) was_stopped: bool,
    release: mpsc::Sender<mpsc::Sender<()>>,
}

impl HaltRequest {
    pub(super) fn new(tids: &[u32], limit: Duration) -> (Self, mpsc::Receiver<Halt>) {
        let (answer, receiver) = mpsc::channel();
        (
            Self {
                tids: tids.to_vec(),
                limit,
                answer,
            },
            receiver,
        )
    }

    /// Sends the [`Halt`] to the requester, waits until the requester drops it, and then calls
    /// `resume`.
    pub(super) fn answer(
        self,
        threads: Vec<(u32, UnwindRegisters)>,
        late: Vec<u32>,
        was_stopped: bool,
        resume: impl FnOnce(),
    ) {
        let (release, released) = mpsc::channel();
        if let Err(mpsc::SendError(halt)) = self.answer.send(Halt {
            threads,
            late,
            was_stopped,
            release,
        }) {
            // The requester has given up. Drop the receiver first, so that dropping `halt` does not
            // block.
            drop(released);
            drop(halt);
            return resume();
        }
        let _resumed = released.recv();
        resume();
    }
}

impl Drop for Halt {
    fn drop(&mut self) {
        let (resumed, end) = mpsc::channel();
        if self.release.send(resumed).is_ok() {
            // Wait until the tracing thread has resumed the threads, which it signals by dropping
            // the sender. Until then, another halt could not attach to these threads.
            let _ = end.recv_timeout(PENDING_INPUT_TIMEOUT);
        }
    }
}
