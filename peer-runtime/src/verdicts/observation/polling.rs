//! Records which code is polling a future, and which operations consume errors.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{ErrorConsumers, POLLING_CODE, PollingCode};

/// Restores the thread's previous `PollingCode` when it is dropped, even during a panic.
struct PollingCodeGuard(PollingCode);

impl Drop for PollingCodeGuard {
    fn drop(&mut self) {
        POLLING_CODE.set(self.0);
    }
}

impl PollingCode {
    pub(crate) fn current() -> Self {
        POLLING_CODE.get()
    }

    /// Runs `future`, and records `self` as the thread's current poller during each poll.
    pub async fn run<F: Future>(self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| {
            let previous = POLLING_CODE.replace(self);
            let _restore = PollingCodeGuard(previous);
            future.as_mut().poll(cx)
        })
        .await
    }
}

/// A guard that counts an error-consuming operation as in progress until the guard is dropped.
#[derive(Debug)]
pub struct ErrorConsumerGuard {
    consumers: Arc<ErrorConsumers>,
    /// Whether the body of the test has begun the operation directly.
    is_begun_by_body: bool,
}

impl ErrorConsumers {
    /// Counts an operation that receives errors in place of the test, such as a cleanup, until the
    /// guard is dropped.
    pub fn begin(self: &Arc<Self>) -> ErrorConsumerGuard {
        let is_begun_by_body = PollingCode::current() == PollingCode::Body;
        self.total_count.fetch_add(1, Ordering::AcqRel);
        if is_begun_by_body {
            self.body_count.fetch_add(1, Ordering::AcqRel);
        }

        ErrorConsumerGuard {
            consumers: Arc::clone(self),
            is_begun_by_body,
        }
    }
}

impl Drop for ErrorConsumerGuard {
    fn drop(&mut self) {
        self.consumers.total_count.fetch_sub(1, Ordering::AcqRel);
        if self.is_begun_by_body {
            self.consumers.body_count.fetch_sub(1, Ordering::AcqRel);
        }
    }
}
