//! The I/O thread runs the I/O and the timers of all peers of this process.
//!
//! Because of this thread, a caller that blocks its own runtime does not block any peer, and no
//! public function needs a runtime. The thread starts on first use.
//!
//! Every thread can [`spawn`], wake and [`abort`] the tasks of the I/O thread, even in a
//! thread-local destructor or in an exit handler.

use std::cell::Cell;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::OnceLock;
use std::task::{Context, Poll, Waker};

use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::{AbortHandle, JoinHandle};

use crate::util::timeouts::{self, Deadline};
use crate::util::{shortage, threads, tokio_context};

pub const NAME: &str = "peer-control";

/// After how many polls of tasks the runtime checks for I/O and timers. The number is low, so that
/// one busy peer does not delay the others.
const EVENT_INTERVAL: u32 = 7;

thread_local! {
    /// Unlike the name of a thread, this can still be read in an exit handler.
    static IS_IO_THREAD: Cell<bool> = const { Cell::new(false) };
}

/// Returns the runtime of the I/O thread, and starts the thread if it does not run yet.
pub fn handle() -> &'static Handle {
    static RUNTIME: OnceLock<Handle> = OnceLock::new();
    RUNTIME.get_or_init(start_runtime)
}

/// Whether the caller runs on the I/O thread.
pub fn is_current() -> bool {
    IS_IO_THREAD.get()
}

fn start_runtime() -> Handle {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .event_interval(EVENT_INTERVAL)
        .build()
        .map_err(shortage::explain)
        .unwrap_or_else(|error| panic!("peer: the I/O thread cannot start: {error}"));
    let handle = runtime.handle().clone();

    // The deadline clock never completes, so the runtime keeps running the spawned tasks.
    let run_forever = move || {
        IS_IO_THREAD.set(true);
        runtime.block_on(timeouts::run_deadline_clock())
    };
    if let Err(error) = threads::spawn(NAME, run_forever) {
        panic!("peer: the I/O thread cannot start: {error}");
    }
    handle
}

/// Runs `task` on the I/O thread. The task is boxed, so that tokio's large task code is not
/// compiled once per future type.
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

/// Spawns through `tokio_context`, so that a thread whose thread-locals are destroyed can still
/// spawn and wake the task.
fn spawn_boxed(task: Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
    // The closure is `FnMut`, so it can move the task only out of an `Option`.
    let mut task = Some(tokio_context::wakeable(task));
    let mut spawned = None;
    tokio_context::run_in_context(&mut || {
        if let Some(task) = task.take() {
            spawned = Some(handle().spawn(task));
        }
    });
    spawned.expect("the closure has run once")
}

/// Cancels a task of the I/O thread.
#[expect(clippy::disallowed_methods, reason = "this is its replacement")]
pub fn abort(task: &AbortHandle) {
    tokio_context::run_in_context(&mut || task.abort());
}

/// Cancels a task of the I/O thread when it is dropped.
#[derive(Debug)]
pub struct AbortOnDrop(pub AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        abort(&self.0);
    }
}

/// Runs `task` on the I/O thread. The task continues if the returned future is dropped. The result
/// is `None` if the task did not finish.
pub fn run<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> impl Future<Output = Option<T>> {
    let (result_tx, result_rx) = oneshot::channel();
    spawn(async move {
        // The send fails if the caller has dropped the returned future. The result is not needed in
        // that case.
        let _ = result_tx.send(task.await);
    });
    async move { result_rx.await.ok() }
}

/// Waits until all input that has arrived so far has been read. Call it on the I/O thread.
pub async fn read_pending_input() {
    // The first yield wakes the reading tasks, and the second one lets them read.
    tokio::task::yield_now().await;
    tokio::task::yield_now().await;
}

/// Completes when `flag` is true or its sender is dropped. Use this instead of calling `wait_for`
/// directly, which would compile a copy of `wait_for` for each closure.
pub async fn wait_until_set(flag: &mut watch::Receiver<bool>) {
    // The error is ignored: `wait_for` fails only if the sender was dropped.
    let _ = flag.wait_for(|flag| *flag).await;
}

/// Futures that run concurrently.
pub type PendingFutures<T> = Vec<Pin<Box<dyn Future<Output = T> + Send>>>;

/// Waits until one of `pending` completes, and removes it. Returns `None` if `pending` is empty.
pub async fn next_completed<F: Future + ?Sized>(
    pending: &mut Vec<Pin<Box<F>>>,
) -> Option<F::Output> {
    std::future::poll_fn(|cx| {
        for (index, future) in pending.iter_mut().enumerate() {
            if let Poll::Ready(value) = future.as_mut().poll(cx) {
                drop(pending.swap_remove(index));
                return Poll::Ready(Some(value));
            }
        }

        if pending.is_empty() {
            Poll::Ready(None)
        } else {
            Poll::Pending
        }
    })
    .await
}

/// Waits for `future` until `deadline`, on any executor. Returns `None` if the deadline passes.
pub async fn within<F: Future>(deadline: Deadline, future: F) -> Option<F::Output> {
    let mut timer = pin!(deadline.wait_without_yield());
    let mut future = pin!(future);

    let before_deadline = std::future::poll_fn(|cx: &mut Context<'_>| {
        if let Poll::Ready(value) = future.as_mut().poll(cx) {
            return Poll::Ready(Some(value));
        }
        // An unlimited wait needs no timer.
        if deadline.instant().is_none() {
            return Poll::Pending;
        }
        poll_timer(timer.as_mut(), cx.waker()).map(|()| None)
    });
    if let Some(value) = before_deadline.await {
        return Some(value);
    }

    // The deadline has passed, but data that arrived before it still counts. Let the I/O thread
    // read that data, and then poll the future once more.
    run(read_pending_input()).await;
    std::future::poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(value) => Poll::Ready(Some(value)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

/// Polls `timer` in the context of the I/O thread's runtime, which then drives it.
fn poll_timer(mut timer: Pin<&mut (impl Future<Output = ()> + Send)>, waker: &Waker) -> Poll<()> {
    let mut result = Poll::Pending;
    tokio_context::run_in_context(&mut || {
        let _runtime = handle().enter();
        result = timer.as_mut().poll(&mut Context::from_waker(waker));
    });
    result
}

/// Sleeps for `time`, on any executor. Use it for schedules and pacing, never as a substitute for
/// waiting for an event.
pub async fn sleep(time: std::time::Duration) {
    within(Deadline::after(time), std::future::pending::<()>()).await;
}
