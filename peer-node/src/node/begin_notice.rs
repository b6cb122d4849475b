//! Tells the origin that a function has begun, for the calls of which it wants to know that.
//!
//! A test that learns of the beginning usually kills the node next. A notice before the function's
//! first instruction would often let that kill win. So the notice is sent when the function first
//! waits or returns. A function that keeps its thread may do neither, and gets a head start instead.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::mpsc;
use std::task::Poll;
use std::time::Duration;

use peer_base::os::portable_fn::LocalFuture;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;

use super::runtime::NodeRuntime;
use crate::protocol::wire::message::{NO_PAYLOAD, ToOrigin};

const HEAD_START: Duration = Duration::from_millis(20);

/// The numbers of the calls that are about to arrive, and need a notice.
static REQUESTED: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

/// Records that the origin waits for the beginning of its call `seq`.
pub(super) fn request(seq: u64) {
    REQUESTED.lock().insert(seq);
}

/// The notice for one call. If it is dropped unsent, the reply tells the origin why.
pub(super) struct BeginNotice {
    node: &'static NodeRuntime,
    seq: u64,
}

/// Sends its notice when it is dropped, unless the head start has ended before.
pub(super) struct FirstStep {
    _sender: mpsc::Sender<()>,
}

impl BeginNotice {
    /// Returns the notice for the call `seq`, if the origin has requested one. A cast has no `seq`.
    pub(super) fn take(node: &'static NodeRuntime, seq: Option<u64>) -> Option<Self> {
        let seq = seq?;
        REQUESTED.lock().remove(&seq).then_some(Self { node, seq })
    }

    /// Call this just before the function, and drop the result when that waits or returns.
    pub(super) fn enter(self) -> FirstStep {
        let Self { node, seq } = self;
        let send = move || node.send(&ToOrigin::Begun { seq }, NO_PAYLOAD);

        let (sender, step_ended) = mpsc::channel();
        let spawned = threads::spawn("peer-begun", move || {
            // Nothing is sent on the channel, so the wait ends with one of its two errors.
            let _ = step_ended.recv_timeout(HEAD_START);
            send();
        });
        if spawned.is_err() {
            send();
        }
        FirstStep { _sender: sender }
    }

    /// Runs `future`, and sends the notice for its first poll.
    pub(super) async fn run<F: Future + Unpin>(self, mut future: F) -> F::Output {
        let step = self.enter();
        let first_poll = poll_fn(|cx| Poll::Ready(Pin::new(&mut future).poll(cx))).await;
        drop(step);

        match first_poll {
            Poll::Ready(output) => output,
            Poll::Pending => future.await,
        }
    }
}

/// Returns the future of an async closure, which also sends `notice` if there is one.
pub(super) fn attach<T: 'static>(
    notice: Option<BeginNotice>,
    future: LocalFuture<T>,
) -> LocalFuture<T> {
    match notice {
        Some(notice) => Box::pin(notice.run(future)),
        None => future,
    }
}
