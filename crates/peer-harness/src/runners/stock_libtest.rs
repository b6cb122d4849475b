//! Runs and reports one test under stock libtest or nextest. The test gets its own *plan*: a tree
//! of groups to run, which here contains only that test.

use std::panic::resume_unwind;
use std::sync::{LazyLock, Once};

use peer_base::text::secrets;
use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use peer_report::verdict::{ShouldPanic, SkippedBy, TestVerdict};

use super::single_test::{self, DecisiveResult, NotRunError};
use crate::context::runner;
use crate::declare::{self, Repeat, TESTS, Test};
use crate::event::{EventSink, RunEvent, RunSummary};
use crate::plan::{self, GroupPlan};
use crate::report::{self, LibtestReporter, ReportDestination};
use crate::run::{self, GroupsToClose, HookRunner, ResultRecorder};
use crate::{exit_handler, plain_test, termination};

/// One error message for each mistake in this executable's declarations.
static DECLARATION_ERRORS: LazyLock<Vec<String>> =
    LazyLock::new(|| plan::declaration_errors(&GroupPlan::suite(&declare::all_tests())));

/// Runs a `#[peer_test]` under libtest. The `#[test]` function that the macro generates calls it.
///
/// # Panics
/// Panics if the test fails. For a `#[should_panic]` test, the test's own panic message is passed
/// on, so that libtest can compare it with the expected message.
#[track_caller]
pub fn run_test(module: &str, name: &str) {
    let found = TESTS
        .iter()
        .find(|test| test.module == module && test.name == name);
    let Some(test) = found else {
        panic!(
            "peer: test `{module}::{name}` is missing from the table of tests of this executable"
        )
    };
    single_test::install_handlers();
    let _not_plain = plain_test::AnnotatedTestGuard::new();
    let plan = GroupPlan::suite(&[test]);
    let lasts = !runner::is_process_per_test()
        && plan.any_group(&|branch| branch.reporting_hook().is_some());
    if lasts {
        static WATCHED: Once = Once::new();
        WATCHED.call_once(|| {
            exit_handler::close_groups_with(|| close_groups(GroupsToClose::All));
            termination::on_termination(|| close_groups(GroupsToClose::All));
        });
    }
    let mut reporter = LibtestReporter::new(runner::is_nextest(), ReportDestination::Captured);
    let deciding = check_runnable(&plan).and_then(|()| {
        single_test::run(&plan, lasts.then(report::live_sink).cloned(), &mut reporter)
    });
    if lasts {
        close_groups(GroupsToClose::Finished);
    }
    pass_verdict_to_libtest(test, deciding);
}

/// Runs the end hooks of groups. Their failures belong to no test, so they fail the run.
fn close_groups(due: GroupsToClose) {
    // A group must not close while another thread still closes a group inside it.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    let groups = run::take_groups_to_close(due);
    if groups.is_empty() {
        return;
    }
    let close = |sink: &EventSink| {
        let hooks = HookRunner {
            cancel: &termination::CANCEL,
            sink,
            results: &ResultRecorder::new(sink, 0, false),
        };
        for (open, has_failed) in groups {
            hooks.close_group(open, (Vec::new(), has_failed), &|_| None);
        }
        sink.send(RunEvent::RunFinished(RunSummary::default()));
    };
    let why = match single_test::run_and_report(
        close,
        &mut LibtestReporter::new(false, ReportDestination::Uncaptured),
    ) {
        Ok(deciding) if !deciding.as_ref().is_some_and(|it| it.verdict.fails()) => return,
        Ok(_) => "a group has failed, as reported above, so the run fails".to_owned(),
        Err(why) => why.to_string(),
    };
    report::print_problems(&[why]);
    exit_handler::fail_run();
}

/// Fails if libtest or nextest cannot run the single test in `plan`.
fn check_runnable(plan: &GroupPlan) -> Result<(), NotRunError> {
    if !DECLARATION_ERRORS.is_empty() {
        return Err(NotRunError::Invalid(DECLARATION_ERRORS.clone()));
    }
    let needs_main = |what| NotRunError::NeedsMain {
        what,
        target: name::from_program_path(&name::own_executable_path()),
    };
    if plan.any_group(&|branch| branch.group.repeat != Repeat::ONCE) {
        // A repeated group runs all its tests together in each round, but libtest runs the tests
        // one by one.
        return Err(needs_main("is repeated"));
    }
    if plan.any_group(&|branch| branch.group.sequence) && !runner::is_process_per_test() {
        return Err(needs_main("is a `sequence`"));
    }
    Ok(())
}

/// Passes the verdict to libtest, by either returning or panicking. The reports have already been
/// printed.
#[track_caller]
fn pass_verdict_to_libtest(test: &Test, deciding: Result<Option<DecisiveResult>, NotRunError>) {
    let expected = match test.should_panic {
        ShouldPanic::No => None,
        ShouldPanic::Yes => Some("skipped"),
        ShouldPanic::With(expected) => Some(expected),
    };
    let deciding = deciding.and_then(|deciding| match deciding.as_ref().map(|it| &it.verdict) {
        Some(TestVerdict::Skipped(SkippedBy::Init(hook))) => {
            Err(NotRunError::NodeDown { hook: hook.clone() })
        }
        _ => Ok(deciding),
    });
    match (deciding, expected) {
        (Err(why), None) => panic!("peer: {why}"),
        // A panic could make libtest pass this `#[should_panic]` test, so fail it by returning.
        (Err(why), Some(_)) => report::print_problems(&[why.to_string()]),
        // The test was skipped, or was repeated zero times. Libtest cannot report a skip, so make
        // this `#[should_panic]` test pass by raising the expected panic.
        (Ok(deciding), Some(expected))
            if deciding
                .as_ref()
                .is_none_or(|deciding| deciding.verdict.is_skip()) =>
        {
            resume_unwind(Box::new(expected))
        }
        // Libtest compares the message with the expected one. It fails a test that does not panic.
        (
            Ok(Some(DecisiveResult {
                panic_message: Some(message),
                ..
            })),
            Some(expected),
        ) => resume_unwind(Box::new(mask_unexpected_panic(message, expected))),
        (Ok(_), Some(_)) => {}
        (Ok(Some(deciding)), None) if deciding.verdict.fails() => {
            exit_handler::record_test_failure();
            resume_unwind(Box::new("the test failed, as reported above"))
        }
        (Ok(_), None) => {}
    }
}

/// Masks a panic message that libtest will print because it lacks the `expected` text. The result
/// of libtest's comparison stays the same.
fn mask_unexpected_panic(message: String, expected: &str) -> String {
    if message.contains(expected) {
        return message;
    }
    match secrets::mask(&message) {
        masked if masked.contains(expected) => String::new(),
        masked => masked.into_owned(),
    }
}
