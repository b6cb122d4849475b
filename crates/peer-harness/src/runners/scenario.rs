//! Runs a scenario for another test runner.

use std::fmt::Debug;
use std::panic::Location;
use std::time::Duration;

use peer_node::protocol::registry::SourceLocation;
use peer_report::render::result::skip_reason;

use super::single_test;
use crate::declare::{self, Body, ScenarioBody, Test};
use crate::plan::GroupPlan;
use crate::report::{LibtestReporter, ReportDestination};
use crate::{exit_handler, plain_test};

/// The result of a [`scenario`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "the runner must fail the scenario if it has not passed"]
#[non_exhaustive]
pub enum ScenarioResult {
    /// The scenario has passed.
    Passed,
    /// The scenario has called [`skip`](crate::skip) with this reason.
    Skipped(String),
    /// The scenario has failed. This is its report, which begins with the first cause.
    Failed(String),
}

impl ScenarioResult {
    /// Returns the report of a failure as an error. A skip counts as a pass.
    ///
    /// # Errors
    /// If the scenario has failed.
    pub fn into_result(self) -> Result<(), String> {
        if let Self::Failed(report) = self {
            Err(report)
        } else {
            Ok(())
        }
    }
}

/// Runs `body` as a synchronous `#[peer_test]` would run, for a test runner that has its own
/// `main`.
///
/// Needs the feature `test`.
///
/// The body gets a scope and a thread of its own, and may take as long as `timetrap`. It fails if
/// it panics or returns an error, or if one of its peers crashes unnoticed. An asynchronous body
/// can build any runtime. This function blocks until the peers have ended, and a failure leaves a
/// bundle.
///
/// Without this function, all peers under such a runner belong to the whole executable, and their
/// crash fails the run at the exit. With libtest-mimic, write
/// `Trial::test("starts", move || Ok(peer::scenario("starts", timetrap, starts).into_result()?))`.
///
/// ```
/// use peer::prelude::*;
/// let verdict = peer::scenario(
///     "the server starts",
///     Duration::from_secs(60),
///     || -> peer::Result {
///         peer::block_on(ct_peer!({ program: ("sleep", ["60"]) }))?;
///         Ok(())
///     },
/// );
/// assert_eq!(verdict, peer::ScenarioResult::Passed);
/// ```
#[track_caller]
pub fn scenario<E: Debug + 'static>(
    name: &str,
    timetrap: Duration,
    body: impl FnOnce() -> Result<(), E> + Send + 'static,
) -> ScenarioResult {
    let body = ScenarioBody::new(move || declare::outcome(body()));
    let test = declare_test(name, timetrap, body, Location::caller());
    single_test::install_handlers();
    // Keep the calling thread from being taken for a plain test, which would get its own report.
    let _not_plain = plain_test::AnnotatedTestGuard::new();

    let mut reporter = LibtestReporter::new(ReportDestination::Text(String::new()));
    let failure = match single_test::run(&GroupPlan::without_hooks(test), None, &mut reporter) {
        Ok(Some(result)) if result.verdict.is_ok() => return ScenarioResult::Passed,
        Ok(Some(result)) if result.verdict.is_skip() => {
            return ScenarioResult::Skipped(skip_reason(&result.verdict).unwrap_or_default());
        }
        Ok(_) => match reporter.destination {
            ReportDestination::Text(report) => report,
            // After an interrupt, the reporter prints to standard error instead.
            _ => "the run was interrupted".to_owned(),
        },
        Err(error) => format!("peer: {error}"),
    };

    exit_handler::record_test_failure();
    ScenarioResult::Failed(failure)
}

/// Declares a scenario as a synchronous test. The declaration is leaked, because the harness takes
/// only declarations that last as long as the process.
fn declare_test(
    name: &str,
    timetrap: Duration,
    body: ScenarioBody,
    caller: &'static Location<'static>,
) -> &'static Test {
    let test = Test {
        name: name.to_owned().leak(),
        place: SourceLocation {
            file: caller.file(),
            line: caller.line(),
            column: caller.column(),
            written: (caller.line(), caller.column()),
        },
        timetrap: Some(timetrap),
        is_synchronous: true,
        body: Body::Scenario(Box::leak(Box::new(body))),
        ..Test::DEFAULT
    };
    Box::leak(Box::new(test))
}
