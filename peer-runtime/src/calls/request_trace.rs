//! Watches the calls that one request of a history makes, to learn whether it can have begun.
//!
//! A request is any future of the test. If it is itself a call, this crate knows all that it has
//! done. Any other future may also have used a socket or a channel before its call failed, and
//! nothing shows that.

use std::any::type_name;
use std::cell::RefCell;
use std::future::poll_fn;
use std::mem;
use std::pin::Pin;

thread_local! {
    /// The trace of the request that this thread is polling.
    static CURRENT: RefCell<Option<RequestTrace>> = const { RefCell::new(None) };
}

/// What the calls of a request have done.
#[derive(Debug, Default)]
pub struct RequestTrace {
    /// How many calls, casts and messages may have had an effect.
    sent: usize,
    /// How many calls have failed before their function began.
    not_begun: usize,
    /// Whether the request has needed more than one poll.
    has_waited: bool,
    /// The type name of the last future that has reported the failure of its own calls.
    failed_future: Option<&'static str>,
    /// Whether that future is the request itself.
    is_only_calls: bool,
    /// A call that does not share its object, if the request has had to take turns with another one.
    pub exclusive_call: Option<String>,
}

/// How far a request that has failed has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestProgress {
    /// The request is a call whose function never began.
    NeverBegan,
    /// The request failed at once, and none of its calls began. But it has code of its own.
    SeemsUnsent,
    /// The request may have had an effect.
    MayHaveBegun,
}

impl RequestTrace {
    /// Runs `request`, and records what its calls do.
    pub async fn watch<F: Future>(&mut self, mut request: Pin<Box<F>>) -> F::Output {
        let output = poll_fn(|cx| {
            let entered = EnteredTrace::new(self);
            let polled = request.as_mut().poll(cx);
            drop(entered);

            self.has_waited |= polled.is_pending();
            polled
        })
        .await;

        self.is_only_calls = self.failed_future == Some(type_name::<F>());
        output
    }

    /// Returns how far the request has come. Call this after the request has failed.
    pub fn progress(&self) -> RequestProgress {
        if self.sent > 0 || self.not_begun == 0 {
            RequestProgress::MayHaveBegun
        } else if self.is_only_calls {
            RequestProgress::NeverBegan
        } else if self.has_waited {
            RequestProgress::MayHaveBegun
        } else {
            RequestProgress::SeemsUnsent
        }
    }
}

/// Lends a trace to this thread, until it is dropped.
struct EnteredTrace<'a> {
    trace: &'a mut RequestTrace,
    /// The trace of a request within which this one runs.
    outer: Option<RequestTrace>,
}

impl<'a> EnteredTrace<'a> {
    fn new(trace: &'a mut RequestTrace) -> Self {
        // The outer request cannot see what this one sends.
        record_sent();
        let outer = CURRENT.replace(Some(mem::take(trace)));
        Self { trace, outer }
    }
}

impl Drop for EnteredTrace<'_> {
    fn drop(&mut self) {
        *self.trace = CURRENT.replace(self.outer.take()).unwrap_or_default();
    }
}

/// Changes the trace of the request that this thread is polling, if there is one.
fn update(change: impl FnOnce(&mut RequestTrace)) {
    // This fails while the thread ends, when it polls no request.
    let _ = CURRENT.try_with(|current| current.borrow_mut().as_mut().map(change));
}

/// Records that a call, a cast or a message is on its way.
pub(super) fn record_sent() {
    update(|trace| trace.sent += 1);
}

/// Records that a call has failed before its function began.
pub(super) fn record_not_begun(was_sent: bool) {
    update(|trace| {
        trace.not_begun += 1;
        if was_sent {
            trace.sent = trace.sent.saturating_sub(1);
        }
    });
}

/// Records the failure of a future of the type `F`, which does nothing but make calls.
pub(super) fn record_failure_of<F>() {
    update(|trace| trace.failed_future = Some(type_name::<F>()));
}

/// Records the call that `find_exclusive_call` returns. Only a request calls that function.
pub(super) fn record_turn(find_exclusive_call: impl FnOnce() -> Option<String>) {
    update(|trace| {
        if let Some(call) = find_exclusive_call() {
            trace.exclusive_call = Some(call);
        }
    });
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll};

    use peer_base::util::threads::block_on;

    use super::RequestProgress::*;
    use super::*;

    /// Stands for a call to a node that is down.
    struct UnsentCall;

    impl Future for UnsentCall {
        type Output = ();

        fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
            record_not_begun(false);
            record_failure_of::<Self>();
            Poll::Ready(())
        }
    }

    fn progress_of(request: impl Future<Output = ()>) -> RequestProgress {
        let mut trace = RequestTrace::default();
        block_on(trace.watch(Box::pin(request)));
        trace.progress()
    }

    #[test]
    fn only_a_request_that_is_a_call_provably_never_began() {
        assert_eq!(progress_of(UnsentCall), NeverBegan);
        let in_a_helper = async {
            let call = UnsentCall;
            call.await;
        };
        assert_eq!(progress_of(in_a_helper), SeemsUnsent);
        assert_eq!(progress_of(async {}), MayHaveBegun);
    }

    #[test]
    fn an_earlier_step_may_have_begun_the_request() {
        let after_a_cast = async {
            record_sent();
            UnsentCall.await
        };
        assert_eq!(progress_of(after_a_cast), MayHaveBegun);

        let after_a_wait = async {
            tokio::task::yield_now().await;
            UnsentCall.await
        };
        assert_eq!(progress_of(after_a_wait), MayHaveBegun);

        let after_another_request = async {
            let inner = Box::pin(async { record_sent() });
            RequestTrace::default().watch(inner).await;
            UnsentCall.await
        };
        assert_eq!(progress_of(after_another_request), MayHaveBegun);
    }
}
