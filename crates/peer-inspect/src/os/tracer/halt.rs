//! The messages with which a requester keeps threads stopped while it reads their stacks.
//!
//! ```text
//! requester                      tracing thread
//! sends a `HaltRequest`    --->  stops the threads, and reads their registers
//! reads the stacks         <---  sends a `Halt`, and waits
//! drops the `Halt`, waits  --->  resumes the threads
//! continues                <---  drops the `ResumeNotice`
//! ```

use std::sync::mpsc;
use std::time::Duration;

use peer_base::util::timeouts::PENDING_INPUT_TIMEOUT;

use crate::os::stack_copy::UnwindRegisters;
use crate::os::thread_state::ThreadState;

pub(super) struct HaltRequest {
    pub(super) tids: Vec<u32>,
    /// How long the threads may take to stop.
    pub(super) timeout: Duration,
    answer: mpsc::Sender<Halt>,
}

/// A guard that keeps threads stopped. They resume when the guard is dropped, or when this process
/// is killed.
pub(crate) struct Halt {
    pub(crate) threads: Vec<HaltedThread>,
    /// The threads that were asked to stop, and have not stopped in time.
    pub(crate) late_tids: Vec<u32>,
    /// Whether a signal such as SIGSTOP had already stopped the threads.
    pub(crate) was_stopped: bool,
    release: mpsc::Sender<ResumeNotice>,
}

pub(crate) struct HaltedThread {
    pub(crate) tid: u32,
    pub(crate) registers: UnwindRegisters,
    /// All registers, for a core file.
    pub(crate) state: ThreadState,
}

/// The tracing thread drops this sender when it has resumed the threads. It never sends on it.
type ResumeNotice = mpsc::Sender<()>;

impl HaltRequest {
    /// Returns the request, and the receiver for its answer.
    pub(super) fn new(tids: &[u32], timeout: Duration) -> (Self, mpsc::Receiver<Halt>) {
        let (answer, receiver) = mpsc::channel();
        let request = Self {
            tids: tids.to_vec(),
            timeout,
            answer,
        };
        (request, receiver)
    }

    /// Sends the [`Halt`] to the requester, waits until the requester drops it, and then calls
    /// `resume`.
    pub(super) fn answer(
        self,
        threads: Vec<HaltedThread>,
        late_tids: Vec<u32>,
        was_stopped: bool,
        resume: impl FnOnce(),
    ) {
        let (release, release_receiver) = mpsc::channel();
        let halt = Halt {
            threads,
            late_tids,
            was_stopped,
            release,
        };

        match self.answer.send(halt) {
            Ok(()) => {
                let resume_notice = release_receiver.recv();
                resume();
                drop(resume_notice);
            }
            Err(mpsc::SendError(halt)) => {
                // The requester has given up. Drop the receiver first, so that dropping `halt` does
                // not block.
                drop(release_receiver);
                drop(halt);
                resume();
            }
        }
    }
}

impl Drop for Halt {
    fn drop(&mut self) {
        let (resume_notice, resumed) = mpsc::channel();
        if self.release.send(resume_notice).is_ok() {
            // Wait until the tracing thread has resumed the threads. Until then, another halt could
            // not attach to them. The result is always an error, because nothing is sent.
            let _ = resumed.recv_timeout(PENDING_INPUT_TIMEOUT);
        }
    }
}
