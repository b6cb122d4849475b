//! `peer::main!()`: from the command line to the exit status.

use std::process::ExitCode;

use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use self::args::Arguments;
use super::declare;
use super::event::{Note, events};
use super::plan::{self, Branch};
use super::quit;
use super::report::{self, ExitGuard, ReportSettings};
use super::run::{self, Cancel, Options};
use super::runner;
use super::settings::{self, Settings};
use crate::failure;
use crate::launch;
use crate::panic::{self, PanicOutput};
use crate::scope;
use crate::slots;

mod args;
mod hints;
mod signals;

/// The exit status of a failed run. Libtest uses the same.
const FAILED: u8 = 101;

/// The exit status for invalid arguments and variables.
const INVALID_USAGE: u8 = 2;

/// Runs a test target with `harness = false`: see `peer::main!`.
pub fn main() -> ExitCode {
    match passes() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(FAILED),
        Err((problems, status)) => {
            report::problems(&problems);
            ExitCode::from(status)
        }
    }
}

/// Does what the arguments ask for. Returns whether it passed, or why no test started and the exit status for that.
fn passes() -> Result<bool, (Vec<String>, u8)> {
    let read = Arguments::read(std::env::args_os().skip(1)).map_err(|problem| (vec![problem], INVALID_USAGE))?;
    let Some(arguments) = read else { return Ok(report::print(&hints::help())) };
    let settings = arguments.settings.or_environment().map_err(|problems| (problems, INVALID_USAGE))?;
    let mut tests = declare::tests();
    let all = tests.len();
    let problems = plan::problems(&Branch::suite(&tests));
    if !problems.is_empty() {
        return Err((problems, FAILED));
    }
    tests.retain(|test| arguments.chooses(&test.path(), test.ignore.is_some()));
    let plan = Branch::suite(&tests);
    if arguments.has("--list") {
        return Ok(report::list(&plan.tests(), arguments.reports.format));
    }
    let live = arguments.has("--nocapture") || settings::shows_output_at_once();
    let under_nextest = runner::is_nextest();
    let reports = ReportSettings { live, under_nextest, ..arguments.reports.clone() };
    let (sink, events) = events();
    let reporting = report::start(reports, events).map_err(|problem| (vec![problem], FAILED))?;
    // The report of a failed test contains its panics. Nextest passes `--nocapture`, which would print them twice.
    let take = if under_nextest { scope::take_panic::<false> } else { scope::take_panic::<true> };
    panic::record_panics(PanicOutput::Capture(take));
    failure::observe(scope::settle_test);
    quit::watch();
    let cancel = Cancel::default();
    if let Err(error) = signals::watch(&cancel) {
        sink.note("", Note::SignalsNotWatched(error.to_string()));
    }
    let Settings { jobs, threads, seed, factor } = settings;
    let options = Options {
        slots: threads.unwrap_or(u32::MAX).min(slots::keep_to(jobs, launch::machines())),
        live,
        keeps_output: false,
        ignored: arguments.has("--ignored") || arguments.has("--include-ignored"),
        shuffle: arguments.has("--shuffle") || arguments.has("--shuffle-seed"),
        seed: seed.unwrap_or_else(|| UnwrapErr(SysRng).random::<u64>()),
        seeded: seed.is_some(),
        factor: factor.map_or(1.0, f64::from),
        fail_fast: false,
        filtered: all - tests.len(),
    };
    let guard = ExitGuard::arm(sink.clone());
    let summary = run::run(&plan, options, &cancel, &sink);
    drop(sink);
    let is_written = reporting.finish();
    let is_ok = summary.failed == 0 && !summary.interrupted && is_written;
    guard.end(if is_ok { 0 } else { FAILED });
    Ok(is_ok)
}
