//! Runs a test body, and lets another thread ask at which `await` the body is suspended.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};

use peer_base::diag::trace::UserTrace;
use peer_inspect::OwnFuture;
use peer_node::node::await_location::{WakerCloneStacks, poll_capturing_stacks};
use tokio::sync::Notify;

/// What is known about the `await` at which a future is suspended.
pub(crate) struct AwaitPoint(WakerCloneStacks, Option<OwnFuture>);

impl AwaitPoint {
    /// Returns the source location. This reads debug information, which may take seconds.
    pub(crate) fn trace(self) -> Option<UserTrace> {
        // A future that nothing can wake, such as `pending()`, does not clone its waker.
        self.0.trace().or_else(|| self.1?.trace())
    }
}

/// Runs a future. Each time `look` is notified, calls `say` with the place at which the future
/// waits.
pub(crate) async fn run_with_await_queries<T>(
    mut future: Pin<Box<dyn Future<Output = T>>>,
    look: &Notify,
    say: impl Fn(AwaitPoint),
) -> T {
    loop {
        tokio::select! {
            result = poll_fn(|cx| __rust_begin_short_backtrace(|| future.as_mut().poll(cx))) => return result,
            () = look.notified() => {}
        }
        let again = |cx: &mut Context<'_>| {
            Poll::Ready(poll_capturing_stacks(cx.waker(), |cx| {
                future.as_mut().poll(cx)
            }))
        };
        let (polled, clones) = poll_fn(again).await;
        say(AwaitPoint(
            clones,
            polled.is_pending().then(|| OwnFuture::at(&future)),
        ));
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
