//! The panics of the threads and tasks that a plain test has started.
//!
//! Such a panic does not fail the test, but often causes its failure. So it gets no report of its
//! own. The first one is kept, and heads the report if the test fails.

use std::collections::BTreeMap;

use peer_base::diag::libraries::language::PROPAGATED_PANIC_MESSAGES;
use peer_base::util::mutex::Mutex;
use peer_report::problem::{PanicProblem, Problem};
use peer_runtime::scope::Scope;
use peer_runtime::verdicts::warning::Warning;

/// The comment on a panic that heads the report of a test whose own error is hidden.
pub(super) const UNKNOWN_ORDER: &str = "libtest's output has the test's own result; if the test \
                                        returned an error first, this panic may only follow from that";

/// The first such panic of each running test, by the id of its scope.
static FIRST_PANICS: Mutex<BTreeMap<u64, PanicProblem>> = Mutex::new(BTreeMap::new());

pub(super) fn record(scope: &Scope, panic: PanicProblem) {
    FIRST_PANICS.lock().entry(scope.id()).or_insert(panic);
}

/// Returns the test's panic, and forgets it.
pub(super) fn take(scope: &Scope) -> Option<PanicProblem> {
    FIRST_PANICS.lock().remove(&scope.id())
}

/// Describes the test's panic in one line, for a report that has another subject.
pub(super) fn describe(scope: &Scope) -> Option<String> {
    let panics = FIRST_PANICS.lock();
    let panic = panics.get(&scope.id())?;
    let source = &panic.background.as_ref()?.source;
    let location = panic.location.as_ref()?;
    let message = panic.message.lines().next().unwrap_or_default();
    Some(format!(
        "{source} of the test panicked at {location}: {message}"
    ))
}

/// Returns the problem to report for a test that has failed with `own_failure`. That is an earlier
/// panic of one of its threads or tasks, if there is one that may have caused the failure.
pub(super) fn first_failure(scope: &Scope, own_failure: Problem) -> Problem {
    let description = describe(scope);
    let Some(mut panic) = take(scope) else {
        return own_failure;
    };
    if is_propagated_panic(&own_failure) {
        return Problem::Panicked(panic);
    }

    // A test drops its variables after it has made its error, and a thread may panic over that.
    let is_earlier = Problem::Panicked(panic.clone()).at() <= own_failure.at();
    let is_allowed = scope.incidents().policy().allows(Warning::Panic);
    // A report has only the crashes of peers that precede its problem.
    let may_hide_crash = scope.incidents().has_failure();
    if !is_earlier || is_allowed || may_hide_crash {
        if let Some(description) = description {
            scope.add_comment(description);
        }
        return own_failure;
    }

    if let Some(background) = &mut panic.background {
        background.followed_by = Some(Box::new(own_failure));
    }
    Problem::Panicked(panic)
}

/// Like [`first_failure`], for an error of which neither the text nor the time is known.
pub(super) fn instead_of_hidden_error(scope: &Scope, hidden_error: Problem) -> Problem {
    let mut problem = first_failure(scope, hidden_error);
    if let Problem::Panicked(panic) = &mut problem
        && let Some(background) = &mut panic.background
    {
        background.followed_by = None;
        scope.add_comment(UNKNOWN_ORDER.to_owned());
    }
    problem
}

/// Whether this panic only passes on that of another thread.
fn is_propagated_panic(problem: &Problem) -> bool {
    let Some(message) = problem.panic_message() else {
        return false;
    };
    PROPAGATED_PANIC_MESSAGES
        .iter()
        .any(|part| message.contains(part))
}
