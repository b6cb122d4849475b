//! What a tracing thread and its users exchange.

use std::sync::mpsc;
use std::time::Duration;

use super::alarm::Alarm;
use crate::os::linux::inspect::registers::Registers;
use crate::util::mutex::Mutex;
use crate::util::timeouts::READ;

pub(super) struct Shared {
    pub(super) alarm: Alarm,
    pub(super) facts: Mutex<Facts>,
}

/// What a tracer knows about its process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Facts {
    /// Whether a signal has stopped it. The kernel shows all stops of a traced process alike.
    pub(crate) is_stopped: bool,
    /// Whether a thread has run without the tracer, which may thus have missed a signal.
    pub(crate) has_gaps: bool,
    /// The most serious effect that tracing has had.
    pub(crate) difference: Option<Difference>,
}

/// An effect of tracing on a process, from the least to the most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Difference {
    /// It received this signal, which it ignores. Without a tracer, the kernel discards such a signal.
    IgnoredSignal(i32),
    /// A thread handled so many faults that the tracer left it for a while.
    ManyFaults,
    /// A system call was interrupted, and the tracer could not hide that.
    InterruptedCall,
    /// Another thread of this process has waited for any child, and got a stop of the traced process.
    ForeignWait,
}

pub(super) struct HaltRequest {
    pub(super) tids: Vec<u32>,
    pub(super) limit: Duration,
    answer: mpsc::Sender<Halt>,
}

/// Stopped threads. They run again when this is dropped, or when this process is killed.
pub(crate) struct Halt {
    pub(crate) threads: Vec<(u32, Registers)>,
    /// The threads that were asked to stop, and have not stopped in time.
    pub(crate) late: Vec<u32>,
    /// Whether a signal such as SIGSTOP had stopped them before.
    pub(crate) was_stopped: bool,
    release: mpsc::Sender<mpsc::Sender<()>>,
}

impl HaltRequest {
    pub(super) fn new(tids: &[u32], limit: Duration) -> (Self, mpsc::Receiver<Halt>) {
        let (answer, receiver) = mpsc::channel();
        (Self { tids: tids.to_vec(), limit, answer }, receiver)
    }

    /// Answers, waits until the [`Halt`] is dropped, and calls `resume`.
    pub(super) fn answer(
        self,
        threads: Vec<(u32, Registers)>,
        late: Vec<u32>,
        was_stopped: bool,
        resume: impl FnOnce(),
    ) {
        let (release, released) = mpsc::channel();
        if let Err(mpsc::SendError(halt)) = self.answer.send(Halt { threads, late, was_stopped, release }) {
            // The requester has given up. With the receiver gone, the drop of `halt` waits for nothing.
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
            // Ends when the tracing thread drops the sender. A second look could not attach before that.
            let _ = end.recv_timeout(READ);
        }
    }
}
