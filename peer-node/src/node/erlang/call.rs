//! Runs functions for Erlang callers, which receive a term or an exception.
//!
//! A call comes either from the origin over the control connection ([`run`]), or from any node of
//! the cluster through distribution ([`ServedFunctions`]). Both ways lead to [`call`]. A process
//! can be in a cluster without being the peer of an Erlang origin, and then `node` is `None`.

use std::any::Any;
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
use crate::distribution::{self, RpcCall, RpcHandler, RpcOutcome, RpcResponder};
use crate::node::async_call::AsyncCall;
use crate::node::runtime::{self, MAX_HEADER_BYTES, NodeRuntime};
use crate::node::{async_runtime, changed_values};
use crate::protocol::link::blocking::QueueLevel;
use crate::protocol::registry::{
    self, BoxedCallFuture, EncodedCall, Handler, RefusedCall, RemoteFunction,
};
use crate::protocol::wire::message::{CallRefusal, FunctionRef, NO_PAYLOAD, ToOrigin};
use crate::term::reader::Reader;

/// The encoded result of a function, or its exception.
type ResultOrException = Result<Vec<u8>, EncodedException>;

/// How far a Rust function has got when its handler returns.
enum CallProgress {
    /// A synchronous function has returned this encoded result.
    Returned(Vec<u8>),
    /// An async function has not run yet.
    Pending(BoxedCallFuture),
}

