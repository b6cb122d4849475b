//! Runs functions for Erlang callers, which receive a term or an exception.

use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::task::Poll;

use peer_base::os;
use peer_base::util::buffers;
use peer_base::util::mutex::Mutex;

use super::built_in::{resolve_apply, run_built_in};
use super::exception::{EncodedException, RaisePayload, arity, encode_panic, encode_refusal};
use crate::api::codec::Encoding;
use crate::diag::panic::{self, PanicOutput};
use crate::distribution::{self, Class, RpcCall, RpcHandler, RpcResponder};
use crate::node::async_call::{self, AsyncCall};
use crate::node::async_runtime;
use crate::node::runtime::{self, NodeRuntime};
use crate::protocol::registry::{self, EncodedCall, Handler};
use crate::protocol::wire::message::{CallRefusal, FunctionRef, ToOrigin};
use crate::term::reader::Reader;

/// An upper bound on the number of bytes that a reply message adds to the result.
const MAX_REPLY_OVERHEAD: usize = 64;

/// The encoded result of a function, or its exception.
pub(in crate::node) type ResultOrException = Result<Vec<u8>, EncodedException>;

/// Runs a function for the origin, and queues its reply. Returns false if the reply must be sent at
/// once.
pub(in crate::node) fn run(
    node: &'static NodeRuntime,
    seq: Option<u64>,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> bool {
    call(Some(node), function, arguments, move |outcome| {
        if let Some(erlang) = &node.erlang {
            // Send the function's output before its result.
            erlang.console.queue_output(&node.out);
        }
        let Some(seq) = seq else { return };
        let length = outcome
            .as_ref()
            .map_or_else(|(_, exception)| exception.len(), Vec::len);
        match outcome {
            _ if length + MAX_REPLY_OVERHEAD > node.frame_limit() => {
                let text = "the function's result or exception exceeds the message size limit";
                node.queue(
                    &ToOrigin::Refused {
                        seq,
                        refusal: CallRefusal::TooLarge,
                        text,
                    },
                    &[],
                );
            }
            Ok(result) => {
                node.queue(&ToOrigin::Reply { seq }, &result);
                buffers::recycle(result);
            }
            Err((class, exception)) => node.queue(&ToOrigin::Raised { seq, class }, &exception),
        }
    });
    node.out.enqueue(|_| {})
}

/// Serves the remote functions of this executable to other nodes in an Erlang cluster.
pub(super) struct ServedFunctions;

impl RpcHandler for ServedFunctions {
    fn run(&self, invocation: RpcCall, done: RpcResponder) {
        // If the runtime cannot start, return without a reply. The caller then sees the call as
        // killed.
        let Ok(runtime) = async_runtime::get_or_start() else {
            return;
        };
        // Install the hook that records the source locations of panics. This does nothing in a node
        // or a test process, which already has the hook.
        panic::record_panics(PanicOutput::Print);
        let run = move || {
            let _entered = runtime.enter();
            let RpcCall {
                module,
                function,
                arguments,
                ..
            } = invocation;
            let function = FunctionRef::Named {
                module: module.as_str(),
                name: function.as_str(),
                signature: "",
            };
            let node = runtime::get().filter(|node| node.erlang.is_some());
            call(node, &function, &arguments, move |outcome| {
                if let Some((node, erlang)) =
                    node.and_then(|node| Some((node, node.erlang.as_ref()?)))
                {
                    erlang.console.queue_output(&node.out);
                    node.out.flush_if_idle();
                }
                done.send(match outcome {
                    Ok(result) => distribution::RpcOutcome::Returned(result),
                    Err((class, exception)) => exception_outcome(class, &exception),
                });
            });
            buffers::recycle(arguments);
        };
        if distribution::can_run_on_reader() {
            thread_local!(static WATCHED: () = os::install_signal_stack());
            WATCHED.with(|()| distribution::run_after_reading(Box::new(run)));
        } else {
            runtime.spawn_blocking(run);
        }
    }
}

/// Converts an exception to a distribution outcome, splitting the encoded `{Reason, Stack}` into
/// two terms.
fn exception_outcome(class: &str, exception: &[u8]) -> distribution::RpcOutcome {
    let mut parts = Reader::new(exception);
    let class = Class::of(class);
    match (parts.tuple(), parts.skip(), parts.skip()) {
        (Ok(_), Ok(reason), Ok(stack)) => distribution::RpcOutcome::Raised {
            class,
            reason: reason.into(),
            stack: stack.into(),
        },
        _ => distribution::RpcOutcome::error("badarg"),
    }
}

/// Calls a Rust function or, if this process is a peer, an emulated Erlang function. Passes the
/// outcome to `done`, which may run on another thread.
pub(super) fn call(
    node: Option<&'static NodeRuntime>,
    function: &FunctionRef<'_>,
    arguments: &[u8],
    done: impl FnOnce(ResultOrException) + Send + 'static,
) {
    match resolve_apply(function, arguments) {
        Some(Ok((module, name, arguments))) => {
            return call(
                node,
                &FunctionRef::Named {
                    module: &module,
                    name: &name,
                    signature: "",
                },
                &arguments,
                done,
            );
        }
        Some(Err(exception)) => return done(Err(exception)),
        None => {}
    }
    if let Some(outcome) = node.and_then(|node| run_built_in(node, function, arguments)) {
        return done(outcome.map(|result| {
            let mut encoded = Vec::new();
            result.append(&mut encoded);
            encoded
        }));
    }
    let refuse = |refusal: CallRefusal, text: &str| {
        // Erlang's `badarg` and `undef` exceptions cannot carry a message, so print the explanation
        // as a note.
        if matches!(refusal, CallRefusal::BadArg | CallRefusal::Undef) {
            let note = format!("call to `{function}`: {text}");
            match node {
                Some(node) => node.print_note(&note),
                // Fails if standard error is closed.
                None => drop(writeln!(std::io::stderr(), "[peer] {note}")),
            }
        }
        encode_refusal(refusal, text, function, arguments)
    };
    let found = match registry::find(function) {
        Ok(found) if found.arity == arity(arguments) => found,
        Ok(found) => {
            return done(Err(refuse(
                CallRefusal::Undef,
                &format!("it is defined as {}", found.signature),
            )));
        }
        Err((refusal, text)) => return done(Err(refuse(refusal, &text))),
    };
    let request = EncodedCall {
        encoding: Encoding::Term,
        arguments,
        out: Vec::new(),
    };
    let failed = |payload: Box<dyn std::any::Any + Send>| match payload.downcast::<RaisePayload>() {
        Ok(raise) => raise.encode(function, arguments),
        Err(payload) => encode_panic(&panic::from_payload(payload), function, arguments),
    };
    match &found.handler {
        Handler::Sync(handler) => match catch_unwind(AssertUnwindSafe(|| handler(request))) {
            Ok(outcome) => done(outcome.map_err(|(refusal, text)| refuse(refusal, &text))),
            Err(payload) => done(Err(failed(payload))),
        },
        Handler::Async(handler) => {
            let future = match catch_unwind(AssertUnwindSafe(|| handler(request))) {
                Ok(Ok(future)) => future,
                Ok(Err((refusal, text))) => return done(Err(refuse(refusal, &text))),
                Err(payload) => return done(Err(failed(payload))),
            };
            let runtime = match async_runtime::get_or_start() {
                Ok(runtime) => runtime,
                Err(why) => return done(Err(refuse(CallRefusal::NotRun, &why))),
            };
            let raised = Arc::default();
            let call = AsyncCall::new(
                function.to_string(),
                catch_raise(future, Arc::clone(&raised)),
            );
            let ([module, name], arguments) = (
                function.module_and_name().map(str::to_owned),
                arguments.to_vec(),
            );
            runtime.spawn(async move {
                let outcome = std::future::poll_fn(|cx| call.poll(cx)).await;
                let function = FunctionRef::Named {
                    module: &module,
                    name: &name,
                    signature: "",
                };
                let raised = raised.lock().take();
                done(match (raised, outcome) {
                    (Some(raise), _) => Err(raise.encode(&function, &arguments)),
                    (None, Ok(outcome)) => outcome.map_err(|(refusal, text)| {
                        encode_refusal(refusal, &text, &function, &arguments)
                    }),
                    (None, Err(panic)) => Err(encode_panic(&panic, &function, &arguments)),
                });
                if let Some(node) = node {
                    node.out.flush_if_idle();
                }
            });
        }
    }
}

/// Wraps `future`. If the future raises an Erlang exception, the wrapper stores the exception in
/// `raised` and completes. Ordinary panics propagate.
fn catch_raise(
    mut future: async_call::BoxedCallFuture,
    raised: Arc<Mutex<Option<RaisePayload>>>,
) -> async_call::BoxedCallFuture {
    Box::pin(std::future::poll_fn(move |cx| {
        catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx))).unwrap_or_else(|payload| {
            let raise = payload
                .downcast()
                .unwrap_or_else(|panic| resume_unwind(panic));
            *raised.lock() = Some(*raise);
            Poll::Ready(Ok(Vec::new()))
        })
    }))
}
