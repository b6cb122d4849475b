//! Runs synchronous tests and hooks outside the harness's tokio runtime, so that they can start a
//! runtime of their own.
//!
//! A synchronous body is wrapped in a future, like any other body. On its first poll, the future
//! signals [`block_on_body`] to leave the runtime. That function then polls the future again,
//! outside the runtime.
//!
//! The init hooks, the start of the nodes and the body of an attempt thus stay one future on one
//! thread. So time limits, stack reports and abandoned threads need no separate code for
//! synchronous tests.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use tokio::runtime::Runtime;

#[derive(Clone, Copy, PartialEq, Eq)]
enum RuntimePosition {
    Inside,
    /// A synchronous body is waiting for the thread to leave the runtime.
    Leaving,
    Outside,
}

thread_local! {
    static RUNTIME_POSITION: Cell<RuntimePosition> = const { Cell::new(RuntimePosition::Inside) };
}

/// Calls `body` outside the runtime. Only the harness can run this future. Generated code calls it.
pub async fn synchronous<T>(body: impl FnOnce() -> T) -> T {
    move_to(RuntimePosition::Outside).await;
    let result = body();
    move_to(RuntimePosition::Inside).await;
    result
}

/// Yields until [`block_on_body`] polls the future at the `target` position. No waker is needed,
/// because that function polls the future again after each move.
async fn move_to(target: RuntimePosition) {
    poll_fn(|_| {
        if RUNTIME_POSITION.get() == target {
            return Poll::Ready(());
        }

        // Only leaving needs a signal. `block_on_body` polls the future just once outside the
        // runtime, and then returns into the runtime by itself.
        if target == RuntimePosition::Outside {
            RUNTIME_POSITION.set(RuntimePosition::Leaving);
        }
        Poll::Pending
    })
    .await;
}

/// Runs `future` in `runtime`, and its [`synchronous`] parts outside.
pub(crate) fn block_on_body<T>(runtime: &Runtime, future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    loop {
        RUNTIME_POSITION.set(RuntimePosition::Inside);
        let finished = runtime.block_on(poll_fn(|cx| match future.as_mut().poll(cx) {
            Poll::Ready(result) => Poll::Ready(Some(result)),
            Poll::Pending if RUNTIME_POSITION.get() == RuntimePosition::Inside => Poll::Pending,
            // A synchronous part has asked to leave the runtime.
            Poll::Pending => Poll::Ready(None),
        }));
        if let Some(result) = finished {
            return result;
        }

        RUNTIME_POSITION.set(RuntimePosition::Outside);
        let mut context = Context::from_waker(Waker::noop());
        if let Poll::Ready(result) = future.as_mut().poll(&mut context) {
            return result;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_synchronous_parts_have_no_runtime() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let has_runtime = || tokio::runtime::Handle::try_current().is_ok();

        let seen = block_on_body(&runtime, async {
            let before = has_runtime();
            let first = synchronous(has_runtime).await;
            let second = synchronous(has_runtime).await;
            [before, first, second, has_runtime()]
        });
        assert_eq!(seen, [true, false, false, true]);
    }
}
