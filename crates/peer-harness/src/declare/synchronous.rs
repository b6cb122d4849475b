//! Runs synchronous tests and hooks outside the harness's tokio runtime, so that they can start a
//! runtime of their own.
//!
//! A synchronous body is wrapped in a future, like any other body. On its first poll, the future
//! signals [`block_on_body`] to leave the runtime. `drive` then polls the future again, outside the
//! runtime.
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

async fn move_to(place: RuntimePosition) {
    poll_fn(|_| match (RUNTIME_POSITION.get(), place) {
        (now, wanted) if now == wanted => Poll::Ready(()),
        (_, RuntimePosition::Outside) => {
            RUNTIME_POSITION.set(RuntimePosition::Leaving);
            Poll::Pending
        }
        // The body has finished, and the future must return to the runtime. No waker is needed:
        // `drive` polls the future only once outside the runtime, and then polls it inside the
        // runtime again.
        _ => Poll::Pending,
    })
    .await;
}

/// Runs `future` in `runtime`, and its [`synchronous`] parts outside.
pub(crate) fn block_on_body<T>(runtime: &Runtime, future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    loop {
        RUNTIME_POSITION.set(RuntimePosition::Inside);
        let inside = runtime.block_on(poll_fn(|cx| match future.as_mut().poll(cx) {
            Poll::Pending if RUNTIME_POSITION.get() == RuntimePosition::Inside => Poll::Pending,
            polled => Poll::Ready(polled),
        }));
        if let Poll::Ready(result) = inside {
            return result;
        }
        RUNTIME_POSITION.set(RuntimePosition::Outside);
        if let Poll::Ready(result) = future
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
        {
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
            let (first, second) = (
                synchronous(has_runtime).await,
                synchronous(has_runtime).await,
            );
            [before, first, second, has_runtime()]
        });
        assert_eq!(seen, [true, false, false, true]);
    }
}
