//! Calls functions on other nodes through `erpc`.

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

use super::encoded::atom;
use super::functions::{RpcOutcome, decode_erpc_outcome, execute_call_arguments};
use super::local_node::LocalNode;
use super::process::Process;
use super::process_table::InboxEvent;
use crate::diag::error::{Error, ErrorKind, Exception};
use crate::term::{self, Atom, Pid, Term};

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
    cluster: Arc<LocalNode>,
    node: Atom,
    module: String,
    function: String,
    arguments: Result<Vec<u8>, Error>,
    timeout: Duration,
    result: PhantomData<fn() -> T>,
}

impl<T> RemoteCall<T> {
    pub(super) fn new(
        cluster: Arc<LocalNode>,
        node: &str,
        [module, function]: [&str; 2],
        arguments: Result<Vec<u8>, Error>,
    ) -> Self {
        let (module, function) = (module.to_owned(), function.to_owned());
        let node = Atom::new(node.to_owned());
        Self {
            cluster,
            node,
            module,
            function,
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
            let Self {
                cluster,
                node,
                module,
                function,
                arguments,
                timeout,
                ..
            } = self;
            let operation = format!("call to `{module}:{function}`");
            let failed = |kind, what: String| Error::new(kind, &*operation, what).on(node.as_str());
            match erpc_call(
                cluster,
                None,
                &node,
                [&module, &function],
                &arguments?,
                timeout,
            )
            .await?
            {
                RpcOutcome::Returned(value) => term::decode(&value).map_err(|problem| {
                    let wanted = std::any::type_name::<T>();
                    failed(
                        ErrorKind::Codec,
                        format!(
                            "cannot decode the reply `{}` as `{wanted}`: {problem}",
                            display_term(&value)
                        ),
                    )
                }),
                RpcOutcome::Raised {
                    class,
                    reason,
                    stack,
                } => {
                    let term = |bytes: Vec<u8>| Term::decode(&bytes).unwrap_or(Term::Binary(bytes));
                    let exception = Exception {
                        class,
                        reason: term(reason),
                        stack: term(stack),
                        text: None,
                    };
                    Err(failed(
                        ErrorKind::Raised(Box::new(exception)),
                        String::new(),
                    ))
                }
            }
        })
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

fn display_term(term: &[u8]) -> String {
    Term::decode(term).map_or_else(|problem| problem.to_string(), |term| term.to_string())
}

/// Calls a function on `node` with an encoded argument list, like OTP's `erpc:call/5`. The
/// function's output goes to the group leader `leader`.
pub(crate) async fn erpc_call(
    cluster: Arc<LocalNode>,
    leader: Option<Pid>,
    node: &Atom,
    [module, function]: [&str; 2],
    arguments: &[u8],
    timeout: Duration,
) -> Result<RpcOutcome, Error> {
    let deadline = Deadline::after_unless_debugging(timeout);
    let operation = || format!("call to `{module}:{function}`");
    let late = || Error::timeout(operation(), timeout, "reply").on(node.as_str());
    io_thread::within(deadline, cluster.prepare_to_send(node))
        .await
        .ok_or_else(late)??;
    let mut process = Process::new(cluster.clone());
    let arguments = (4, execute_call_arguments(module, function, arguments));
    cluster.request_spawn(
        process.pid(),
        node,
        ["erpc", "execute_call"],
        arguments,
        true,
        leader,
    );
    match process
        .next(deadline, |event| matches!(event, InboxEvent::Down { .. }))
        .await
    {
        Some(InboxEvent::Down { reason, .. }) if reason == atom("noconnection") => {
            let what = "the connection to the node is lost";
            Err(Error::new(ErrorKind::NoConnection(None), operation(), what).on(node.as_str()))
        }
        Some(InboxEvent::Down { reason, .. }) => Ok(decode_erpc_outcome(&reason)),
        _ => Err(late()),
    }
}

/// Encodes `arguments` as an Erlang list. Also checks that the module and function names in
/// `function` fit in an atom.
pub(super) fn encode_arguments<T: Serialize + ?Sized>(
    function: [&str; 2],
    arguments: &T,
) -> Result<Vec<u8>, Error> {
    let mut list = Vec::new();
    let failed = |kind, problem| Error::new(kind, "calling an Erlang function", problem);
    if let Some(problem) = function.into_iter().find_map(term::too_long) {
        return Err(failed(ErrorKind::BadArg, problem));
    }
    term::append_arguments(arguments, &mut list)
        .map_err(|problem| failed(ErrorKind::Codec, problem.to_string()))?;
    Ok(list)
}
