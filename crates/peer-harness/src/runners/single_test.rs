//! Runs and reports one test for a runner other than `peer::main!()`.

use std::panic::resume_unwind;
use std::thread;
use std::time::Duration;

use peer_report::report::Report;
use peer_report::verdict::TestVerdict;
use peer_runtime::hosts::placement;
use peer_runtime::resources::slots;

use crate::context::settings::RunSettings;
use crate::event::{EventSink, RunEvent, event_channel};
use crate::plan::GroupPlan;
use crate::report::LibtestReporter;
use crate::run::{self, RunOptions};
use crate::{plain_test, termination};

/// Why a test did not run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotRunError {
    /// One message for each mistake in the declarations or the environment.
    #[error("{}", .0.join("\npeer: "))]
    Invalid(Vec<String>),
    #[error(
        "this test is in a group that {what}, which stock libtest does not support.\n\
         End the target's root file with `peer::main!();`, and add these lines to Cargo.toml:\n\n\
         [[test]]\nname = \"{target}\"\nharness = false\n\n\
         Move plain `#[test]` functions to another file: this target will not run them.\n"
    )]
    NeedsMain { what: &'static str, target: String },
    #[error("cannot start a thread for the test: {0}")]
    Thread(std::io::Error),
    #[error(
        "the test did not run, because a node of `{hook}` went down; its report follows at the exit"
    )]
    NodeDown { hook: String },
}

/// Runs the only test of `plan` with its hooks. If `lasting` is set, its groups stay open for later
/// tests.
pub(crate) fn run(
    plan: &GroupPlan,
    lasting: Option<EventSink>,
    reporter: &mut LibtestReporter,
) -> Result<Option<DecisiveResult>, NotRunError> {
    // The runner controls the number of threads and the order, so preset these settings instead of
    // reading them from the environment.
    let settings = RunSettings {
        threads: Some(1),
        seed: Some(0),
        ..RunSettings::default()
    };
    let settings = settings.or_environment().map_err(NotRunError::Invalid)?;
    slots::init_budget(settings.jobs, placement::machine_count());
    let options = RunOptions {
        slots: u32::MAX,
        has_live_output: reporter.is_live(),
        keeps_output: reporter.shows_output(),
        // The runner has already left out ignored tests.
        runs_ignored: true,
        timetrap_factor: settings.timetrap_factor.unwrap_or(1.0),
        campaign_duration: settings.campaign_duration,
        persistent_group_sink: lasting,
        ..RunOptions::default()
    };
    termination::defer_during(|cancel| {
        run_and_report(|sink| _ = run::run(plan, options, cancel, sink), reporter)
    })
}

/// Installs the handlers of panics, signals and the exit.
pub(crate) fn install_handlers() {
    #[cfg(feature = "harness")]
    super::sigquit::install_handler();
    plain_test::install_handlers();
}

/// Calls `run`, whose last event must be `RunFinished`, and prints its events. Returns the result
/// that decides the verdict.
pub(crate) fn run_and_report(
    run: impl FnOnce(&EventSink) + Send,
    reporter: &mut LibtestReporter,
) -> Result<Option<DecisiveResult>, NotRunError> {
    let (sink, events) = event_channel();
    thread::scope(|threads| {
        let mut deciding: Option<DecisiveResult> = None;
        let run = move || run(&sink);
        let scheduler = thread::Builder::new()
            .name("scheduler".to_owned())
            .spawn_scoped(threads, run);
        let scheduler = scheduler.map_err(NotRunError::Thread)?;
        // Print the reports on this thread, because libtest captures this thread's output.
        while let Ok(event) = events.recv_timeout(Duration::MAX) {
            let Some(event) = event else { continue };
            // Stop at `RunFinished` instead of waiting for the channel to close. A thread that the
            // run has abandoned still holds a sender, which keeps the channel open.
            let is_last = matches!(event, RunEvent::RunFinished(_));
            if let RunEvent::UnitFinished { finished, .. } = &event {
                deciding =
                    DecisiveResult::choose(deciding, DecisiveResult::from_report(&finished.report));
            }
            reporter.handle_event(event);
            if is_last {
                break;
            }
        }
        match scheduler.join() {
            Ok(()) => Ok(deciding),
            Err(panic) => resume_unwind(panic),
        }
    })
}

/// The parts of a result that the runner needs.
pub(crate) struct DecisiveResult {
    pub(crate) verdict: TestVerdict,
    is_test: bool,
    pub(crate) panic_message: Option<String>,
}

impl DecisiveResult {
    fn from_report(report: &Report) -> Self {
        let is_test = report.test().is_some();
        let problem = report
            .decisive()
            .and_then(|attempt| attempt.problem.as_ref());
        Self {
            verdict: report.verdict.clone(),
            is_test,
            // Only a panic of the test itself is passed on for libtest's `#[should_panic]` check,
            // not a panic of a hook.
            panic_message: problem
                .filter(|_| is_test)
                .and_then(|problem| problem.panic_message())
                .map(str::to_owned),
        }
    }

    /// Chooses which of two results decides the verdict. The latest failure wins. If nothing
    /// failed, the latest run of the test that was not skipped wins.
    fn choose(before: Option<Self>, new: Self) -> Option<Self> {
        match before {
            Some(before) if before.verdict.fails() && !new.verdict.fails() => Some(before),
            Some(before) if !new.is_test && !new.verdict.fails() || new.verdict.is_skip() => {
                Some(before)
            }
            _ => Some(new),
        }
    }
}
