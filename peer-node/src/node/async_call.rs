//! Tracks the async functions that the origin has called, and finds where each one is waiting.
//!
//! A failure report asks for these locations. Another thread then polls each future once more, and
//! sees from the stack where it waits. So a future is behind a lock, instead of being owned by its
//! task.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use peer_base::util::mutex::Mutex;
use tokio::runtime::Handle;

use crate::diag::panic::{self, RemotePanic};
use crate::node::await_location;
use crate::protocol::registry::{BoxedCallFuture, CallResult};
use crate::protocol::wire::message::WaitingFunction;

/// The result of a called function, or its panic.
pub(super) type ResultOrPanic = Result<CallResult, RemotePanic>;

/// A call to an async function that is in progress.
pub(super) struct AsyncCall {
    name: String,
    state: Mutex<AsyncCallState>,
}

struct AsyncCallState {
    /// The future of the call, or `None` once it has finished.
    future: Option<BoxedCallFuture>,
    /// Holds the outcome if the future finished during the extra poll in `await_location`, which
    /// runs on another thread.
    outcome: Option<ResultOrPanic>,
    /// Wakes the task that runs the function.
    waker: Option<Waker>,
}

/// A callback that describes where a test body is currently waiting.
type AwaitLocator = Box<dyn Fn() -> Option<String> + Send + Sync>;

/// Names the test body that a rank runs, and finds where it is waiting.
pub struct RankBodyLocator {
    /// The path of the test function.
    pub test_path: String,
    /// Finds where the body is waiting.
    pub locate: AwaitLocator,
}

/// Set if this node is a rank, that is, one of several nodes that run the same test body.
pub static RANK_BODY: OnceLock<RankBodyLocator> = OnceLock::new();

/// All async calls that are in progress.
static RUNNING_CALLS: Mutex<Vec<Weak<AsyncCall>>> = Mutex::new(Vec::new());

impl AsyncCall {
    /// Creates the call of the function `name`, and adds it to the running calls.
    pub(super) fn new(name: String, future: BoxedCallFuture) -> Arc<Self> {
        let state = AsyncCallState {
            future: Some(future),
            outcome: None,
            waker: None,
        };
        let call = Arc::new(Self {
            name,
            state: Mutex::new(state),
        });

        let mut running = RUNNING_CALLS.lock();
        // Finished calls stay in the list until it would have to grow.
        if running.len() == running.capacity() {
            running.retain(|call| call.strong_count() > 0);
        }
        running.push(Arc::downgrade(&call));
        call
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Polls the function for its own task, and stores the waker for the extra poll in
    /// `await_location`.
    pub(super) fn poll(&self, cx: &mut Context<'_>) -> Poll<ResultOrPanic> {
        let mut state = self.state.lock();
        if let Some(outcome) = state.outcome.take() {
            return Poll::Ready(outcome);
        }

        match &mut state.waker {
            Some(waker) => waker.clone_from(cx.waker()),
            None => state.waker = Some(cx.waker().clone()),
        }
        poll_catching_panic(&mut state.future, cx)
    }

    /// Describes where the function is waiting, as the end of a sentence about it. Returns `None`
    /// if it is being polled right now, has not been polled yet, or its stack shows no location.
    fn await_location(&self) -> Option<String> {
        let mut state = self.state.try_lock()?;
        let waker = state.waker.clone()?;

        let (polled, stacks) = await_location::poll_capturing_stacks(&waker, |cx| {
            poll_catching_panic(&mut state.future, cx)
        });
        if let Poll::Ready(outcome) = polled {
            // The future was ready, although nothing had woken its task. Store the outcome, and
            // wake the task.
            state.outcome = Some(outcome);
            waker.wake();
            return Some("and is ready to continue, but nothing has woken its task".to_owned());
        }

        // Release the lock first: resolving function names is slow, and the function may be woken
        // meanwhile.
        drop(state);
        stacks.trace().map(|trace| trace.format_with_callers())
    }
}

/// Polls the future in `slot`, and drops it once it has finished or panicked. An empty slot stays
/// pending.
fn poll_catching_panic(
    slot: &mut Option<BoxedCallFuture>,
    cx: &mut Context<'_>,
) -> Poll<ResultOrPanic> {
    let polled = catch_unwind(AssertUnwindSafe(|| {
        let Some(future) = slot else {
            return Poll::Pending;
        };
        let poll = future.as_mut().poll(cx);
        if poll.is_ready() {
            // Drop the future inside `catch_unwind`, so that a panic in its destructor counts as a
            // panic of the called function.
            *slot = None;
        }
        poll
    }));

    match polled {
        Ok(poll) => poll.map(Ok),
        Err(payload) => {
            panic::ignore_panic(|| *slot = None);
            Poll::Ready(Err(panic::from_payload(payload)))
        }
    }
}

/// If this node is a rank whose test body is waiting, returns the test's path and where it waits.
fn rank_await_location() -> Option<WaitingFunction> {
    let RankBodyLocator { test_path, locate } = RANK_BODY.get()?;
    let location = locate()?;
    Some(WaitingFunction {
        name: test_path.clone(),
        location,
    })
}

/// Returns the name of each waiting async function, and where it waits. `runtime` is the runtime
/// that runs these functions.
pub(super) fn await_locations(runtime: &Handle) -> Vec<WaitingFunction> {
    // The futures are polled on this thread, and tokio's timers and sockets need their runtime.
    let _entered = runtime.enter();
    let running: Vec<_> = RUNNING_CALLS
        .lock()
        .iter()
        .filter_map(Weak::upgrade)
        .collect();
    let rank_location = rank_await_location();

    let mut locations = Vec::new();
    for call in &running {
        if let Some(location) = call.await_location() {
            locations.push(WaitingFunction {
                name: call.name.clone(),
                location,
            });
        }
    }
    locations.extend(rank_location);
    locations
}
