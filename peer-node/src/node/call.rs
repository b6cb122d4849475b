//! Runs a function for the origin, and sends the reply.

use std::panic::{AssertUnwindSafe, catch_unwind};

use peer_base::os;
use peer_base::text::truncate;
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, THREAD_STOP_TIMEOUT};

use super::async_call::{self, AsyncCall};
use super::async_runtime;
use super::runtime::{MAX_HEADER_BYTES, NodeRuntime};
use crate::api::codec::{self, Encoding};
use crate::api::value;
use crate::diag::panic;
use crate::protocol::registry::{self, EncodedCall, Handler};
use crate::protocol::wire::frame;
use crate::protocol::wire::message::{self, CallRefusal, FunctionRef, ToOrigin};

pub(super) fn refuse(node: &NodeRuntime, seq: Option<u64>, why: &str) {
    match seq {
        Some(seq) => node.send(
            &ToOrigin::Refused {
                seq,
                refusal: CallRefusal::NotRun,
                text: why,
            },
            &[],
        ),
        None => node.report_lost(&format!("cannot run a cast: {why}")),
    }
}

/// Runs `function`, and queues its reply. Returns false if the caller must flush the reply at once,
/// instead of batching it with the next reply.
pub(super) fn run(
    node: &'static NodeRuntime,
    seq: Option<u64>,
    function: &FunctionRef<'_>,
    encoding: Encoding,
    arguments: &[u8],
) -> bool {
    if node.erlang.is_some() {
        return super::erlang::run(node, seq, function, arguments);
    }
    let outcome = check_same_build(node, function)
        .and_then(|()| registry::find(function))
        .and_then(|found| {
            let mut out = Vec::with_capacity(64);
            if let Some(seq) = seq {
                frame::begin(&mut out);
                message::append_header(&ToOrigin::Reply { seq }, &mut out);
            }
            let request = EncodedCall {
                encoding,
                arguments,
                out,
            };
            let refused = |(refusal, problem)| {
                (
                    refusal,
                    explain_refusal(refusal, function, found.signature, problem),
                )
            };
            match &found.handler {
                Handler::Sync(handler) => match catch_unwind(AssertUnwindSafe(|| handler(request)))
                {
                    Ok(answer) => answer.map(CallOutcome::Reply).map_err(refused),
                    Err(payload) => Ok(CallOutcome::Panic(panic::from_payload(payload))),
                },
                Handler::Async(handler) => {
                    let name = function.to_string();
                    match catch_unwind(AssertUnwindSafe(|| handler(request))) {
                        Ok(answer) => answer
                            .map_err(refused)
                            .and_then(|future| start(node, seq, name, future)),
                        Err(payload) => Ok(CallOutcome::Panic(panic::from_payload(payload))),
                    }
                }
            }
        });
    queue_reply(node, seq, function, outcome)
}

/// Refuses a typed call if the origin runs a different build. In another build, the same name could
/// refer to a different function or to different types.
fn check_same_build(
    node: &NodeRuntime,
    function: &FunctionRef<'_>,
) -> Result<(), (CallRefusal, String)> {
    match function {
        FunctionRef::Typed(_) if node.spec.build != os::build_id() => Err((
            CallRefusal::Undef,
            "the node and its origin run different executables: call the function by name with \
             `apply`"
                .to_owned(),
        )),
        _ => Ok(()),
    }
}

/// Answers the origin's request `seq` with the bytes that `find` returns. `find` runs on another
/// thread, because resolving the names of stack frames may take a second.
pub(super) fn answer_query(
    node: &'static NodeRuntime,
    seq: u64,
    find: impl FnOnce() -> Vec<u8> + Send + 'static,
) {
    let send = move |found: &[u8]| node.send(&ToOrigin::Reply { seq }, found);
    let longest = node.frame_limit().saturating_sub(MAX_HEADER_BYTES);
    let find = move || {
        let mut found = find();
        found.truncate(longest);
        send(&found);
    };
    if threads::spawn("peer-answer", find).is_err() {
        send(&[]);
    }
}

fn truncate_to_frame(text: &str, limit: usize) -> &str {
    truncate::prefix(text, limit.saturating_sub(MAX_HEADER_BYTES))
}

enum CallOutcome {
    /// The reply frame, with its length field not filled in yet. For a cast, this is the encoded
    /// result, which is not sent.
    Reply(Vec<u8>),
    Panic(panic::RemotePanic),
    Spawned,
}

