//! Tracks the async functions that the origin has called, and finds where each one is waiting.
//!
//! A failure report asks for these locations. Another thread then polls each future once more, and
//! sees from the stack where it waits. So a future is behind a lock, instead of being owned by its
//! task.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use peer_base::util::mutex::Mutex;
use tokio::runtime::Handle;

use crate::diag::panic::{self, RemotePanic};
use crate::node::await_location::{self, WakerCloneStacks};
use crate::protocol::registry::{BoxedCallFuture, CallResult};
use crate::protocol::wire::message::WaitingFunction;

/// The result of a called function, or its panic.
pub(super) type ResultOrPanic = Result<CallResult, RemotePanic>;

/// The future of an async `#[remote]` function.
type SendFuture = dyn Future<Output = CallResult> + Send;
/// The future of an async closure, which only its own thread may poll.
pub(super) type ClosureFuture = dyn Future<Output = CallResult>;

/// A call to an async function that is in progress.
pub(super) struct AsyncCall<F: ?Sized = SendFuture> {
    name: String,
    state: Mutex<AsyncCallState<F>>,
}

struct AsyncCallState<F: ?Sized> {
    /// The future of the call, or `None` once it has finished.
    future: Option<Pin<Box<F>>>,
    /// Holds the outcome if the future finished during the extra poll in `probe`, which runs
    /// outside its task.
    outcome: Option<ResultOrPanic>,
    /// Wakes the task that runs the function.
    waker: Option<Waker>,
}

/// The async calls that are in progress.
pub(super) struct RunningCalls<F: ?Sized>(Mutex<Vec<Weak<AsyncCall<F>>>>);

/// What an extra poll has found out about a call.
pub(super) struct CallProbe {
    name: String,
    /// The stacks at which the future waits, or `None` if it turned out to be ready.
    stacks: Option<WakerCloneStacks>,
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

/// The calls of async `#[remote]` functions.
static RUNNING_CALLS: RunningCalls<SendFuture> = RunningCalls::new();

impl<F: Future<Output = CallResult> + ?Sized> RunningCalls<F> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Creates the call of the function `name`, and adds it to the running calls.
    pub(super) fn add(&self, name: String, future: Pin<Box<F>>) -> Arc<AsyncCall<F>> {
        let state = AsyncCallState {
            future: Some(future),
            outcome: None,
            waker: None,
        };
        let call = Arc::new(AsyncCall {
            name,
            state: Mutex::new(state),
        });

        let mut running = self.0.lock();
        // Finished calls stay in the list until it would have to grow.
        if running.len() == running.capacity() {
            running.retain(|call| call.strong_count() > 0);
        }
        running.push(Arc::downgrade(&call));
        call
    }

    /// Polls each waiting call once more, on this thread.
    pub(super) fn probe(&self) -> Vec<CallProbe> {
        let running: Vec<_> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        running.iter().filter_map(|call| call.probe()).collect()
    }
}

impl AsyncCall {
    /// Creates the call of the `#[remote]` function `name`.
    pub(super) fn new(name: String, future: BoxedCallFuture) -> Arc<Self> {
        RUNNING_CALLS.add(name, future)
    }
}

impl<F: Future<Output = CallResult> + ?Sized> AsyncCall<F> {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Polls the function for its own task, and stores the waker for the extra poll in `probe`.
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

    /// Drops the future, and wakes the task of the call. A panic of the future's destructor becomes
    /// the outcome of the call.
    pub(super) fn cancel(&self) {
        let mut state = self.state.lock();
        let future = state.future.take();
        if let Err(payload) = catch_unwind(AssertUnwindSafe(|| drop(future))) {
            state.outcome = Some(Err(panic::from_payload(payload)));
        }
        if let Some(waker) = state.waker.take() {
            waker.wake();
        }
    }

    /// Whether a call whose task has not received an outcome will never have one.
    pub(super) fn is_cancelled(&self) -> bool {
        let state = self.state.lock();
        state.future.is_none() && state.outcome.is_none()
    }

    /// Polls the future once more. Returns `None` if it is being polled right now, or has not been
    /// polled yet.
    pub(super) fn probe(&self) -> Option<CallProbe> {
        let mut state = self.state.try_lock()?;
        let waker = state.waker.clone()?;

        let (polled, stacks) = await_location::poll_capturing_stacks(&waker, |cx| {
            poll_catching_panic(&mut state.future, cx)
        });
        let stacks = match polled {
            Poll::Pending => Some(stacks),
            Poll::Ready(outcome) => {
                // The future was ready, although nothing had woken its task. Store the outcome, and
                // wake the task.
                state.outcome = Some(outcome);
                waker.wake();
                None
            }
        };
        Some(CallProbe {
            name: self.name.clone(),
            stacks,
        })
    }
}

impl CallProbe {
    /// Describes where the function is waiting, unless its stack shows no location. This resolves
    /// function names, which is slow.
    pub(super) fn describe(self) -> Option<WaitingFunction> {
        let location = match self.stacks {
            Some(stacks) => stacks.trace()?.format_with_callers(),
            None => "and is ready to continue, but nothing has woken its task".to_owned(),
        };
        Some(WaitingFunction {
            name: self.name,
            location,
        })
    }
}

/// Polls the future in `slot`, and drops it once it has finished or panicked. An empty slot stays
/// pending.
fn poll_catching_panic<F: Future<Output = CallResult> + ?Sized>(
    slot: &mut Option<Pin<Box<F>>>,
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
/// that runs these functions, and `closures` are the probes of the async closures.
pub(super) fn await_locations(runtime: &Handle, closures: Vec<CallProbe>) -> Vec<WaitingFunction> {
    // The futures are polled on this thread, and tokio's timers and sockets need their runtime.
    let _entered = runtime.enter();
    let rank_location = rank_await_location();

    let probes = RUNNING_CALLS.probe().into_iter().chain(closures);
    probes
        .filter_map(CallProbe::describe)
        .chain(rank_location)
        .collect()
}
