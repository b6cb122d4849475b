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

use super::sigquit;
use crate::context::runner;
use crate::context::settings::{self, RunSettings};
use crate::declare;
use crate::event::{RunNote, RunSummary, event_channel};
use crate::exit_handler::{self, FAILURE_STATUS};
use crate::plan::{self, GroupPlan};
use crate::report::{self, ReportSettings};
use crate::run::{self, CancelToken, RunOptions};

use args::HarnessArgs;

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
            report::print_problems(&problems);
            ExitCode::from(status)
        }
    }
}

/// Does what the command line asks for. If no test could be started, the error holds the messages
/// to print and the exit status.
fn execute() -> Result<Conclusion, (Vec<String>, u8)> {
    let read = HarnessArgs::read(std::env::args_os().skip(1))
        .map_err(|problem| (vec![problem], INVALID_USAGE))?;
    let Some(arguments) = read else {
        return Ok(to_conclusion(
            &RunSummary::default(),
            report::print_to_stdout(&args::help()),
        ));
    };
    let settings = arguments
        .settings()
        .or_environment()
        .map_err(|problems| (problems, INVALID_USAGE))?;
    let mut tests = declare::all_tests();
    let all = tests.len();
    let problems = plan::declaration_errors(&GroupPlan::suite(&tests));
    if !problems.is_empty() {
        return Err((problems, FAILURE_STATUS));
    }
    tests.retain(|test| arguments.selects(test));
    let plan = GroupPlan::suite(&tests);
    if arguments.libtest.list {
        return Ok(to_conclusion(
            &RunSummary::default(),
            report::print_test_list(&plan.tests(), arguments.reports.format),
        ));
    }
    let live = arguments.libtest.nocapture || settings::is_live_output_requested();
    let under_nextest = runner::is_nextest();
    let reports = ReportSettings {
        live,
        under_nextest,
        ..arguments.reports.clone()
    };
    let (sink, events) = event_channel();
    let reporting = report::start_reporter(reports, events)
        .map_err(|problem| (vec![problem.to_string()], FAILURE_STATUS))?;
    // Under nextest, do not print panics as they happen. Nextest passes `--nocapture`, so each
    // panic would appear twice: once immediately, and once in the report of the failed test.
    let take = if under_nextest {
        scope::capture_panic::<false>
    } else {
        scope::capture_panic::<true>
    };
    panic::record_panics(PanicOutput::Capture(take));
    failure::set_observer(crate::run::shared::used_fixtures::settle_test);
    sigquit::install_handler();
    exit_handler::install_for_tests();
    let cancel = CancelToken::default();
    if let Err(error) = signals::install_handlers(&cancel) {
        sink.send_note("", RunNote::SignalsNotWatched(error.to_string()));
    }
    let RunSettings {
        jobs,
        threads,
        seed,
        timetrap_factor: factor,
        campaign_duration: campaign,
    } = settings;
    let options = RunOptions {
        slots: threads
            .unwrap_or(u32::MAX)
            .min(slots::init_budget(jobs, placement::machine_count())),
        has_live_output: live,
        keeps_output: false,
        runs_ignored: arguments.runs_ignored(),
        shuffle: arguments.shuffles(),
        seed: seed.unwrap_or_else(|| UnwrapErr(SysRng).random::<u64>()),
        is_seed_explicit: seed.is_some(),
        timetrap_factor: factor.unwrap_or(1.0),
        fail_fast: arguments.fail_fast,
        campaign_duration: campaign,
        filtered_out: all - tests.len(),
        persistent_group_sink: None,
    };
    exit_handler::record_main_start(sink.clone());
    let summary = run::run(&plan, options, &cancel, &sink);
    drop(sink);
    let conclusion = to_conclusion(&summary, reporting.finish());
    exit_handler::record_main_result(conclusion.has_failed());
    Ok(conclusion)
}

/// Converts the summary into a `Conclusion`. An interrupt counts as a failure, and so does a report
/// that could not be written.
fn to_conclusion(summary: &RunSummary, is_written: bool) -> Conclusion {
    Conclusion {
        num_passed: summary.passed as u64,
        num_failed: summary.failed as u64 + u64::from(summary.interrupted) + u64::from(!is_written),
        num_ignored: summary.ignored as u64,
        num_filtered_out: summary.filtered as u64,
        num_measured: 0,
    }
}
