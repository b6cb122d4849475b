//! Whether this process is shutting down cleanly after an interrupt, and waits that are shorter in
//! that case.
//!
//! After an interrupt such as Ctrl-C, all cleanup must fit into a *grace period*, which is
//! `timeouts::INTERRUPT_GRACE`.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::LazyLock;
use std::task::Poll;
use std::time::Duration;

use tokio::sync::watch;

use crate::util::io_thread;
use crate::util::timeouts::Deadline;

/// The limit of [`within`] after an interrupt. It is half of the grace period, and counts from the
/// start of the wait.
const LIMIT_AFTER_INTERRUPT: Duration = Duration::from_secs(5);

static INTERRUPTED: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::channel(false).0);

/// Records that this process has been interrupted.
pub fn record() {
    INTERRUPTED.send_replace(true);
}

pub fn has_happened() -> bool {
    *INTERRUPTED.borrow()
}

/// Waits for `future`, with a `limit` that would not fit into the grace period of an interrupt. An
/// interrupt before or during the wait lowers the limit to `LIMIT_AFTER_INTERRUPT`. Returns `None`
/// if the limit expires.
pub async fn within<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    let deadline = Deadline::after(limit);
    let deadline_if_interrupted = Deadline::after(LIMIT_AFTER_INTERRUPT);
    let wait = within_if_interrupted(INTERRUPTED.subscribe(), deadline_if_interrupted, future);
    io_thread::within(deadline, wait).await.flatten()
}

/// Waits for `future`, with a `deadline` that applies only once `interrupted` is set.
async fn within_if_interrupted<F: Future>(
    mut interrupted: watch::Receiver<bool>,
    deadline: Deadline,
    future: F,
) -> Option<F::Output> {
    let mut future = pin!(future);
    let mut interrupt = pin!(io_thread::wait_until_set(&mut interrupted));

    let before_interrupt = poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(value) => Poll::Ready(Some(value)),
        Poll::Pending => interrupt.as_mut().poll(cx).map(|()| None),
    });
    if let Some(value) = before_interrupt.await {
        return Some(value);
    }

    io_thread::within(deadline, future).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::timeouts::UNLIMITED;

    #[test]
    fn a_wait_is_given_up_only_after_both_the_interrupt_and_the_deadline() {
        let is_given_up = |is_interrupted, limit| {
            let (interrupted_tx, interrupted_rx) = watch::channel(false);
            let work = async move {
                interrupted_tx.send_replace(is_interrupted);
                // A wait whose deadline has passed ends after a few rounds of the I/O thread.
                for _ in 0..100 {
                    io_thread::read_pending_input().await;
                }
            };

            let wait = within_if_interrupted(interrupted_rx, Deadline::after(limit), work);
            let outcome = io_thread::handle().block_on(io_thread::run(wait)).unwrap();
            outcome.is_none()
        };

        assert!(is_given_up(true, Duration::ZERO));
        assert!(!is_given_up(false, Duration::ZERO));
        assert!(!is_given_up(true, UNLIMITED));
    }
}
