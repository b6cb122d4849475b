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
    /// What the operation has added to the count of the operations that the test body began.
    of_body: usize,
}

impl ErrorConsumers {
    pub fn begin(self: &Arc<Self>) -> ErrorConsumerGuard {
        let of_body = match POLLING_CODE.get() {
            PollingCode::Body => 1,
            PollingCode::Library | PollingCode::Unknown => 0,
        };

        self.all.fetch_add(1, Ordering::AcqRel);
        self.of_body.fetch_add(of_body, Ordering::AcqRel);
        ErrorConsumerGuard {
            consumers: Arc::clone(self),
            of_body,
        }
    }
}

impl Drop for ErrorConsumerGuard {
    fn drop(&mut self) {
        self.consumers.all.fetch_sub(1, Ordering::AcqRel);
        self.consumers
            .of_body
            .fetch_sub(self.of_body, Ordering::AcqRel);
    }
}
