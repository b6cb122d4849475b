//! Runs the closures and plain functions that the origin names by the position of their code.
//!
//! A synchronous one runs like a `#[remote]` function. An async one runs on a local thread, because
//! its future need not be `Send`.
//!
//! `peer-inspect` recognises the thread and the task of a closure by the path of this module. So
//! the functions that enter the user's code are not inlined.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll};
use std::time::Duration;

use peer_base::os::portable_fn::{LocalFuture, PortableFn};
use peer_base::util::buffers;
use peer_base::util::timeouts::Deadline;

use super::async_call::{AsyncCall, CallProbe, ClosureFuture, ResultOrPanic, RunningCalls};
use super::begin_notice::{self, BeginNotice};
use super::local_threads::{self, ThreadLease};
use super::reply::{self, CallOutcome, Caller};
use super::runtime::NodeRuntime;
use super::{cancellation, changed_values, extension, objects};
use crate::diag::panic;
use crate::protocol::link::blocking::QueueLevel;
use crate::protocol::registry::{CallResult, RefusedCall};
use crate::protocol::wire::closure::{ClosureArguments, ClosureCode, ClosureRequest, ObjectCode};
use crate::protocol::wire::message::{CallRefusal, NO_PAYLOAD, ToOrigin};

/// How long a report waits for the local threads. A task of `spawn_local` may be blocking one.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    static RUNNING_CALLS: RunningCalls<ClosureFuture> = const { RunningCalls::new() };
}

/// A call or a cast of a closure.
pub(super) struct ClosureCall<'a> {
    pub(super) reply_to: ReplyTarget,
    pub(super) name: &'a str,
    pub(super) arguments: &'a [u8],
}

#[derive(Clone)]
pub(super) struct ReplyTarget {
    pub(super) node: &'static NodeRuntime,
    pub(super) seq: u64,
    pub(super) caller: Caller,
}

impl ReplyTarget {
    /// The number of the call, or `None` for a cast, whose result is not sent.
    fn call_seq(&self) -> Option<u64> {
        self.caller.seq()
    }

    fn queue(&self, name: &str, outcome: Result<CallOutcome, RefusedCall>) -> QueueLevel {
        let has_ended = !matches!(outcome, Ok(CallOutcome::Spawned));
        if matches!(self.caller, Caller::Cast(_)) && has_ended {
            self.node
                .queue(&ToOrigin::Reply { seq: self.seq }, NO_PAYLOAD);
        }
        reply::queue(self.node, &self.caller, &name, outcome)
    }
}

