//! Finds out whether the error of a call in a spawned task reaches the code of the test.
//!
//! Such an error is recorded at once, as a [`LostError`]. The *receipt* of that record says whether
//! the test has received the error. It begins as `Unknown`, and only `Lost` causes a warning. A
//! watcher inside the error sets the receipt when the error is read or dropped.
//!
//! After `tokio::spawn(node.call(..))`, the error is the output of the task. While tokio drops an
//! output that nothing took from the `JoinHandle`, it reports that task as the current one. So if
//! that task is not current during the drop, other code has received the error.
//!
//! The task is also current if its own code drops the error, after it has asked `is_err`. So an
//! unread error counts as lost only if it is a panic, if its call was handed to the task, or if the
//! body of the test drops it with the `JoinHandle`.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use peer_node::diag::error::{Error, ErrorWatcher};

use super::lost_errors;
use crate::state::incarnation::Incarnation;
use crate::verdicts::lost_error::{ErrorReceipt, LostError, LostErrorKind};
use crate::verdicts::observation::PollingCode;

/// Identifies a task of tokio.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TokioTaskId(u64);

impl TokioTaskId {
    /// Returns `None` outside a spawned task, and always with a tokio before 1.41, whose tasks have
    /// no ids.
    #[allow(
        dead_code,
        unused_imports,
        reason = "the import shadows the local function, if tokio has one of that name"
    )]
    pub(super) fn current() -> Option<Self> {
        // This fallback is used unless the glob import below brings in tokio's own `try_id`.
        fn try_id() -> Option<u64> {
            None
        }
        let id = {
            use tokio::task::*;
            try_id()?
        };

        // Keep a hash of the id, because the type of the id depends on the version of tokio.
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        Some(Self(hasher.hash_one(id)))
    }
}

/// Whether the calling code runs in a spawned task. Always false with a tokio before 1.41.
pub fn is_in_task() -> bool {
    TokioTaskId::current().is_some()
}

/// Tracks whether the test receives the failure of a call. Does nothing outside a spawned task.
///
/// `record` describes the failure, and `created_in` is the task that has created the call.
/// `call_error` is the error that the call is about to return. It is `None` if the call returns
/// `Ok(Err(..))`. That inner error cannot carry a watcher, so its receipt stays `Unknown`.
pub(super) fn track_failure(
    peer: &Incarnation,
    record: LostError,
    call_error: Option<&mut Error>,
    created_in: Option<TokioTaskId>,
) {
    let Some(task) = TokioTaskId::current() else {
        return;
    };

    *record.receipt.lock() = ErrorReceipt::Unknown;
    let Some(record) = lost_errors::record(peer, record) else {
        // The test had already begun to end the peer, so the failure is no incident.
        return;
    };

    if let Some(error) = call_error {
        let was_handed_over = created_in != Some(task);
        error.add_watcher(Arc::new(TaskOutputWatcher {
            record,
            task,
            was_handed_over,
            poller: PollingCode::current(),
        }));
    }
}

/// Travels inside an error, and decides from its reads and its drop whether the test received it.
struct TaskOutputWatcher {
    record: Arc<LostError>,
    /// The task that polled the call.
    task: TokioTaskId,
    /// Whether the call was created outside that task, as in `tokio::spawn(node.call(..))`.
    was_handed_over: bool,
    /// The code that polled the call. It is the body of the test if the body runs the task itself,
    /// as with a `LocalSet`.
    poller: PollingCode,
}

impl ErrorWatcher for TaskOutputWatcher {
    fn on_read(&self) {
        *self.record.receipt.lock() = ErrorReceipt::Received;
    }
}

impl Drop for TaskOutputWatcher {
    fn drop(&mut self) {
        let has_left_task = TokioTaskId::current() != Some(self.task);
        if has_left_task {
            *self.record.receipt.lock() = ErrorReceipt::Received;
            return;
        }

        // If the body runs while the task is current, the body is dropping the task's `JoinHandle`,
        // unless it polls the task itself.
        let is_dropped_with_handle =
            PollingCode::current() == PollingCode::Body && self.poller != PollingCode::Body;
        let is_lost_if_unread = self.was_handed_over
            || is_dropped_with_handle
            || self.record.kind == LostErrorKind::Panic;

        let mut receipt = self.record.receipt.lock();
        if *receipt == ErrorReceipt::Unknown && is_lost_if_unread {
            *receipt = ErrorReceipt::Lost;
        }
    }
}
