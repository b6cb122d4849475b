//! The call of a shared function. It asks the function's fixture process for the result, and makes
//! the calling test a user of the function's servers.
//!
//! A function with the attribute `#[peer::shared]` runs in a fixture process, which keeps its
//! servers alive for all tests of the run.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peer_base::util::{io_thread, threads};
use peer_node::diag::error::{DetailedKind, Error};
use peer_report::problem::Problem;
use peer_runtime::facade::scope::{self, Scope};
use tokio::sync::oneshot;

use super::skip::skip;
use crate::context::concurrent;
use crate::declare::{Encoded, EncodedArguments, SharedFunction};
use crate::exit_handler;
use crate::run::shared::wire::{ClientRequest, FixtureProcessAddress, OpenReply};
use crate::run::shared::{FixtureProcessClient, files, used_servers};
use crate::run::{self, CancelToken};

/// When one shared function calls another, the caller's time limit ignores the wait for up to this
/// multiple of the called function's limit. That leaves room for its builds and its own calls.
const NESTED_CALL_LIMIT_FACTOR: f64 = 10.0;

/// The test that has first called the shared function. It is set only in a fixture process.
pub(crate) static FIRST_CALLER: OnceLock<String> = OnceLock::new();

/// Returns the encoded result of `function`. Generated code calls it. Fails on a node. If the
/// function skips, a calling `#[peer_test]` skips too, and any other caller gets an error.
pub async fn call_shared(
    function: &'static SharedFunction,
    arguments: Vec<Encoded>,
) -> Result<Vec<u8>, Error> {
    if peer_node::is_node() {
        let error = function.error(DetailedKind::NoScope, "a node cannot call it");
        return Err(error.hint("call it in the test, and pass its result to the node"));
    }
    let arguments =
        Result::from_iter(arguments).map_err(|why| function.error(DetailedKind::Codec, why))?;
    let scope = scope::require_open(&format!("the shared function `{}`", function.name))?;

    // The call blocks, so it gets a thread of its own.
    let (result_tx, result_rx) = oneshot::channel();
    let call = move || {
        let result = call_in_fixture_process(function, arguments, &scope);
        // The send fails if the caller has stopped waiting.
        let _ = result_tx.send(result);
    };
    // The I/O thread starts the new thread, because a thread of the test could pass its test
    // network on to the fixture process.
    io_thread::spawn(async {
        // If no thread starts, the sender is dropped, and the receiver gets an error.
        let _ = threads::spawn("peer-shared", call);
    });

    let result = result_rx
        .await
        .unwrap_or_else(|_| Err(Problem::NotRun("no thread could be started".to_owned())));
    match result {
        Ok(value) => Ok(value),
        // The thread of a `#[peer_test]` has entered its scope. That of a plain test has not.
        Err(Problem::Skipped(why)) if scope::entered_scope().is_some() => skip(why),
        Err(Problem::Skipped(why)) => Err(function
            .error(DetailedKind::Returned, format!("it has skipped: {why}"))
            .hint("only a `#[peer_test]` can skip")),
        Err(problem) => Err(function.error(DetailedKind::Returned, problem)),
    }
}

/// Blocks until the fixture process has the encoded result of `function`. Records the connection
/// for `scope`, so that the test's report can show the function's servers. If the function has
/// already failed for an earlier test, records nothing and returns an error that names that test.
fn call_in_fixture_process(
    function: &SharedFunction,
    arguments: EncodedArguments,
    scope: &Scope,
) -> Result<Vec<u8>, Problem> {
    let id = function.id();
    // If one shared function calls another, it does so for the test that has called it.
    let test = FIRST_CALLER.get().map_or(scope.name(), String::as_str);
    let address = FixtureProcessAddress {
        name: function.name.to_owned(),
        socket: files::function_socket(function, &arguments),
        is_hook: false,
    };
    let request = ClientRequest::Open {
        test: Some(test.to_owned()),
        arguments,
    };

    let open = || FixtureProcessClient::open(address, &id, &request, &CancelToken::default());
    let (client, reply) = scope
        .excluded_time()
        .exclude_up_to(max_excluded_wait(function), open)?;

    let result = match reply {
        OpenReply::Ready(value, _policy) => Ok(value),
        OpenReply::Refused(evidence) => Err(evidence.problem().unwrap_or(Problem::Interrupted)),
        OpenReply::FailedBefore { test, headline } => {
            // The output of the shared functions would repeat the error in each report.
            used_servers::forget_functions(scope);
            return Err(Problem::error(format!(
                "{headline}\nthe whole error is in the output of `{test}`"
            )));
        }
    };
    used_servers::add(scope, Arc::new(client));
    result
}

/// How much of the wait for `function` does not count against the caller's time limit.
fn max_excluded_wait(function: &SharedFunction) -> Duration {
    let is_fixture_process = FIRST_CALLER.get().is_some();
    if !is_fixture_process {
        // The function has its own time limit.
        return Duration::MAX;
    }

    // The wait must count in the end, so that a cycle of calls times out.
    let time_limit = function.timetrap.unwrap_or(run::DEFAULT_TIMETRAP);
    run::scale_time_limit(time_limit, NESTED_CALL_LIMIT_FACTOR)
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
    let mut running_tests = concurrent::running_scopes();
    running_tests.extend(exit_handler::running_plain_tests());

    if running_tests.iter().any(|test| test.id() == scope.id()) {
        used_servers::claim_output(&scope, text.into());
    }
}
