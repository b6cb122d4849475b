//! Turns the attempts of a test or a hook into its report.

use std::path::Path;

use peer_base::diag::location::Location;
use peer_node::protocol::registry::SourceLocation;
use peer_report::problem::Problem;
use peer_report::report::{Attempt, Declaration, Report, Unit};
use peer_report::verdict::TestVerdict;

use super::attempt::{AttemptOutcome, BundleContents};
use crate::context::rerun::{self, IgnoreStatus};
use crate::context::runner;
use crate::declare::{Hook, Test};
use crate::plan::position_in_sequence;

/// What has finished.
#[derive(Clone, Copy)]
pub(crate) enum ReportSubject {
    Test(&'static Test),
    Hook,
    PlainTest,
}

/// The result of one round of a test, or of a hook that did not pass. It refers to no peer.
pub(crate) struct FinishedUnit {
    pub(crate) report: Report,
    /// The files for the bundle of the last attempt.
    #[cfg_attr(
        not(feature = "harness"),
        expect(dead_code, reason = "there are no bundles")
    )]
    pub(crate) bundle_contents: BundleContents,
    /// The arguments for the command that reruns a failed test: whether the test is ignored, and
    /// its seed.
    rerun_arguments: Option<(IgnoreStatus, Option<u64>)>,
}

impl FinishedUnit {
    /// Creates the result of a test or a hook that has a single round.
    pub(crate) fn new(
        name: &str,
        subject: ReportSubject,
        verdict: TestVerdict,
        mut outcomes: Vec<AttemptOutcome>,
    ) -> Self {
        let last = outcomes.pop();
        let rerun = last
            .as_ref()
            .filter(|_| verdict.fails())
            .and_then(|last| Some((rerun_mode(subject)?, last.seed)));
        let (mut last, contents) = last.map(|last| last.finish(verdict.fails())).unzip();
        last.iter_mut().for_each(Attempt::label_nodes);
        let attempts: Vec<_> = outcomes
            .into_iter()
            .map(|earlier| earlier.attempt)
            .chain(last)
            .collect();
        let unit = match subject {
            ReportSubject::Test(test) => Unit::Test(describe_declaration(test, verdict.is_ok())),
            ReportSubject::Hook => Unit::Hook,
            ReportSubject::PlainTest => Unit::PlainTest,
        };
        let own = matches!(subject, ReportSubject::Hook).then_some(name);
        let hooks = own
            .into_iter()
            .chain(attempts.iter().flat_map(failed_hooks));
        let hooks = hooks
            .filter_map(|hook| {
                Some((
                    hook.to_owned(),
                    to_report_location(&Hook::find(hook)?.place),
                ))
            })
            .collect();
        let (name, attempt) = (name.to_owned(), attempts.len().max(1));
        let report = Report {
            name,
            unit,
            verdict,
            attempts,
            attempt,
            round: 1,
            rounds: 1,
            hooks,
            rerun: None,
        };
        Self {
            report,
            bundle_contents: contents.unwrap_or_default(),
            rerun_arguments: rerun,
        }
    }

    /// Adds the command that reruns a failed test. That may ask cargo, so the reporter does it,
    /// while the run goes on.
    pub(crate) fn add_rerun_command(&mut self) {
        self.report.rerun = self.rerun_command(None);
    }

    /// Returns the command that reruns the test, perhaps with the schedule in this file.
    pub(crate) fn rerun_command(&self, schedule: Option<&Path>) -> Option<String> {
        self.rerun_arguments.and_then(|(ignored, seed)| {
            rerun::command_with_variables(&self.report.name, ignored, seed, schedule)
        })
    }

    pub(crate) fn with_round(self, round: u32, rounds: u32) -> Self {
        Self {
            report: Report {
                round,
                rounds,
                ..self.report
            },
            ..self
        }
    }
}

fn describe_declaration(test: &'static Test, is_ok: bool) -> Declaration {
    Declaration {
        location: to_report_location(&test.place),
        should_panic: test.should_panic,
        retries: test.retries,
        is_ignored: test.ignore.is_some(),
        left_out: if !is_ok && runner::is_process_per_test() {
            position_in_sequence(test)
        } else {
            0
        },
    }
}

fn to_report_location(place: &SourceLocation) -> Location {
    Location {
        file: place.file.to_owned(),
        line: place.line,
        column: Some(place.column),
    }
}

/// The paths of the hooks that failed after the body of the test.
fn failed_hooks(attempt: &Attempt) -> impl Iterator<Item = &str> {
    let first = if let Some(Problem::End { hook, .. }) = &attempt.problem {
        Some(hook)
    } else {
        None
    };
    first
        .into_iter()
        .chain(attempt.later.iter().map(|(hook, _)| hook))
        .map(String::as_str)
}

/// Returns `None` for what cannot be rerun alone: a hook, and a test that depends on earlier tests
/// in its sequence.
fn rerun_mode(subject: ReportSubject) -> Option<IgnoreStatus> {
    match subject {
        ReportSubject::Test(test)
            if runner::is_process_per_test() || position_in_sequence(test) == 0 =>
        {
            Some(IgnoreStatus::of_test(test))
        }
        ReportSubject::PlainTest => Some(IgnoreStatus::of_plain_test()),
        _ => None,
    }
}
