//! The implementation of `peer::main!()`: parses the command line, runs the tests and returns the
//! exit status.

use std::process::ExitCode;

use libtest_mimic::Conclusion;
use peer_node::diag::failure;
use peer_node::diag::panic::{self, PanicOutput};
use peer_runtime::hosts::placement;
use peer_runtime::resources::slots;
use peer_runtime::scope;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use super::quit;
use crate::context::runner;
use crate::context::settings::{self, Settings};
use crate::declare;
use crate::ending::{self, FAILED};
use crate::event::{Note, Summary, events};
use crate::plan::{self, Branch};
use crate::report::{self, ReportSettings};
use crate::run::{self, Cancel, Options};

use args::CommandLine;

mod args;
mod hints;
mod signals;

/// The exit status for invalid command line arguments or environment variables.
const INVALID_USAGE: u8 = 2;

/// Runs a test target with `harness = false`: see `peer::main!`.
pub fn main() -> ExitCode {
    match execute() {
        Ok(conclusion) => conclusion.exit_code(),
        Err((problems, status)) => {
            report::problems(&problems);
            ExitCode::from(status)
        }
    }
}

/// Does what the command line asks for. If no test could be started, the error holds the messages
/// to print and the exit status.
fn execute() -> Result<Conclusion, (Vec<String>, u8)> {
    let read = CommandLine::read(std::env::args_os().skip(1))
        .map_err(|problem| (vec![problem], INVALID_USAGE))?;
    let Some(arguments) = read else {
        return Ok(conclude(&Summary::default(), report::print(&args::help())));
    };
    let settings = arguments
        .settings()
        .or_environment()
        .map_err(|problems| (problems, INVALID_USAGE))?;
    let mut tests = declare::tests();
    let all = tests.len();
    let problems = plan::problems(&Branch::suite(&tests));
    if !problems.is_empty() {
        return Err((problems, FAILED));
    }
    tests.retain(|test| arguments.chooses(test));
    let plan = Branch::suite(&tests);
    if arguments.libtest.list {
        return Ok(conclude(
            &Summary::default(),
            report::list(&plan.tests(), arguments.reports.format),
        ));
    }
    let live = arguments.libtest.nocapture || settings::shows_output_at_once();
    let under_nextest = runner::is_nextest();
    let reports = ReportSettings {
        live,
        under_nextest,
        ..arguments.reports.clone()
    };
    let (sink, events) = events();
    let reporting =
        report::start(reports, events).map_err(|problem| (vec![problem.to_string()], FAILED))?;
    // Under nextest, do not print panics as they happen. Nextest passes `--nocapture`, so each
    // panic would appear twice: once immediately, and once in the report of the failed test.
    let take = if under_nextest {
        scope::take_panic::<false>
    } else {
        scope::take_panic::<true>
    };
    panic::record_panics(PanicOutput::Capture(take));
    failure::observe(crate::run::shared::uses::settle_test);
    quit::watch();
    ending::arm();
    let cancel = Cancel::default();
    if let Err(error) = signals::watch(&cancel) {
        sink.note("", Note::SignalsNotWatched(error.to_string()));
    }
    let Settings {
        jobs,
        threads,
        seed,
        factor,
        campaign,
    } = settings;
    let options = Options {
        slots: threads
            .unwrap_or(u32::MAX)
            .min(slots::keep_to(jobs, placement::machines())),
        live,
        keeps_output: false,
        ignored: arguments.runs_ignored(),
        shuffle: arguments.shuffles(),
        seed: seed.unwrap_or_else(|| UnwrapErr(SysRng).random::<u64>()),
        seeded: seed.is_some(),
        factor: factor.unwrap_or(1.0),
        fail_fast: arguments.fail_fast,
        campaign,
        filtered: all - tests.len(),
        lasting: None,
    };
    ending::main_began(sink.clone());
    let summary = run::run(&plan, options, &cancel, &sink);
    drop(sink);
    let conclusion = conclude(&summary, reporting.finish());
    ending::main_ended(conclusion.has_failed());
    Ok(conclusion)
}

/// Converts the summary into a `Conclusion`. An interrupt counts as a failure, and so does a report
/// that could not be written.
fn conclude(summary: &Summary, is_written: bool) -> Conclusion {
    Conclusion {
        num_passed: summary.passed as u64,
        num_failed: summary.failed as u64 + u64::from(summary.interrupted) + u64::from(!is_written),
        num_ignored: summary.ignored as u64,
        num_filtered_out: summary.filtered as u64,
        num_measured: 0,
    }
}
