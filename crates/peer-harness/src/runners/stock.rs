//! Runs and reports one test under stock libtest or nextest. The test gets its own *plan*: a tree
//! of groups to run, which here contains only that test.

use std::panic::resume_unwind;
use std::sync::{LazyLock, Once};

use peer_base::text::secrets;
use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use peer_report::verdict::{ShouldPanic, SkippedBy, TestVerdict};

use super::single::{self, Deciding, NotRun};
use crate::context::runner;
use crate::declare::{self, Repeat, TESTS, Test};
use crate::event::{Event, EventSink, Summary};
use crate::plan::{self, Branch};
use crate::report::{self, Destination, Libtest};
use crate::run::{self, Due, Hooks, Results};
use crate::{ending, plain_test, termination};

/// One error message for each mistake in this executable's declarations.
static PROBLEMS: LazyLock<Vec<String>> =
    LazyLock::new(|| plan::problems(&Branch::suite(&declare::tests())));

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
    single::watch();
    let _not_plain = plain_test::NotPlain::new();
    let plan = Branch::suite(&[test]);
    let lasts = !runner::is_process_per_test() && plan.any(&|branch| branch.owner().is_some());
    if lasts {
        static WATCHED: Once = Once::new();
        WATCHED.call_once(|| {
            ending::close_groups_with(|| close_groups(Due::All));
            termination::before_death(|| close_groups(Due::All));
        });
    }
    let mut reporter = Libtest::new(runner::is_nextest(), Destination::Captured);
    let deciding = check(&plan)
        .and_then(|()| single::run(&plan, lasts.then(report::live_sink).cloned(), &mut reporter));
    if lasts {
        close_groups(Due::Finished);
    }
    end(test, deciding);
}

/// Runs the end hooks of groups. Their failures belong to no test, so they fail the run.
fn close_groups(due: Due) {
    // A group must not close while another thread still closes a group inside it.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    let groups = run::take_due(due);
    if groups.is_empty() {
        return;
    }
    let close = |sink: &EventSink| {
        let hooks = Hooks {
            cancel: &termination::CANCEL,
            sink,
            results: &Results::new(sink, 0, false),
        };
        for (open, has_failed) in groups {
            hooks.close(open, (Vec::new(), has_failed), &|_| None);
        }
        sink.send(Event::RunFinished(Summary::default()));
    };
    let why = match single::reported(close, &mut Libtest::new(false, Destination::Uncaptured)) {
        Ok(deciding) if !deciding.as_ref().is_some_and(|it| it.verdict.fails()) => return,
        Ok(_) => "a group has failed, as reported above, so the run fails".to_owned(),
        Err(why) => why.to_string(),
    };
    report::problems(&[why]);
    ending::fail_run();
}

/// Fails if libtest or nextest cannot run the single test in `plan`.
fn check(plan: &Branch) -> Result<(), NotRun> {
    if !PROBLEMS.is_empty() {
        return Err(NotRun::Invalid(PROBLEMS.clone()));
    }
    let needs_main = |what| NotRun::NeedsMain {
        what,
        target: name::of_program(&name::own_path()),
    };
    if plan.any(&|branch| branch.group.repeat != Repeat::ONCE) {
        // A repeated group runs all its tests together in each round, but libtest runs the tests
        // one by one.
        return Err(needs_main("is repeated"));
    }
    if plan.any(&|branch| branch.group.sequence) && !runner::is_process_per_test() {
        return Err(needs_main("is a `sequence`"));
    }
    Ok(())
}

/// Passes the verdict to libtest, by either returning or panicking. The reports have already been
/// printed.
#[track_caller]
fn end(test: &Test, deciding: Result<Option<Deciding>, NotRun>) {
    let expected = match test.should_panic {
        ShouldPanic::No => None,
        ShouldPanic::Yes => Some("skipped"),
        ShouldPanic::With(expected) => Some(expected),
    };
    let deciding = deciding.and_then(|deciding| match deciding.as_ref().map(|it| &it.verdict) {
        Some(TestVerdict::Skipped(SkippedBy::Init(hook))) => {
            Err(NotRun::NodeDown { hook: hook.clone() })
        }
        _ => Ok(deciding),
    });
    match (deciding, expected) {
        (Err(why), None) => panic!("peer: {why}"),
        // A panic could make libtest pass this `#[should_panic]` test, so fail it by returning.
        (Err(why), Some(_)) => report::problems(&[why.to_string()]),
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
            Ok(Some(Deciding {
                panic: Some(message),
                ..
            })),
            Some(expected),
        ) => resume_unwind(Box::new(for_libtest(message, expected))),
        (Ok(_), Some(_)) => {}
        (Ok(Some(deciding)), None) if deciding.verdict.fails() => {
            ending::test_failed();
            resume_unwind(Box::new("the test failed, as reported above"))
        }
        (Ok(_), None) => {}
    }
}

/// Masks a panic message that libtest will print because it lacks the `expected` text. The result
/// of libtest's comparison stays the same.
fn for_libtest(message: String, expected: &str) -> String {
    if message.contains(expected) {
        return message;
    }
    match secrets::mask(&message) {
        masked if masked.contains(expected) => String::new(),
        masked => masked.into_owned(),
    }
}
