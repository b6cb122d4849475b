//! Runs a function for the origin, and sends the reply. This module also answers the origin's
//! queries for a failure report.
//!
//! The origin numbers its calls and queries, and the reply repeats that number, `seq`. A cast is a
//! call without a reply, so its `seq` is `None`.
//!
//! `peer-inspect` recognises a running call by the path of this module, and the task of an async
//! call by the name of [`start`].
//!
//! A *typed* call names its function by the Rust type name, and an `apply` by module and name. A
//! *refusal* is any answer other than a result or a panic, even if the function has run.

use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use peer_base::os;
use peer_base::text::truncate;
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, THREAD_STOP_TIMEOUT};

use super::async_call::{self, AsyncCall};
use super::async_runtime;
use super::runtime::NodeRuntime;
use crate::api::codec::{self, Encoding};
use crate::api::value;
use crate::diag::panic;
use crate::protocol::link::blocking::QueueLevel;
use crate::protocol::registry::{self, BoxedCallFuture, EncodedCall, Handler, RefusedCall};
use crate::protocol::wire::frame;
use crate::protocol::wire::message::{self, CallRefusal, FunctionRef, NO_PAYLOAD, ToOrigin};

const INITIAL_REPLY_CAPACITY: usize = 64;

enum CallOutcome {
    /// The reply frame, with its length field not filled in yet. For a cast, this is the encoded
    /// result, which is not sent.
    Reply(Vec<u8>),
    Panic(panic::RemotePanic),
    /// The function is async. Its task sends the reply later.
    Spawned,
}

/// Tells the origin that the node cannot run a call or a cast.
pub(super) fn refuse(node: &NodeRuntime, seq: Option<u64>, reason: &str) {
    let Some(seq) = seq else {
        node.report_lost(&format!("cannot run a cast: {reason}"));
        return;
    };

    let message = ToOrigin::Refused {
        seq,
        refusal: CallRefusal::NotRun,
        text: reason,
    };
    node.send(&message, NO_PAYLOAD);
}

/// Runs `function`, and queues its reply. If that fills the queue, the caller must flush the reply
/// at once, instead of batching it with the next reply.
pub(super) fn run(
    node: &'static NodeRuntime,
    seq: Option<u64>,
    function: &FunctionRef<'_>,
    encoding: Encoding,
    arguments: &[u8],
) -> QueueLevel {
    if node.has_erlang_origin() {
        return super::erlang::run(node, seq, function, arguments);
    }

    let outcome = invoke(node, seq, function, encoding, arguments);
    queue_reply(node, seq, function, outcome)
}

/// Looks `function` up. Runs it on this thread if it is synchronous, and spawns it otherwise.
fn invoke(
    node: &'static NodeRuntime,
    seq: Option<u64>,
    function: &FunctionRef<'_>,
    encoding: Encoding,
    arguments: &[u8],
) -> Result<CallOutcome, RefusedCall> {
    check_same_build(node, function)?;
    let definition = registry::find(function)?;

    // The handler appends the function's result to the header of the reply.
    let mut reply = Vec::with_capacity(INITIAL_REPLY_CAPACITY);
    if let Some(seq) = seq {
        frame::begin(&mut reply);
        message::append_header(&ToOrigin::Reply { seq }, &mut reply);
    }
    let request = EncodedCall {
        encoding,
        arguments,
        out: reply,
    };

    // The handler of an async function only decodes the arguments, but that can panic, too.
    match &definition.handler {
        Handler::Sync(handler) => match catch_unwind(AssertUnwindSafe(|| handler(request))) {
            Ok(Ok(reply)) => Ok(CallOutcome::Reply(reply)),
            Ok(Err(refused)) => Err(explain_refusal(refused, function, definition.signature)),
            Err(payload) => Ok(CallOutcome::Panic(panic::from_payload(payload))),
        },
        Handler::Async(handler) => match catch_unwind(AssertUnwindSafe(|| handler(request))) {
            Ok(Ok(future)) => start(node, seq, function.to_string(), future),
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
    seq: Option<u64>,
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
        let outcome = match result_or_panic {
            Ok(result) => result.map(CallOutcome::Reply),
            Err(panic) => Ok(CallOutcome::Panic(panic)),
        };
        queue_reply(node, seq, &call.name(), outcome);
        node.out.flush();
    });
    Ok(CallOutcome::Spawned)
}

