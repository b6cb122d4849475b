//! Runs a function for the origin, and sends the reply. This module also answers the origin's
//! queries for a failure report.
//!
//! `peer-inspect` recognises a running call by the path of this module, and the task of an async
//! call by the name of [`start`].
//!
//! A *typed* call names its function by the Rust type name, and an `apply` by module and name.

use std::panic::{AssertUnwindSafe, catch_unwind};

use peer_base::os;
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, THREAD_STOP_TIMEOUT};

use super::async_call::{self, AsyncCall};
use super::begin_notice::BeginNotice;
use super::reply::{self, CallOutcome, Caller};
use super::runtime::NodeRuntime;
use super::{async_runtime, cancellation, changed_values, closure};
use crate::api::codec::{self, Encoding};
use crate::diag::panic;
use crate::protocol::link::blocking::QueueLevel;
use crate::protocol::registry::{self, BoxedCallFuture, EncodedCall, Handler, RefusedCall};
use crate::protocol::wire::message::{CallRefusal, FunctionRef, NO_PAYLOAD, ToOrigin};

/// Runs `function`, and queues its reply. If that fills the queue, the caller must flush the reply
/// at once, instead of batching it with the next reply.
pub(super) fn run(
    node: &'static NodeRuntime,
    caller: &Caller,
    function: &FunctionRef<'_>,
    encoding: Encoding,
    arguments: &[u8],
) -> QueueLevel {
    if node.has_erlang_origin() {
        return super::erlang::run(node, caller.seq(), function, arguments);
    }

    let outcome = invoke(node, caller, function, encoding, arguments);
    reply::queue(node, caller, function, outcome)
}

/// Looks `function` up. Runs it on this thread if it is synchronous, and spawns it otherwise.
fn invoke(
    node: &'static NodeRuntime,
    caller: &Caller,
    function: &FunctionRef<'_>,
    encoding: Encoding,
    arguments: &[u8],
) -> Result<CallOutcome, RefusedCall> {
    let notice = BeginNotice::take(node, caller.seq());
    check_same_build(node, function)?;
    let definition = registry::find(function)?;

    let request = EncodedCall {
        encoding,
        arguments,
        out: reply::begin(caller.seq()),
        function,
        report_change: changed_values::report_in_arguments,
    };

    // The handler of an async function only decodes the arguments, but that can panic, too.
    match &definition.handler {
        Handler::Sync(handler) => {
            let _first_step = notice.map(BeginNotice::enter);
            match catch_unwind(AssertUnwindSafe(|| handler(request))) {
                Ok(Ok(reply)) => Ok(CallOutcome::Reply(reply)),
                Ok(Err(refused)) => Err(explain_refusal(refused, function, definition.signature)),
                Err(payload) => Ok(CallOutcome::Panic(panic::from_payload(payload))),
            }
        }
        Handler::Async(handler) => match catch_unwind(AssertUnwindSafe(|| handler(request))) {
            Ok(Ok(mut future)) => {
                if let Some(notice) = notice {
                    future = Box::pin(notice.run(future));
                }
                start(node, caller.clone(), function.to_string(), future)
            }
            Ok(Err(refused)) => Err(explain_refusal(refused, function, definition.signature)),
            Err(payload) => Ok(CallOutcome::Panic(panic::from_payload(payload))),
        },
    }
}

/// Refuses a typed call if the origin runs a different build. In another build, the same name could
/// refer to a different function or to different types.
fn check_same_build(node: &NodeRuntime, function: &FunctionRef<'_>) -> Result<(), RefusedCall> {
    if matches!(function, FunctionRef::Typed(_)) && node.spec.build != os::build_id() {
        let text = "the node and its origin run different executables: call the function by name \
                    with `apply`";
        return Err(RefusedCall {
            refusal: CallRefusal::Undef,
            text: text.to_owned(),
        });
    }
    Ok(())
}

/// Runs an async function on the node's runtime.
fn start(
    node: &'static NodeRuntime,
    caller: Caller,
    name: String,
    future: BoxedCallFuture,
) -> Result<CallOutcome, RefusedCall> {
    let runtime = match async_runtime::get_or_start() {
        Ok(runtime) => runtime,
        Err(reason) => {
            panic::ignore_panic(|| drop(future));
            return Err(RefusedCall {
                refusal: CallRefusal::NotRun,
                text: reason,
            });
        }
    };

    let call = AsyncCall::new(name, future);
    runtime.spawn(async move {
        let result_or_panic = std::future::poll_fn(|cx| call.poll(cx)).await;
        let outcome = CallOutcome::of_async(result_or_panic);
        reply::queue(node, &caller, &call.name(), outcome);
        node.out.flush();
    });
    Ok(CallOutcome::Spawned)
}

/// Adds the function's signatures to the text of a refusal, if the arguments could not be decoded.
fn explain_refusal(
    refused: RefusedCall,
    function: &FunctionRef<'_>,
    defined_as: &str,
) -> RefusedCall {
    if refused.refusal != CallRefusal::BadArg {
        return refused;
    }

    let problem = &refused.text;
    let text = match function {
        FunctionRef::Named { signature, .. } => format!(
            "cannot decode the arguments: {problem}\ncalled as {signature}\ndefined as {defined_as}"
        ),
        FunctionRef::Typed(_) => {
            format!("cannot decode the arguments: {problem}\ndefined as {defined_as}")
        }
    };
    RefusedCall {
        refusal: CallRefusal::BadArg,
        text,
    }
}

/// Answers the origin's query `seq` with the bytes that `find_answer` returns. That function runs
/// on another thread, because resolving the names of stack frames may take a second. If no thread
/// can be started, the answer is empty. An answer that does not fit into one frame is silently
/// truncated.
pub(super) fn answer_query(
    node: &'static NodeRuntime,
    seq: u64,
    find_answer: impl FnOnce() -> Vec<u8> + Send + 'static,
) {
    let spawned = threads::spawn("peer-answer", move || {
        let mut answer = find_answer();
        answer.truncate(node.payload_limit());
        node.send(&ToOrigin::Reply { seq }, &answer);
    });
    if spawned.is_err() {
        node.send(&ToOrigin::Reply { seq }, NO_PAYLOAD);
    }
}

/// Returns an encoded list that says where each async function is waiting. To find out, it polls
/// the user's futures.
pub(super) fn encode_await_locations() -> Vec<u8> {
    let locations = match async_runtime::get_if_started() {
        Some(runtime) => async_call::await_locations(runtime.handle(), closure::probe_calls()),
        None => Vec::new(),
    };
    codec::to_postcard_vec(&locations)
}

/// Encodes where the cancelled calls have waited.
pub(super) fn encode_cancelled_locations() -> Vec<u8> {
    codec::to_postcard_vec(&cancellation::locations())
}

/// Copies the stacks of all other threads, and encodes them. The origin requests this if it cannot
/// attach to this process to read the stacks itself.
pub(super) fn encode_stacks() -> Vec<u8> {
    os::copy_other_stacks(Deadline::after(THREAD_STOP_TIMEOUT))
        .map(|stacks| codec::to_postcard_vec(&stacks))
        .unwrap_or_default()
}

/// Encodes whether the user's code caught the most recent panic at `location`. Any answer that is
/// not empty means that it did.
pub(super) fn encode_is_caught(location: &str) -> Vec<u8> {
    if panic::is_caught(location) {
        vec![0]
    } else {
        Vec::new()
    }
}
