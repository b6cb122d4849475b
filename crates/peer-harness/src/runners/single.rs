//! Runs and reports one test for a runner other than `peer::main!()`.

use std::panic::resume_unwind;
use std::thread;
use std::time::Duration;

use peer_report::report::Report;
use peer_report::verdict::TestVerdict;
use peer_runtime::hosts::placement;
use peer_runtime::resources::slots;

use crate::context::settings::Settings;
use crate::event::{Event, EventSink, events};
use crate::plan::Branch;
use crate::report::Libtest;
use crate::run::{self, Options};
use crate::{plain_test, termination};

/// Why a test did not run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotRun {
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
    plan: &Branch,
    lasting: Option<EventSink>,
    reporter: &mut Libtest,
) -> Result<Option<Deciding>, NotRun> {
    // The runner controls the number of threads and the order, so preset these settings instead of
    // reading them from the environment.
    let settings = Settings {
        threads: Some(1),
        seed: Some(0),
        ..Settings::default()
    };
    let settings = settings.or_environment().map_err(NotRun::Invalid)?;
    slots::keep_to(settings.jobs, placement::machines());
    let options = Options {
        slots: u32::MAX,
        live: reporter.is_live(),
        keeps_output: reporter.shows_output(),
        // The runner has already left out ignored tests.
        ignored: true,
        factor: settings.factor.unwrap_or(1.0),
        campaign: settings.campaign,
        lasting,
        ..Options::default()
    };
    termination::guarded(|cancel| {
        reported(|sink| _ = run::run(plan, options, cancel, sink), reporter)
    })
}

/// Installs the handlers of panics, signals and the exit.
pub(crate) fn watch() {
    #[cfg(feature = "harness")]
    super::quit::watch();
    plain_test::watch();
}

/// Calls `run`, whose last event must be `RunFinished`, and prints its events. Returns the result
/// that decides the verdict.
pub(crate) fn reported(
    run: impl FnOnce(&EventSink) + Send,
    reporter: &mut Libtest,
) -> Result<Option<Deciding>, NotRun> {
    let (sink, events) = events();
    thread::scope(|threads| {
        let mut deciding: Option<Deciding> = None;
        let run = move || run(&sink);
        let scheduler = thread::Builder::new()
            .name("scheduler".to_owned())
            .spawn_scoped(threads, run);
        let scheduler = scheduler.map_err(NotRun::Thread)?;
        // Print the reports on this thread, because libtest captures this thread's output.
        while let Ok(event) = events.next(Duration::MAX) {
            let Some(event) = event else { continue };
            // Stop at `RunFinished` instead of waiting for the channel to close. A thread that the
            // run has abandoned still holds a sender, which keeps the channel open.
            let is_last = matches!(event, Event::RunFinished(_));
            if let Event::UnitFinished { finished, .. } = &event {
                deciding = Deciding::choose(deciding, Deciding::of(&finished.report));
            }
            reporter.event(event);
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
pub(crate) struct Deciding {
    pub(crate) verdict: TestVerdict,
    is_test: bool,
    pub(crate) panic: Option<String>,
}

impl Deciding {
    fn of(report: &Report) -> Self {
        let is_test = report.test().is_some();
        let problem = report
            .decisive()
            .and_then(|attempt| attempt.problem.as_ref());
        Self {
            verdict: report.verdict.clone(),
            is_test,
            // Only a panic of the test itself is passed on for libtest's `#[should_panic]` check,
            // not a panic of a hook.
            panic: problem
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
