//! Records which code is polling a future, and which operations consume errors.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Consumers, POLLER, Poller};

/// A guard that restores the thread's previous `Poller` when it is dropped, even during a panic.
struct Polling(Poller);

impl Drop for Polling {
    fn drop(&mut self) {
        POLLER.set(self.0);
    }
}

impl Poller {
    pub(crate) fn current() -> Self {
        POLLER.get()
    }

    /// Runs `future`, and records `self` as the thread's current poller during each poll.
    pub async fn runs<F: Future>(self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| {
            let _polling = Polling(POLLER.replace(self));
            future.as_mut().poll(cx)
        })
        .await
    }
}

/// A guard that counts an error-consuming operation as in progress until the guard is dropped.
#[derive(Debug)]
pub struct Consuming {
    consumers: Arc<Consumers>,
    of_body: usize,
}

impl Consumers {
    pub fn begin(self: &Arc<Self>) -> Consuming {
        let of_body = usize::from(POLLER.get() == Poller::Body);
        self.all.fetch_add(1, Ordering::AcqRel);
        self.of_body.fetch_add(of_body, Ordering::AcqRel);
        Consuming {
            consumers: Arc::clone(self),
            of_body,
        }
    }
}

impl Drop for Consuming {
    fn drop(&mut self) {
        self.consumers.all.fetch_sub(1, Ordering::AcqRel);
        self.consumers
            .of_body
            .fetch_sub(self.of_body, Ordering::AcqRel);
    }
}
