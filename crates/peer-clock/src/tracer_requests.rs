//! The work that a clock has handed to the tracer, which does it on its own threads.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use peer_base::util::mutex::{Condvar, Mutex};
use peer_base::util::timeouts::KEEPER_ANSWER_TIMEOUT;
use peer_seccomp::Answer;

use crate::escapes::EscapeReporter;
use crate::interface::Escape;
use crate::os::caller::Caller;

/// The unfinished requests of one clock.
pub(crate) struct TracerRequests {
    pub(crate) escapes: Arc<EscapeReporter>,
    next_number: AtomicU64,
    unfinished: Mutex<BTreeSet<u64>>,
    request_finished: Condvar,
}

impl TracerRequests {
    pub(crate) fn new(escapes: Arc<EscapeReporter>) -> Arc<Self> {
        Arc::new(Self {
            escapes,
            next_number: AtomicU64::new(0),
            unfinished: Mutex::default(),
            request_finished: Condvar::new(),
        })
    }

    /// Begins a request about the thread `tid`. `caller` is its suspended call, if it has one.
    pub(crate) fn begin(self: &Arc<Self>, tid: u32, caller: Option<&Caller>) -> TracerRequest {
        let number = self.next_number.fetch_add(1, Ordering::SeqCst);
        self.unfinished.lock().insert(number);
        TracerRequest {
            requests: Arc::clone(self),
            number,
            tid,
            caller: caller.cloned(),
        }
    }

    pub(crate) fn are_finished(&self) -> bool {
        self.unfinished.lock().is_empty()
    }

    /// Waits for the requests that have begun so far.
    pub(crate) fn wait(&self) {
        let first_later = self.next_number.load(Ordering::SeqCst);
        self.request_finished.wait_while_for(
            self.unfinished.lock(),
            KEEPER_ANSWER_TIMEOUT,
            |unfinished| {
                unfinished
                    .first()
                    .is_some_and(|oldest| *oldest < first_later)
            },
        );
    }
}

/// Dropping it finishes the request, and lets its suspended call run, unless that has been
/// answered.
pub(crate) struct TracerRequest {
    requests: Arc<TracerRequests>,
    number: u64,
    pub(crate) tid: u32,
    caller: Option<Caller>,
}

impl TracerRequest {
    pub(crate) fn escapes(&self) -> &EscapeReporter {
        &self.requests.escapes
    }

    /// Answers the suspended call. Only the first answer counts.
    pub(crate) fn answer(&mut self, answer: Answer) {
        if let Some(caller) = self.caller.take() {
            caller.answer(answer);
        }
    }

    /// Reports `escape` if the tracer could not attach.
    pub(crate) fn report_unless_attached(&self, attached: &io::Result<()>, escape: Escape) {
        if attached.is_err() {
            self.escapes().report_refused_access(self.tid, escape);
        }
    }
}

impl Drop for TracerRequest {
    fn drop(&mut self) {
        self.answer(Answer::Continue);
        self.requests.unfinished.lock().remove(&self.number);
        self.requests.request_finished.notify_all();
    }
}