impl ClosureCall<'_> {
    /// Runs synchronous code on this thread, and queues its reply. Other code is only handed to its
    /// thread, so this method then returns at once.
    pub(super) fn run(&self, code: ClosureCode) -> QueueLevel {
        self.reply_to.queue(self.name, self.invoke(code))
    }

    #[inline(never)]
    fn invoke(&self, code: ClosureCode) -> Result<CallOutcome, RefusedCall> {
        let request = ClosureRequest {
            arguments: ClosureArguments {
                bytes: buffers::copy(self.arguments),
                function: self.name.to_owned(),
                report_change: changed_values::report_in_arguments,
            },
            out: reply::begin(self.reply_to.call_seq()),
        };
        let notice = BeginNotice::take(self.reply_to.node, self.reply_to.call_seq());

        match code {
            ClosureCode::Sync(code) => {
                let function = self.resolve(code)?;
                let _first_step = notice.map(BeginNotice::enter);
                match catch_unwind(AssertUnwindSafe(|| function(request))) {
                    Ok(result) => result.map(CallOutcome::Reply),
                    Err(payload) => Ok(CallOutcome::Panic(panic::from_payload(payload))),
                }
            }
            ClosureCode::Async(code) => {
                let function = self.resolve(code)?;
                let thread = local_threads::lease().map_err(not_run)?;
                self.start(&thread, WhenGivenUp::RunOn, move || {
                    begin_notice::attach(notice, function(request))
                });
                Ok(CallOutcome::Spawned)
            }
            ClosureCode::Object(id, ObjectCode::Exclusive(code)) => {
                let function = self.resolve(code)?;
                let thread = objects::thread_of(id).map_err(not_run)?;
                self.start(&thread, WhenGivenUp::RunOn, move || {
                    let slot = objects::slot_of(id);
                    Box::pin(async move {
                        let future = function((request, slot.write_owned().await));
                        begin_notice::attach(notice, future).await
                    })
                });
                Ok(CallOutcome::Spawned)
            }
            ClosureCode::Object(id, ObjectCode::Shared(code)) => {
                let function = self.resolve(code)?;
                let thread = objects::thread_of(id).map_err(not_run)?;
                self.start(&thread, WhenGivenUp::Cancel, move || {
                    let slot = objects::slot_of(id);
                    Box::pin(async move {
                        let future = function((request, slot.read_owned().await));
                        begin_notice::attach(notice, future).await
                    })
                });
                Ok(CallOutcome::Spawned)
            }
        }
    }

    /// Returns the function, if this node runs the executable of its origin.
    ///
    /// A server that links only this crate is no origin's executable, whatever build id its caller
    /// claims. So nobody can make it run anything but its `#[remote]` functions.
    fn resolve<A: 'static, R: 'static>(
        &self,
        code: PortableFn<A, R>,
    ) -> Result<fn(A) -> R, RefusedCall> {
        let may_be_own_executable =
            extension::is_linked() && !self.reply_to.node.has_erlang_origin();
        if may_be_own_executable && let Some(function) = code.resolve() {
            return Ok(function);
        }

        let reason = "the node and its origin run different executables, so the node does not have \
                      this code";
        Err(RefusedCall {
            refusal: CallRefusal::Undef,
            text: reason.to_owned(),
        })
    }

    /// Creates the future on `thread`, and runs it there. `create_future` runs no code of the user.
    fn start(
        &self,
        thread: &ThreadLease,
        when_given_up: WhenGivenUp,
        create_future: impl FnOnce() -> LocalFuture<CallResult> + Send + 'static,
    ) {
        let reply_to = self.reply_to.clone();
        let name = self.name.to_owned();
        let lease = Arc::clone(thread);

        thread.run(move || {
            let call = RUNNING_CALLS.with(|calls| calls.add(name, create_future()));
            if when_given_up == WhenGivenUp::Cancel {
                let lease = Arc::clone(&lease);
                let call = Arc::clone(&call);
                cancellation::register(reply_to.seq, Box::new(move || cancel(&lease, &call)));
            }
            tokio::task::spawn_local(run_to_end(reply_to, lease, call));
        });
    }
}

/// What becomes of an async call for which the origin no longer waits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WhenGivenUp {
    RunOn,
    Cancel,
}

async fn run_to_end(
    reply_to: ReplyTarget,
    thread: ThreadLease,
    call: Arc<AsyncCall<ClosureFuture>>,
) {
    let ended = std::future::poll_fn(|cx| {
        if call.is_cancelled() {
            return Poll::Ready(None);
        }
        poll(&thread, &call, cx).map(Some)
    });
    let outcome = ended.await;

    let ReplyTarget { node, seq, .. } = reply_to;
    cancellation::unregister(seq);
    if let Some(result_or_panic) = outcome {
        reply_to.queue(call.name(), CallOutcome::of_async(result_or_panic));
    } else {
        node.queue(&ToOrigin::Cancelled { seq }, NO_PAYLOAD);
    }
    node.out.flush();
}

#[inline(never)]
fn poll(
    thread: &ThreadLease,
    call: &AsyncCall<ClosureFuture>,
    cx: &mut Context<'_>,
) -> Poll<ResultOrPanic> {
    thread.while_busy(|| call.poll(cx))
}

/// Records where `call` waits, and drops its future.
#[inline(never)]
fn cancel(thread: &ThreadLease, call: &AsyncCall<ClosureFuture>) {
    thread.while_busy(|| {
        if let Some(wait) = call.probe() {
            cancellation::record_wait(call.name(), wait);
        }
        call.cancel();
    });
}

fn not_run(reason: String) -> RefusedCall {
    RefusedCall {
        refusal: CallRefusal::NotRun,
        text: reason,
    }
}

/// Lets each local thread poll its waiting calls once more, to see where they wait.
pub(super) fn probe_calls() -> Vec<CallProbe> {
    let (probes_tx, probes_rx) = mpsc::channel();
    for thread in local_threads::waiting() {
        let probes_tx = probes_tx.clone();
        thread.run(move || {
            // The send fails if the wait below has timed out.
            let _ = probes_tx.send(RUNNING_CALLS.with(RunningCalls::probe));
        });
    }
    drop(probes_tx);

    let deadline = Deadline::after(PROBE_TIMEOUT);
    let mut probes = Vec::new();
    while let Ok(of_thread) = probes_rx.recv_timeout(deadline.remaining()) {
        probes.extend(of_thread);
    }
    probes
}
