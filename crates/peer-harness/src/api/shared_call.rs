//! The call of a shared function: it asks the function's host, and makes the calling test a user of
//! its servers.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peer_base::util::{io_thread, threads};
use peer_node::diag::error::{Error, ErrorKind};
use peer_report::problem::Problem;
use peer_runtime::scope::{self, Scope};
use tokio::sync::oneshot;

use super::skip::skip;
use crate::context::concurrent;
use crate::declare::{Arguments, Encoded, SharedFunction};
use crate::ending;
use crate::run::shared::wire::{Address, Opened, Request};
use crate::run::shared::{Client, files, uses};
use crate::run::{self, Cancel};

/// How many times its own limit a function may take, with its builds and its calls, before that
/// counts for a calling one.
const NESTED: f64 = 10.0;

/// In the host of a shared function, the test that has called it first.
pub(crate) static FIRST_CALLER: OnceLock<String> = OnceLock::new();

/// Returns the encoded result of `function`. Generated code calls it.
pub async fn call_shared(
    function: &'static SharedFunction,
    arguments: Vec<Encoded>,
) -> Result<Vec<u8>, Error> {
    if peer_node::is_node() {
        let error = function.error(ErrorKind::NoScope, "a node cannot call it");
        return Err(error.hint("call it in the test, and pass its result to the node"));
    }
    let arguments =
        Result::from_iter(arguments).map_err(|why| function.error(ErrorKind::Codec, why))?;
    let scope = scope::checked(&format!("the shared function `{}`", function.name))?;
    let (done, reply) = oneshot::channel();
    let ask = move || drop(done.send(ask(function, arguments, &scope)));
    // A thread of the test could pass its test network on to the host. If no thread starts, the
    // reply is missing.
    io_thread::spawn(async { drop(threads::spawn("peer-shared", ask)) });
    match reply
        .await
        .unwrap_or_else(|_| Err(Problem::NotRun("no thread could be started".to_owned())))
    {
        Ok(value) => Ok(value),
        Err(Problem::Skipped(why)) if scope::entered().is_some() => skip(why),
        Err(Problem::Skipped(why)) => Err(function
            .error(ErrorKind::Returned, format!("it has skipped: {why}"))
            .hint("only a `#[peer_test]` can skip")),
        Err(problem) => Err(function.error(ErrorKind::Returned, problem)),
    }
}

fn ask(function: &SharedFunction, arguments: Arguments, scope: &Scope) -> Result<Vec<u8>, Problem> {
    let (id, test) = (
        function.id(),
        FIRST_CALLER
            .get()
            .map_or(scope.name(), String::as_str)
            .to_owned(),
    );
    let address = Address {
        name: function.name.to_owned(),
        socket: files::of_call(function, &arguments),
        is_hook: false,
    };
    let open = || {
        Client::open(
            address,
            &id,
            &Request::Open {
                test: Some(test),
                arguments,
            },
            &Cancel::default(),
        )
    };
    // The function has its own time limit. In a host, the wait counts in the end, so that a cycle
    // of calls times out.
    let of_host = |_| run::scaled(function.timetrap.unwrap_or(run::TIMETRAP), NESTED);
    let (client, opened) = scope
        .time_off()
        .up_to(FIRST_CALLER.get().map_or(Duration::MAX, of_host), open)?;
    let result = match opened {
        Opened::Ready(value, _) => Ok(value),
        Opened::Refused(remote) => Err(remote.problem().unwrap_or(Problem::Interrupted)),
        Opened::FailedBefore { test, headline } => {
            // Their output would repeat the error in each report.
            uses::forget_functions(scope);
            return Err(Problem::error(format!(
                "{headline}\nthe whole error is in the output of `{test}`"
            )));
        }
    };
    uses::add(scope, Arc::new(client));
    result
}

/// Says that the lines with `text` in the output of shared servers are about the calling test. The
/// reports of other tests then leave those lines out, unless the server has crashed.
///
/// Needs the feature `test`.
///
/// Call it after the shared function, with a unique name that the server logs. Outside a test, it
/// does nothing.
///
/// ```
/// let queue = format!("{}-orders", peer::random_name("queue"));
/// peer::claim_output(&queue);
/// ```
pub fn claim_output(text: impl Into<String>) {
    let scope = scope::scope();
    if [concurrent::scopes(), ending::plain_tests()]
        .concat()
        .iter()
        .any(|test| test.id() == scope.id())
    {
        uses::claim(&scope, text.into());
    }
}
