//! Runs a test body, and lets another thread ask at which `await` the body is suspended.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};

use peer_base::diag::trace::UserTrace;
use peer_inspect::OwnFuture;
use peer_node::node::await_location::{WakerCloneStacks, poll_capturing_stacks};
use tokio::sync::Notify;

/// What is known about the `await` at which a future is suspended.
pub(crate) struct AwaitPoint {
    /// The stacks at which the future has cloned its waker during one poll.
    waker_clones: WakerCloneStacks,
    /// The state of the future, unless that poll has completed it.
    future: Option<OwnFuture>,
}

impl AwaitPoint {
    /// Returns the source location. This reads debug information, which may take seconds.
    pub(crate) fn trace(self) -> Option<UserTrace> {
        // A future that nothing can wake, such as `pending()`, does not clone its waker.
        self.waker_clones.trace().or_else(|| self.future?.trace())
    }
}

/// Runs a future. Each time `query` is notified, calls `answer` with the `await` at which the
/// future is suspended.
pub(crate) async fn run_with_await_queries<T>(
    mut future: Pin<Box<dyn Future<Output = T>>>,
    query: &Notify,
    answer: impl Fn(AwaitPoint),
) -> T {
    loop {
        let run = poll_fn(|cx| __rust_begin_short_backtrace(|| future.as_mut().poll(cx)));
        tokio::select! {
            result = run => return result,
            () = query.notified() => {}
        }

        // A query has arrived. Poll the future once more, with a waker that captures the stack
        // whenever it is cloned. A future clones its waker at the place where it waits.
        let poll_once = |cx: &mut Context<'_>| {
            let captured = poll_capturing_stacks(cx.waker(), |cx| future.as_mut().poll(cx));
            Poll::Ready(captured)
        };
        let (polled, waker_clones) = poll_fn(poll_once).await;
        answer(AwaitPoint {
            waker_clones,
            future: polled.is_pending().then(|| OwnFuture::at(&future)),
        });

        if let Poll::Ready(result) = polled {
            return result;
        }
    }
}

/// Calls `act`. The standard library cuts off printed backtraces at a function with this name.
#[inline(never)]
fn __rust_begin_short_backtrace<T>(act: impl FnOnce() -> T) -> T {
    let result = act();
    // Prevents a tail call, which would remove the frame.
    std::hint::black_box(());
    result
}
