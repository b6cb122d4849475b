//! Calls functions on other nodes through `erpc`.
//!
//! `erpc` is OTP's module for remote calls. It spawns a process on the other node for each call.

use std::fmt;
use std::future::{Future, IntoFuture};
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::encoded::{atom, decode_or_binary, display_term};
use super::functions::{ErlangFunction, ErpcRequest, RpcOutcome, decode_erpc_outcome};
use super::local_node::LocalNode;
use super::process::Process;
use super::process_table::InboxEvent;
use crate::diag::error::{DetailedKind, Error, Exception};
use crate::term::{self, Atom, Pid};

/// A call to a function on another node, created by [`Node::call`](super::Node::call). Await it to
/// get the result.
///
/// Needs the feature `erlang`.
///
/// The call times out after 5 s, unless [`timeout`](Self::timeout) sets another limit. After a
/// timeout, the function keeps running on the other node.
///
/// ```no_run
/// use peer::erlang::{self, Charlist};
/// # use std::time::Duration;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = erlang::node().start().await?;
/// let call = node.call(
///     "store@localhost",
///     "string",
///     "length",
///     &(Charlist::new("five!"),),
/// );
/// let length: usize = call.timeout(Duration::from_secs(30)).await?;
/// assert_eq!(length, 5);
/// # Ok(()) }
/// ```
#[must_use = "a call is not sent until it is awaited; to send without waiting, use `cast`"]
pub struct RemoteCall<T> {
    local_node: Arc<LocalNode>,
    node: Atom,
    module: String,
    function: String,
    arguments: Result<Vec<u8>, Error>,
    timeout: Duration,
    result: PhantomData<fn() -> T>,
}

impl<T> RemoteCall<T> {
    pub(super) fn new(
        local_node: Arc<LocalNode>,
        node: &str,
        function: ErlangFunction<'_>,
        arguments: Result<Vec<u8>, Error>,
    ) -> Self {
        Self {
            local_node,
            node: Atom::new(node.to_owned()),
            module: function.module.to_owned(),
            function: function.name.to_owned(),
            arguments,
            timeout: CALL_TIMEOUT,
            result: PhantomData,
        }
    }

    /// Sets the time limit of the call, which includes the time to connect to the node. The limit
    /// can be [`UNLIMITED`](crate::UNLIMITED).
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<T: DeserializeOwned + 'static> IntoFuture for RemoteCall<T> {
    type Output = Result<T, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let arguments = self.arguments?;
            let function = ErlangFunction::new(&self.module, &self.function);
            let group_leader = None;
            let outcome = erpc_call(
                self.local_node,
                group_leader,
                &self.node,
                function,
                &arguments,
                self.timeout,
            )
            .await?;

            decode_result(outcome, function).map_err(|error| error.on(self.node.as_str()))
        })
    }
}

/// Converts the outcome of a call to `function` into the value or the error that the user gets.
fn decode_result<T: DeserializeOwned>(
    outcome: RpcOutcome,
    function: ErlangFunction<'_>,
) -> Result<T, Error> {
    match outcome {
        RpcOutcome::Returned(value) => term::decode(&value).map_err(|problem| {
            let reply = display_term(&value);
            let type_name = std::any::type_name::<T>();
            let message = format!("cannot decode the reply `{reply}` as `{type_name}`: {problem}");
            Error::new(DetailedKind::Codec, operation_name(function), message)
        }),
        RpcOutcome::Raised {
            class,
            reason,
            stack,
        } => {
            let exception = Exception {
                class,
                reason: decode_or_binary(reason),
                stack: decode_or_binary(stack),
                text: None,
            };
            let kind = DetailedKind::Raised(Box::new(exception));
            Err(Error::new(kind, operation_name(function), String::new()))
        }
    }
}

impl<T> fmt::Debug for RemoteCall<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node,
            module,
            function,
            ..
        } = self;
        f.debug_struct("RemoteCall")
            .field("node", node)
            .field("module", module)
            .field("function", function)
            .finish()
    }
}

/// Names a call in an error.
fn operation_name(function: ErlangFunction<'_>) -> String {
    format!("call to `{}:{}`", function.module, function.name)
}

/// Calls a function on `node` with an encoded argument list, like OTP's `erpc:call/5`. The
/// function's output goes to `group_leader`. With `None`, this process prints it.
pub(crate) async fn erpc_call(
    local_node: Arc<LocalNode>,
    group_leader: Option<Pid>,
    node: &Atom,
    function: ErlangFunction<'_>,
    arguments: &[u8],
    timeout: Duration,
) -> Result<RpcOutcome, Error> {
    let deadline = Deadline::after_unless_debugging(timeout);
    let timeout_error =
        || Error::timeout(operation_name(function), timeout, "reply").on(node.as_str());
    match io_thread::within(deadline, local_node.prepare_to_send(node)).await {
        Some(result) => result?,
        None => return Err(timeout_error()),
    }

    // A temporary Erlang process monitors the spawned one.
    let mut caller = Process::new(Arc::clone(&local_node));
    let request = ErpcRequest::call(function, arguments);
    local_node.request_spawn(caller.pid(), node, request, group_leader);

    // The outcome arrives as the exit reason of the spawned process.
    let is_down = |event: &InboxEvent| matches!(event, InboxEvent::Down { .. });
    let Some(InboxEvent::Down { reason, .. }) = caller.next(deadline, is_down).await else {
        return Err(timeout_error());
    };
    if reason == atom("noconnection") {
        let error = Error::new(
            DetailedKind::NoConnection(None),
            operation_name(function),
            "the connection to the node is lost",
        );
        return Err(error.on(node.as_str()));
    }
    Ok(decode_erpc_outcome(&reason))
}

/// Encodes `arguments` as an Erlang list. Also checks that the module and function names in
/// `function` fit in an atom.
pub(super) fn encode_arguments<T: Serialize + ?Sized>(
    function: ErlangFunction<'_>,
    arguments: &T,
) -> Result<Vec<u8>, Error> {
    let call_error = |kind, problem| Error::new(kind, "calling an Erlang function", problem);
    for name in [function.module, function.name] {
        if let Some(problem) = term::atom_length_error(name) {
            return Err(call_error(DetailedKind::BadArg, problem));
        }
    }

    let mut list = Vec::new();
    term::append_arguments(arguments, &mut list)
        .map_err(|problem| call_error(DetailedKind::Codec, problem.to_string()))?;
    Ok(list)
}