/// Queues the message that tells the origin the outcome of its call to the function `name`.
fn queue_reply(
    node: &NodeRuntime,
    seq: Option<u64>,
    name: &dyn Display,
    outcome: Result<CallOutcome, RefusedCall>,
) -> QueueLevel {
    let Some(seq) = seq else {
        report_if_cast_failed(node, name, outcome);
        return QueueLevel::HasRoom;
    };

    match outcome {
        Ok(CallOutcome::Reply(frame)) => queue_result(node, seq, frame),
        Ok(CallOutcome::Panic(panic)) => queue_panic(node, seq, panic),
        Ok(CallOutcome::Spawned) => QueueLevel::HasRoom,
        Err(RefusedCall { refusal, text }) => queue_refusal(node, seq, refusal, &text),
    }
}

/// Tells the origin if a cast was refused or has returned an `Err`. No caller would see that.
fn report_if_cast_failed(
    node: &NodeRuntime,
    name: &dyn Display,
    outcome: Result<CallOutcome, RefusedCall>,
) {
    match outcome {
        Ok(CallOutcome::Reply(result)) if value::is_err(&result) => {
            let error = value::describe(&result);
            node.report_lost(&format!("cast to `{name}`: it returned {error}"));
        }
        // A cast needs no result. A panic has been printed, and the origin reads it on the console.
        Ok(_) => {}
        Err(RefusedCall { text, .. }) => node.report_lost(&format!("cast to `{name}`: {text}")),
    }
}

/// Completes and queues the reply `frame`, or a refusal if the frame is too long.
fn queue_result(node: &NodeRuntime, seq: u64, mut frame: Vec<u8>) -> QueueLevel {
    let limit = node.frame_limit();
    if let Err(length) = frame::finish(&mut frame, limit) {
        let text = format!(
            "the function's result has {length} bytes, and the limit is {limit}: raise the option \
             `frame_limit`"
        );
        return queue_refusal(node, seq, CallRefusal::TooLarge, &text);
    }

    node.out.enqueue(|queue| {
        if queue.is_empty() && frame.len() > queue.capacity() {
            // A large frame becomes the queue's new buffer, which avoids copying the frame.
            *queue = frame;
        } else {
            queue.extend_from_slice(&frame);
        }
    })
}

fn queue_panic(node: &NodeRuntime, seq: u64, panic: panic::RemotePanic) -> QueueLevel {
    let reply = ToOrigin::Panic { seq, panic };
    node.out.enqueue(|queue| {
        let appended = message::append(queue, node.frame_limit(), &reply, NO_PAYLOAD);
        if appended.is_err() {
            // A panic message that exceeds the frame limit cannot be sent. Send `Refused` instead,
            // so that the origin still gets an answer.
            let refused = ToOrigin::Refused {
                seq,
                refusal: CallRefusal::TooLarge,
                text: "the function panicked with a message that exceeds the limit on the size of \
                       messages (the option `frame_limit`)",
            };
            queue.extend_from_slice(&message::to_frame(&refused));
        }
    })
}

fn queue_refusal(node: &NodeRuntime, seq: u64, refusal: CallRefusal, text: &str) -> QueueLevel {
    let text = truncate::prefix(text, node.payload_limit());
    let frame = message::to_frame(&ToOrigin::Refused { seq, refusal, text });
    node.out.enqueue(|queue| queue.extend_from_slice(&frame))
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
        Some(runtime) => async_call::await_locations(runtime.handle()),
        None => Vec::new(),
    };
    codec::to_postcard_vec(&locations)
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