/// Runs a function for the origin, and queues its reply. If that fills the queue, the caller must
/// flush it at once. `seq` is the number of the call, or `None` for a cast, which gets no reply.
pub(in crate::node) fn run(
    node: &'static NodeRuntime,
    seq: Option<u64>,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> QueueLevel {
    call(Some(node), function, arguments, move |outcome| {
        if let Some(erlang) = &node.erlang {
            // Send the function's output before its result.
            erlang.console.queue_output(&node.out);
        }
        if let Some(seq) = seq {
            queue_reply(node, seq, outcome);
        }
    });
    node.out.queue_level()
}

/// Queues the outcome of the call `seq`, or a refusal if the outcome does not fit into a frame.
fn queue_reply(node: &NodeRuntime, seq: u64, outcome: ResultOrException) {
    let payload_length = match &outcome {
        Ok(result) => result.len(),
        Err(exception) => exception.reason_and_stack.len(),
    };
    if payload_length + MAX_HEADER_BYTES > node.frame_limit() {
        let refused = ToOrigin::Refused {
            seq,
            refusal: CallRefusal::TooLarge,
            text: "the function's result or exception exceeds the message size limit",
        };
        node.queue(&refused, NO_PAYLOAD);
        return;
    }

    match outcome {
        Ok(result) => {
            node.queue(&ToOrigin::Reply { seq }, &result);
            buffers::recycle(result);
        }
        Err(exception) => {
            let class = exception.class.name();
            node.queue(
                &ToOrigin::Raised { seq, class },
                &exception.reason_and_stack,
            );
        }
    }
}

/// Serves the remote functions of this executable to other nodes in an Erlang cluster.
pub(super) struct ServedFunctions;

impl RpcHandler for ServedFunctions {
    fn run(&self, invocation: RpcCall, responder: RpcResponder) {
        // If the runtime cannot start, return without a reply. The caller then sees the call as
        // killed.
        let Ok(runtime) = async_runtime::get_or_start() else {
            return;
        };

        // Install the hook that records the source locations of panics. This does nothing in a node
        // or a test process, which already has the hook.
        panic::record_panics(PanicOutput::Print);

        let job = move || {
            let _entered = runtime.enter();
            serve_rpc(invocation, responder);
        };
        // If the thread that has read the call may also run it, no other thread has to be woken.
        if distribution::can_run_on_reader() {
            ensure_signal_stack();
            distribution::run_after_reading(Box::new(job));
        } else {
            runtime.spawn_blocking(job);
        }
    }
}

/// Gives the calling thread the stack on which the crash handler reports a stack overflow, unless
/// an earlier call has done so.
fn ensure_signal_stack() {
    // The first access on each thread runs the initializer.
    thread_local!(static INSTALLED: () = os::install_signal_stack());
    INSTALLED.with(|()| {});
}

/// Runs a function for another node of the cluster, and passes the outcome to `responder`.
fn serve_rpc(invocation: RpcCall, responder: RpcResponder) {
    let function =
        FunctionRef::from_erlang(invocation.module.as_str(), invocation.function.as_str());
    let node = runtime::get().filter(|node| node.has_erlang_origin());

    call(node, &function, &invocation.arguments, move |outcome| {
        // Send the function's output before its result.
        if let Some(node) = node
            && let Some(erlang) = &node.erlang
        {
            erlang.console.queue_output(&node.out);
            node.out.flush_if_idle();
        }

        responder.send(match outcome {
            Ok(result) => RpcOutcome::Returned(result),
            Err(exception) => {
                exception_outcome(&exception).unwrap_or_else(|| RpcOutcome::error("badarg"))
            }
        });
    });
    buffers::recycle(invocation.arguments);
}

/// Converts an exception to a distribution outcome, splitting the encoded `{Reason, Stack}` into
/// two terms. Returns `None` if that term cannot be read.
fn exception_outcome(exception: &EncodedException) -> Option<RpcOutcome> {
    let mut reader = Reader::new(&exception.reason_and_stack);
    // Read the header of the tuple. Each `skip` then returns the bytes of one element.
    reader.tuple().ok()?;
    let reason = reader.skip().ok()?;
    let stack = reader.skip().ok()?;

    Some(RpcOutcome::Raised {
        class: exception.class,
        reason: reason.into(),
        stack: stack.into(),
    })
}

/// Calls a Rust function or, if this process is a peer, an emulated Erlang function. Passes the
/// outcome to `on_outcome`, which may run on another thread.
fn call(
    node: Option<&'static NodeRuntime>,
    function: &FunctionRef<'_>,
    arguments: &[u8],
    on_outcome: impl FnOnce(ResultOrException) + Send + 'static,
) {
    // `erlang:apply` stands for a call to another function.
    if let Some(resolved) = resolve_apply(function, arguments) {
        match resolved {
            Ok(target) => {
                let function = FunctionRef::from_erlang(&target.module, &target.name);
                call(node, &function, &target.arguments, on_outcome);
            }
            Err(exception) => on_outcome(Err(exception)),
        }
        return;
    }

    if let Some(node) = node
        && let Some(outcome) = run_built_in(node, function, arguments)
    {
        on_outcome(outcome.map(|result| distribution::encoded::term(&result)));
        return;
    }

    match invoke_handler(node, function, arguments) {
        Ok(CallProgress::Returned(result)) => on_outcome(Ok(result)),
        Ok(CallProgress::Pending(future)) => {
            spawn_call(node, function, arguments, future, on_outcome)
        }
        Err(exception) => on_outcome(Err(exception)),
    }
}

/// Looks up a Rust function, and passes the arguments to its handler.
fn invoke_handler(
    node: Option<&NodeRuntime>,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> Result<CallProgress, EncodedException> {
    let definition = find_with_arity(function, arity(arguments))
        .map_err(|refused| refuse(node, refused, function, arguments))?;

    let request = EncodedCall {
        encoding: Encoding::Term,
        arguments,
        out: Vec::new(),
        function,
        report_change: changed_values::report_in_arguments,
    };
    let result = catch_unwind(AssertUnwindSafe(|| match &definition.handler {
        Handler::Sync(handler) => handler(request).map(CallProgress::Returned),
        Handler::Async(handler) => handler(request).map(CallProgress::Pending),
    }));

    match result {
        Ok(Ok(progress)) => Ok(progress),
        Ok(Err(refused)) => Err(refuse(node, refused, function, arguments)),
        Err(payload) => Err(encode_unwind(payload, function, arguments)),
    }
}

/// Looks up a Rust function. As in Erlang, a function with another arity counts as undefined.
fn find_with_arity(
    function: &FunctionRef<'_>,
    arity: usize,
) -> Result<&'static RemoteFunction, RefusedCall> {
    let definition = registry::find(function)?;
    if definition.arity != arity {
        let text = format!("it is defined as {}", definition.signature);
        return Err(RefusedCall {
            refusal: CallRefusal::Undef,
            text,
        });
    }
    Ok(definition)
}

/// Returns the exception for a refused call. Erlang's `badarg` and `undef` exceptions cannot carry
/// a message, so their explanation is printed as a note.
fn refuse(
    node: Option<&NodeRuntime>,
    RefusedCall { refusal, text }: RefusedCall,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    if matches!(refusal, CallRefusal::BadArg | CallRefusal::Undef) {
        let note = format!("call to `{function}`: {text}");
        if let Some(node) = node {
            node.print_note(&note);
        } else {
            // Fails if standard error is closed.
            let _ = writeln!(std::io::stderr(), "[peer] {note}");
        }
    }

    encode_refusal(refusal, &text, function, arguments)
}

/// Returns the exception for a function that has called `raise` or has panicked.
fn encode_unwind(
    payload: Box<dyn Any + Send>,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    match payload.downcast::<RaisePayload>() {
        Ok(raise) => raise.encode(function, arguments),
        Err(payload) => encode_panic(&panic::from_payload(payload), function, arguments),
    }
}

/// Runs the `future` of an async function on the node's runtime.
fn spawn_call(
    node: Option<&'static NodeRuntime>,
    function: &FunctionRef<'_>,
    arguments: &[u8],
    future: BoxedCallFuture,
    on_outcome: impl FnOnce(ResultOrException) + Send + 'static,
) {
    let runtime = match async_runtime::get_or_start() {
        Ok(runtime) => runtime,
        Err(reason) => {
            let exception = encode_refusal(CallRefusal::NotRun, &reason, function, arguments);
            on_outcome(Err(exception));
            return;
        }
    };

    // `raise` unwinds, and `AsyncCall` would take that for a panic. So catch it first.
    let raised = Arc::new(Mutex::new(None));
    let future = catch_raise(future, Arc::clone(&raised));
    let call = AsyncCall::new(function.to_string(), future);

    // The task needs its own copies of these for the stack of an exception.
    let [module, name] = function.module_and_name().map(str::to_owned);
    let arguments = arguments.to_vec();

    runtime.spawn(async move {
        let result_or_panic = std::future::poll_fn(|cx| call.poll(cx)).await;

        let function = FunctionRef::from_erlang(&module, &name);
        let raised = raised.lock().take();
        let outcome = match (raised, result_or_panic) {
            (Some(raise), _) => Err(raise.encode(&function, &arguments)),
            (None, Ok(Ok(result))) => Ok(result),
            (None, Ok(Err(RefusedCall { refusal, text }))) => {
                Err(encode_refusal(refusal, &text, &function, &arguments))
            }
            (None, Err(panic)) => Err(encode_panic(&panic, &function, &arguments)),
        };

        on_outcome(outcome);
        if let Some(node) = node {
            node.out.flush_if_idle();
        }
    });
}

/// Wraps `future`. If the future raises an Erlang exception, the wrapper stores the exception in
/// `raised`, and completes with an empty result. Ordinary panics propagate.
fn catch_raise(
    mut future: BoxedCallFuture,
    raised: Arc<Mutex<Option<RaisePayload>>>,
) -> BoxedCallFuture {
    Box::pin(std::future::poll_fn(move |cx| {
        let payload = match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx))) {
            Ok(poll) => return poll,
            Err(payload) => payload,
        };

        match payload.downcast::<RaisePayload>() {
            Ok(raise) => {
                *raised.lock() = Some(*raise);
                Poll::Ready(Ok(Vec::new()))
            }
            Err(panic) => resume_unwind(panic),
        }
    }))
}