/// Runs an async function on the node's runtime.
fn start(
    node: &'static NodeRuntime,
    seq: Option<u64>,
    name: String,
    future: async_call::BoxedCallFuture,
) -> Result<CallOutcome, (CallRefusal, String)> {
    let runtime = match async_runtime::get_or_start() {
        Ok(runtime) => runtime,
        Err(why) => {
            panic::ignore_drop_panic(|| drop(future));
            return Err((CallRefusal::NotRun, why));
        }
    };
    let call = AsyncCall::new(name, future);
    runtime.spawn(async move {
        let outcome = std::future::poll_fn(|cx| call.poll(cx)).await;
        let outcome = match outcome {
            Ok(answer) => answer.map(CallOutcome::Reply),
            Err(panic) => Ok(CallOutcome::Panic(panic)),
        };
        queue_reply(node, seq, &call.name(), outcome);
        node.out.flush();
    });
    Ok(CallOutcome::Spawned)
}

/// Returns an encoded list that says where each async function is waiting. To find out, it polls
/// the user's futures.
pub(super) fn encode_await_locations() -> Vec<u8> {
    codec::to_postcard_vec(
        &async_runtime::get_if_started()
            .map(|runtime| async_call::await_locations(runtime.handle()))
            .unwrap_or_default(),
    )
}

/// Copies the stacks of all other threads, and encodes them. The origin requests this if it cannot
/// attach to this process to read the stacks itself.
pub(super) fn encode_stacks() -> Vec<u8> {
    os::copy_other_stacks(Deadline::after(THREAD_STOP_TIMEOUT))
        .map(|copy| codec::to_postcard_vec(&copy))
        .unwrap_or_default()
}

/// Queues the reply. Returns false if the caller must flush it at once.
fn queue_reply(
    node: &NodeRuntime,
    seq: Option<u64>,
    name: &dyn std::fmt::Display,
    outcome: Result<CallOutcome, (CallRefusal, String)>,
) -> bool {
    let limit = node.frame_limit();
    let (refusal, text) = match (seq, outcome) {
        (None, Ok(CallOutcome::Reply(result))) if value::is_err(&result) => {
            node.report_lost(&format!(
                "cast to `{name}`: it returned {}",
                value::describe(&result)
            ));
            return true;
        }
        // A cast needs no result. Its panic has been printed, and the origin reads it there.
        (_, Ok(CallOutcome::Spawned)) | (None, Ok(_)) => return true,
        (Some(_), Ok(CallOutcome::Reply(mut frame))) => match frame::finish(&mut frame, limit) {
            // If the queue is empty, a large frame becomes the queue's new buffer. This avoids
            // copying the frame.
            Ok(()) => {
                return node.out.enqueue(|queue| {
                    match queue.is_empty() && frame.len() > queue.capacity() {
                        true => *queue = frame,
                        false => queue.extend_from_slice(&frame),
                    }
                });
            }
            Err(length) => (
                CallRefusal::TooLarge,
                format!(
                    "the function's result has {length} bytes, and the limit is {limit}: raise the \
                     option `frame_limit`"
                ),
            ),
        },
        (Some(seq), Ok(CallOutcome::Panic(panic))) => {
            return node.out.enqueue(|queue| {
                // A panic message that exceeds the frame limit cannot be sent. Send `Refused`
                // instead, so that the origin still gets an answer.
                if message::append(
                    queue,
                    limit,
                    &ToOrigin::Panic {
                        seq,
                        panic: panic.clone(),
                    },
                    &[],
                )
                .is_err()
                {
                    let text = "the function panicked with a message that exceeds the limit on the \
                                size of messages (the option `frame_limit`)";
                    queue.extend_from_slice(&message::to_frame(&ToOrigin::Refused {
                        seq,
                        refusal: CallRefusal::TooLarge,
                        text,
                    }));
                }
            });
        }
        (None, Err((_, text))) => {
            node.report_lost(&format!("cast to `{name}`: {text}"));
            return true;
        }
        (Some(_), Err(refused)) => refused,
    };
    let seq = seq.unwrap_or_default();
    let text = truncate_to_frame(&text, limit);
    node.out.enqueue(|queue| {
        queue.extend_from_slice(&message::to_frame(&ToOrigin::Refused {
            seq,
            refusal,
            text,
        }))
    })
}

/// Builds the text that explains why the node refused a call. If the arguments could not be
/// decoded, the text includes the function signatures.
fn explain_refusal(
    refusal: CallRefusal,
    function: &FunctionRef<'_>,
    signature: &str,
    problem: String,
) -> String {
    match (refusal, function) {
        (
            CallRefusal::BadArg,
            FunctionRef::Named {
                signature: wanted, ..
            },
        ) => {
            format!(
                "cannot decode the arguments: {problem}\ncalled as {wanted}\ndefined as {signature}"
            )
        }
        (CallRefusal::BadArg, FunctionRef::Typed(_)) => format!(
            "cannot decode the arguments: {problem}\ndefined as \
            {signature}"
        ),
        _ => problem,
    }
}
