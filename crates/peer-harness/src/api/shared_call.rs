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
use crate::declare::{Encoded, EncodedArguments, SharedFunction};
use crate::exit_handler;
use crate::run::shared::wire::{FixtureAddress, FixtureRequest, OpenReply};
use crate::run::shared::{FixtureClient, files, used_fixtures};
use crate::run::{self, CancelToken};

/// How many times its own limit a function may take, with its builds and its calls, before that
/// counts for a calling one.
const NESTED_CALL_LIMIT_FACTOR: f64 = 10.0;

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
    let scope = scope::require_open(&format!("the shared function `{}`", function.name))?;
    let (done, reply) = oneshot::channel();
    let ask = move || drop(done.send(call_in_fixture_process(function, arguments, &scope)));
    // A thread of the test could pass its test network on to the host. If no thread starts, the
    // reply is missing.
    io_thread::spawn(async { drop(threads::spawn("peer-shared", ask)) });
    match reply
        .await
        .unwrap_or_else(|_| Err(Problem::NotRun("no thread could be started".to_owned())))
    {
        Ok(value) => Ok(value),
        Err(Problem::Skipped(why)) if scope::entered_scope().is_some() => skip(why),
        Err(Problem::Skipped(why)) => Err(function
            .error(ErrorKind::Returned, format!("it has skipped: {why}"))
            .hint("only a `#[peer_test]` can skip")),
        Err(problem) => Err(function.error(ErrorKind::Returned, problem)),
    }
}

fn call_in_fixture_process(
    function: &SharedFunction,
    arguments: EncodedArguments,
    scope: &Scope,
) -> Result<Vec<u8>, Problem> {
    let (id, test) = (
        function.id(),
        FIRST_CALLER
            .get()
            .map_or(scope.name(), String::as_str)
            .to_owned(),
    );
    let address = FixtureAddress {
        name: function.name.to_owned(),
        socket: files::function_socket(function, &arguments),
        is_hook: false,
    };
    let open = || {
        FixtureClient::open(
            address,
            &id,
            &FixtureRequest::Open {
                test: Some(test),
                arguments,
            },
            &CancelToken::default(),
        )
    };
    // The function has its own time limit. In a host, the wait counts in the end, so that a cycle
    // of calls times out.
    let of_host = |_| {
        run::scale_time_limit(
            function.timetrap.unwrap_or(run::DEFAULT_TIMETRAP),
            NESTED_CALL_LIMIT_FACTOR,
        )
    };
    let (client, opened) = scope
        .excluded_time()
        .exclude_up_to(FIRST_CALLER.get().map_or(Duration::MAX, of_host), open)?;
    let result = match opened {
        OpenReply::Ready(value, _) => Ok(value),
        OpenReply::Refused(remote) => Err(remote.problem().unwrap_or(Problem::Interrupted)),
        OpenReply::FailedBefore { test, headline } => {
            // Their output would repeat the error in each report.
            used_fixtures::forget_functions(scope);
            return Err(Problem::error(format!(
                "{headline}\nthe whole error is in the output of `{test}`"
            )));
        }
    };
    used_fixtures::add(scope, Arc::new(client));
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
    if [
        concurrent::running_scopes(),
        exit_handler::running_plain_tests(),
    ]
    .concat()
    .iter()
    .any(|test| test.id() == scope.id())
    {
        used_fixtures::claim_output(&scope, text.into());
    }
}
