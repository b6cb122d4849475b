//! Runs and reports one test under stock libtest or nextest. The test gets its own *plan*: a tree of groups to run,
//! which here contains only that test.

use std::panic::resume_unwind;
use std::sync::LazyLock;
use std::thread;
use std::time::Duration;

use peer_base::util::name;
use peer_report::report::Report;
use peer_report::verdict::{ShouldPanic, TestVerdict};
use peer_runtime::process::launch;
use peer_runtime::resources::slots;

use super::declare::{self, Repeat, TESTS, Test};
use super::event::{Event, events};
use super::plan::{self, Branch};
use super::report::{self, Libtest};
use super::run::{self, Cancel, Options};
use super::settings::Settings;
use super::{ending, plain_test, runner};

#[cfg(feature = "harness")]
mod termination;

/// One error message for each mistake in this executable's declarations.
static PROBLEMS: LazyLock<Vec<String>> = LazyLock::new(|| plan::problems(&Branch::suite(&declare::tests())));

/// Runs a `#[peer_test]` under libtest. The `#[test]` function that the macro generates calls it.
///
/// # Panics
/// Panics if the test fails. For a `#[should_panic]` test, the test's own panic message is passed on, so that libtest
/// can compare it with the expected message.
#[track_caller]
pub fn run_test(module: &str, name: &str) {
    let found = TESTS.iter().find(|test| test.module == module && test.name == name);
    let Some(test) = found else {
        panic!("peer: test `{module}::{name}` is missing from the table of tests of this executable")
    };
    report::guard_exits();
    #[cfg(feature = "harness")]
    super::quit::watch();
    plain_test::watch();
    let _not_plain = plain_test::NotPlain::new();
    let plan = Branch::suite(&[test]);
    let settings = match check(&plan) {
        Ok(settings) => settings,
        // A panic here could make libtest pass this `#[should_panic]` test. To fail the test, print the error and
        // return without panicking.
        Err(why) if test.should_panic != ShouldPanic::No => return report::problems(&[why]),
        Err(why) => panic!("peer: {why}"),
    };
    slots::keep_to(settings.jobs, launch::machines());
    let mut reporter = Libtest::new(runner::is_nextest());
    let options = Options {
        slots: u32::MAX,
        live: reporter.is_live(),
        keeps_output: reporter.shows_output(),
        // Libtest has already left out ignored tests.
        ignored: true,
        factor: settings.factor.unwrap_or(1.0),
        ..Options::default()
    };
    #[cfg(feature = "harness")]
    let deciding = termination::guarded(|cancel| run_and_report(&plan, options, cancel, &mut reporter));
    #[cfg(not(feature = "harness"))]
    let deciding = run_and_report(&plan, options, &Cancel::default(), &mut reporter);
    end(test, deciding);
}

/// Runs the tests and hooks in `plan`, and prints their events. Returns the result that decides the test's verdict.
fn run_and_report(
    plan: &Branch,
    options: Options,
    cancel: &Cancel,
    reporter: &mut Libtest,
) -> Result<Option<Deciding>, String> {
    let (sink, events) = events();
    thread::scope(|threads| {
        let mut deciding: Option<Deciding> = None;
        let run = move || run::run(plan, options, cancel, &sink);
        let scheduler = thread::Builder::new().name("scheduler".to_owned()).spawn_scoped(threads, run);
        let scheduler = scheduler.map_err(|error| format!("cannot start a thread for the test: {error}"))?;
        // Print the reports on this thread, because libtest captures this thread's output.
        while let Ok(event) = events.next(Duration::MAX) {
            let Some(event) = event else { continue };
            // Stop at `RunFinished` instead of waiting for the channel to close. A thread that the run has abandoned
            // still holds a sender, which keeps the channel open.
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
            Ok(_) => Ok(deciding),
            Err(panic) => resume_unwind(panic),
        }
    })
}

/// The parts of a result that libtest needs.
struct Deciding {
    verdict: TestVerdict,
    is_test: bool,
    panic: Option<String>,
}

impl Deciding {
    fn of(report: &Report) -> Self {
        let is_test = report.test().is_some();
        let problem = report.decisive().and_then(|attempt| attempt.problem.as_ref());
        Self {
            verdict: report.verdict.clone(),
            is_test,
            // Only a panic of the test itself is passed on for libtest's `#[should_panic]` check, not a panic of a
            // hook.
            panic: problem.filter(|_| is_test).and_then(|problem| problem.panic_message()).map(str::to_owned),
        }
    }

    /// Chooses which of two results decides the verdict. The latest failure wins. If nothing failed, the latest run of
    /// the test that was not skipped wins.
    fn choose(before: Option<Self>, new: Self) -> Option<Self> {
        match before {
            Some(before) if before.verdict.fails() && !new.verdict.fails() => Some(before),
            Some(before) if !new.is_test && !new.verdict.fails() || new.verdict.is_skip() => Some(before),
            _ => Some(new),
        }
    }
}

/// Returns the settings for running the single test in `plan`. Fails if libtest or nextest cannot run that test.
fn check(plan: &Branch) -> Result<Settings, String> {
    if !PROBLEMS.is_empty() {
        return Err(PROBLEMS.join("\npeer: "));
    }
    if plan.any(&|branch| branch.group.repeat != Repeat::ONCE) {
        // A repeated group runs all its tests together in each round, but libtest runs the tests one by one.
        return Err(needs_main("is repeated"));
    }
    if plan.any(&Branch::needs_plan) && !runner::is_process_per_test() {
        return Err(needs_main("has hooks or is a sequence"));
    }
    // Libtest controls the number of threads and the order, so preset these settings instead of reading them from the
    // environment.
    let settings = Settings { threads: Some(1), seed: Some(0), ..Settings::default() };
    settings.or_environment().map_err(|problems| problems.join("\npeer: "))
}

fn needs_main(what: &str) -> String {
    let name = name::of_program(&name::own_path());
    format!(
        "this test is in a group that {what}, which stock libtest does not support.\nEnd the target's root \
        file with `peer::main!();`, and add these lines to Cargo.toml:\n\n[[test]]\nname = \"{name}\"\n\
        harness = false\n\nMove plain `#[test]` functions to another file: this target will not run them.\n"
    )
}

/// Passes the verdict to libtest, by either returning or panicking. The reports have already been printed.
#[track_caller]
fn end(test: &Test, deciding: Result<Option<Deciding>, String>) {
    let expected = match test.should_panic {
        ShouldPanic::No => None,
        ShouldPanic::Yes => Some("skipped"),
        ShouldPanic::With(expected) => Some(expected),
    };
    match (deciding, expected) {
        (Err(why), None) => panic!("peer: {why}"),
        (Err(why), Some(_)) => report::problems(&[why]),
        // The test was skipped, or was repeated zero times. Libtest cannot report a skip, so make this
        // `#[should_panic]` test pass by raising the expected panic.
        (Ok(deciding), Some(expected)) if deciding.as_ref().is_none_or(|deciding| deciding.verdict.is_skip()) => {
            resume_unwind(Box::new(expected))
        }
        // Libtest compares the message with the expected one. It fails a test that does not panic.
        (Ok(Some(Deciding { panic: Some(message), .. })), Some(_)) => resume_unwind(Box::new(message)),
        (Ok(_), Some(_)) => {}
        (Ok(Some(deciding)), None) if deciding.verdict.fails() => {
            ending::test_failed();
            resume_unwind(Box::new("the test failed, as reported above"))
        }
        (Ok(_), None) => {}
    }
}
