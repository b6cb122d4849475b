//! Finds out where a future waits.
//!
//! A future that has to wait clones its waker, so that it can be woken later. Polling the future once more and
//! capturing the stack at that clone therefore reveals the source location of the wait.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::sync::Notify;

use super::extension::{self, CapturedStack};
use crate::os;
use crate::util::mutex::Mutex;

/// The stacks captured when a future cloned its waker.
pub(crate) struct Clones(Vec<CapturedStack>);

/// The maximum number of stacks captured in one poll.
const KEPT: usize = 32;

impl Clones {
    /// Describes where the future waits, including the callers. For a `join!` or a `select!`, describes the first
    /// branch that waits.
    pub(crate) fn path(self) -> Option<String> {
        self.0.into_iter().find_map(|path| path())
    }
}

/// Polls a future once more, and captures the stack each time that it clones the waker.
pub(crate) fn poll_again<T>(waker: &Waker, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> (Poll<T>, Clones) {
    let clones = Mutex::new(Vec::new());
    let cloned = || {
        let mut clones = clones.lock();
        if clones.len() < KEPT {
            clones.push(extension::get().capture_stack());
        }
    };
    let polled = os::poll_observed(waker, &cloned, poll);
    (polled, Clones(std::mem::take(&mut *clones.lock())))
}

/// Runs a future. Each time `look` is notified, calls `say` with the source location at which the future waits.
pub(crate) async fn observed<T>(
    mut future: Pin<Box<dyn Future<Output = T>>>,
    look: &Notify,
    say: impl Fn(Option<String>),
) -> T {
    loop {
        tokio::select! {
            result = poll_fn(|cx| __rust_begin_short_backtrace(|| future.as_mut().poll(cx))) => return result,
            () = look.notified() => {}
        }
        let again = |cx: &mut Context<'_>| Poll::Ready(poll_again(cx.waker(), |cx| future.as_mut().poll(cx)));
        let (polled, clones) = poll_fn(again).await;
        say(clones.path());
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
