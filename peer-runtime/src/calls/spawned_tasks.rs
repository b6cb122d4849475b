//! Finds out whether the error of a call in a spawned task reaches the code of the test.
//!
//! After `tokio::spawn(node.call(..))`, the error is the output of the task. If nothing takes it
//! from the `JoinHandle`, tokio drops it under the id of that task. An error that was taken is
//! dropped elsewhere.
//!
//! The code of a task can also drop an error under that id, after it has asked `is_err`. So an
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

/// Follows a failure that a call is about to return, if a spawned task polls that call.
/// `created_in` is the task that has created the call. There is no `error` to follow if the
/// function has returned an `Err` as its value.
pub(super) fn track_failure(
    peer: &Incarnation,
    failure: LostError,
    error: Option<&mut Error>,
    created_in: Option<TokioTaskId>,
) {
    let Some(task) = TokioTaskId::current() else {
        return;
    };
    *failure.receipt.lock() = ErrorReceipt::Unknown;
    let Some(lost) = lost_errors::record(peer, failure) else {
        return;
    };

    if let Some(error) = error {
        let was_handed_over = created_in != Some(task);
        error.add_watcher(Arc::new(TaskOutputWatcher {
            lost,
            task,
            was_handed_over,
            poller: PollingCode::current(),
        }));
    }
}

/// Travels inside an error, and decides from its reads and its drop whether the test received it.
struct TaskOutputWatcher {
    lost: Arc<LostError>,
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
        *self.lost.receipt.lock() = ErrorReceipt::Received;
    }
}

impl Drop for TaskOutputWatcher {
    fn drop(&mut self) {
        let is_dropped_with_handle =
            PollingCode::current() == PollingCode::Body && self.poller != PollingCode::Body;
        let must_be_read = self.was_handed_over
            || is_dropped_with_handle
            || self.lost.kind == LostErrorKind::Panic;

        let mut receipt = self.lost.receipt.lock();
        if TokioTaskId::current() != Some(self.task) {
            *receipt = ErrorReceipt::Received;
        } else if *receipt == ErrorReceipt::Unknown && must_be_read {
            *receipt = ErrorReceipt::Lost;
        }
    }
}
