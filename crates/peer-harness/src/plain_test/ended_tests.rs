//! Stores the evidence of finished plain tests until the process exits.
//!
//! Libtest does not reveal the result of a test. A test seems to have failed if it has panicked or
//! printed a `Failure`. Its result stays undecided until the exit status shows whether any test has
//! failed.
//!
//! If the run fails, plain tests keep their directories. For those that seem to have passed, the
//! limit is 256 MiB in total, and nothing is kept on other hosts. A test that has passed after a
//! panic, as with `#[should_panic]`, then leaves a bundle, too. The first 32 tests that seem to have
//! passed and have a database, or another cleanup of `peer::at_result`, keep that as well.

use std::path::{Path, PathBuf};
use std::thread;

use peer_base::util::mutex::Mutex;
use peer_report::facts::line::Line;
use peer_report::problem::Problem;
use peer_runtime::facade::directories::is_link_to_moved_dir;
use peer_runtime::facade::scope::{CleanupVerdict, OutputCollection, Scope};

use super::{background_panics, evidence};
use crate::context::rerun::{self, IgnoreStatus};
use crate::context::runner;
use crate::event::RunNote;
use crate::outcome::{AttemptOutcome, SharedEvidence};
use crate::report::{self, PlainTestReport};
use crate::run::shared::used_servers;

/// A test that shows no sign of failure may still have failed, so its directory is kept until the
/// process exits. This is the maximum total size of such directories, in bytes. A directory that
/// does not fit is removed at once.
const MAX_UNDECIDED_BYTES: u64 = 256 << 20;

/// How many of the last lines of such a test's peers are kept.
const MAX_UNDECIDED_LINES: usize = 100;

/// How many such tests can put off their cleanups of `peer::at_result` until the process exits. An
/// empty database of PostgreSQL has about 8 MB.
const MAX_AWAITING_RESULT: usize = 32;

/// Stands for the error of a test that has a crash, and that may or may not have returned one.
const POSSIBLE_ERROR: &str = "see libtest's output for its result; the crash fails the run anyway";

/// Ends a test. The argument says whether it has failed.
type EndTest = Box<dyn FnOnce(bool) + Send>;

/// The only test of this process, from its return until the exit status shows its result.
static RETURNED_TESTS: Mutex<Vec<EndTest>> = Mutex::new(Vec::new());

pub(super) struct EndedTest {
    pub(super) scope: Scope,
    /// Whether this process runs no other test.
    pub(super) is_only_test: bool,
    /// The reports that have already been printed for the test, oldest first.
    pub(super) reports: Vec<PlainTestReport>,
    /// The outcome of the test. Its `problem` is set if the test seems to have failed after the
    /// last entry of `reports`.
    pub(super) outcome: AttemptOutcome,
    /// The crash that fails the run, or the warnings that do so in strict mode.
    pub(super) crash: Option<Problem>,
    /// The evidence for `crash`, if it comes from the servers of a shared function.
    pub(super) shared_evidence: Vec<SharedEvidence>,
    /// The lines to print if the test has passed.
    pub(super) warnings_if_passed: Vec<String>,
    /// The lines to print if the test has failed.
    pub(super) warnings_if_failed: Vec<String>,
}

/// What the exit of the process shows about the run.
#[derive(Clone, Copy)]
pub(crate) struct RunResult {
    /// Whether libtest has failed a test.
    pub(crate) has_failed_test: bool,
    /// A run can also fail without a failed test, because of a crash.
    pub(crate) has_passed: bool,
}

struct UndecidedTests {
    tests: Vec<EndedTest>,
    /// The total size of the directories that count towards [`MAX_UNDECIDED_BYTES`].
    directory_bytes: u64,
    /// The scopes of the tests that count towards [`MAX_AWAITING_RESULT`].
    awaiting_result: Vec<Scope>,
    /// The name and the last output of each test that has had peers and gets no report.
    outputs: Vec<(String, Vec<Line>)>,
    /// Whether a test that gets no report has used shared servers.
    has_shared_output: bool,
}

static UNDECIDED_TESTS: Mutex<UndecidedTests> = Mutex::new(UndecidedTests {
    tests: Vec::new(),
    directory_bytes: 0,
    awaiting_result: Vec::new(),
    outputs: Vec::new(),
    has_shared_output: false,
});

/// Makes [`end_returned_tests`] call `end`.
pub(super) fn end_at_exit(end: impl FnOnce(bool) + Send + 'static) {
    RETURNED_TESTS.lock().push(Box::new(end));
}

/// Ends the test that has waited for the exit status, if there is one.
pub(crate) fn end_returned_tests(has_failed: bool) {
    let returned = std::mem::take(&mut *RETURNED_TESTS.lock());
    for end in returned {
        end(has_failed);
    }
}

/// Reports a test that is still running at the exit, if one of its threads has panicked. The panic
/// hook of a server in this process may have called `exit`, so the report begins with the newest
/// panic.
pub(crate) fn report_unfinished(scope: &Scope) {
    let Some(panic) = background_panics::newest(scope) else {
        return;
    };

    let outcome = evidence::capture(scope, Some(Problem::Panicked(panic)));
    if evidence::is_worth_a_report(scope, &outcome) {
        let report = PlainTestReport::new(scope.name(), evidence::diagnose(scope, outcome));
        report.print();
        report.confirm();
    }
}

/// Stores a finished test. Keeps only the evidence that may be needed when its result is decided at
/// process exit.
pub(super) fn add(mut test: EndedTest) {
    let scope = test.scope.clone();
    let seems_failed = test.seems_failed();
    // The report of a crash may explain a warning, such as that about a panic.
    if !seems_failed && test.crash.is_none() {
        test.warnings_if_failed.clear();
        print_warnings(&scope, std::mem::take(&mut test.warnings_if_passed));
    }

    // A report needs the peers. So does a test that seems to have failed and used other hosts: only
    // the scope's records of its peers contain the peers' directories on those hosts. The only test
    // of a process gets a report if the exit status shows a failure.
    let may_get_report =
        test.is_only_test || test.outcome.attempt.problem.is_some() || test.crash.is_some();
    let needs_peers = may_get_report || (seems_failed && scope.has_other_hosts());
    if needs_peers {
        UNDECIDED_TESTS.lock().tests.push(test);
        return;
    }

    // Free the evidence. Also free the output, unless a peer outlives the test and may still print.
    let has_peers = test.outcome.peers.has_any();
    test.outcome = AttemptOutcome::default();
    let collection = if scope.are_resources_needed() {
        OutputCollection::Interim
    } else {
        OutputCollection::Final
    };
    let other_scopes = [];
    let last_lines = scope.collect_newest_output(&other_scopes, collection, MAX_UNDECIDED_LINES);

    if seems_failed {
        UNDECIDED_TESTS.lock().tests.push(test);
    } else {
        if has_peers {
            let name = scope.name().to_owned();
            UNDECIDED_TESTS.lock().outputs.push((name, last_lines));
        }
        add_seemingly_passed(test);
    }
    scope.forget_peers();
}

/// Runs the cleanups of a test that shows no sign of failure. Keeps its directory and the cleanups
/// of `peer::at_result` until the process exits, if there is room for them.
fn add_seemingly_passed(test: EndedTest) {
    let scope = &test.scope;
    if used_servers::has_any(scope) {
        UNDECIDED_TESTS.lock().has_shared_output = true;
    }
    let can_await_result = || peer_base::os::EXIT_HANDLER_GETS_STATUS && scope.can_await_result();
    if !can_await_result() {
        run_cleanups(scope, CleanupVerdict::Passed);
    } else if let Err(error) = scope.run_cleanups_before_result() {
        report::print_cleanup_result(scope.name(), Err(error));
    }

    let directory = scope.directory();
    let fits = !scope.has_other_hosts() && directory.as_deref().is_none_or(try_reserve_space);
    let awaits_result = fits && can_await_result() && try_await_result(scope);
    if !awaits_result {
        run_cleanups(scope, CleanupVerdict::Passed);
    }

    let keeps_directory = fits && directory.is_some();
    if keeps_directory || awaits_result {
        UNDECIDED_TESTS.lock().tests.push(test);
    } else {
        report::print_cleanup_result(
            scope.name(),
            scope.clean_up_unless_needed(CleanupVerdict::Passed),
        );
    }
}

/// Adds `scope` to those that await the result, unless that would exceed [`MAX_AWAITING_RESULT`].
/// Returns whether there was room.
fn try_await_result(scope: &Scope) -> bool {
    let awaiting = &mut UNDECIDED_TESTS.lock().awaiting_result;
    let fits = awaiting.len() < MAX_AWAITING_RESULT;
    if fits {
        awaiting.push(scope.clone());
    }
    fits
}

/// Runs the cleanups of several tests at the same time, as they would have run after these tests.
fn run_cleanups_together(scopes: &[Scope], verdict: CleanupVerdict) {
    thread::scope(|threads| {
        for scope in scopes {
            // Without a thread, the cleanups run later, with the removal of the test's directory.
            let _ =
                thread::Builder::new().spawn_scoped(threads, move || run_cleanups(scope, verdict));
        }
    });
}

fn run_cleanups(scope: &Scope, verdict: CleanupVerdict) {
    if let Err(error) = scope.run_cleanups(verdict) {
        report::print_cleanup_result(scope.name(), Err(error));
    }
}

fn print_warnings(scope: &Scope, lines: Vec<String>) {
    for line in lines {
        report::print_note(scope.name(), &RunNote::warning(&line, &scope.labels()));
    }
}

/// Adds the size of `directory` to the total, unless that would exceed [`MAX_UNDECIDED_BYTES`].
/// Returns whether the directory fits.
fn try_reserve_space(directory: &Path) -> bool {
    let size = size_of_files(directory);
    let mut undecided = UNDECIDED_TESTS.lock();
    let fits = undecided.directory_bytes.saturating_add(size) <= MAX_UNDECIDED_BYTES;
    if fits {
        undecided.directory_bytes += size;
    }
    fits
}

/// Returns the total size of the files below `directory`. It follows only the links that stand for
/// the directories of peers with another user.
fn size_of_files(directory: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(directory) else {
        return 0;
    };

    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() || is_link_to_moved_dir(&entry.path()) => {
            size_of_files(&entry.path())
        }
        Ok(metadata) => metadata.len(),
        Err(_) => 0,
    };
    entries.flatten().map(size).fold(0, u64::saturating_add)
}

/// Whether any finished plain test has panicked or printed a `Failure`.
pub(crate) fn any_seems_failed() -> bool {
    UNDECIDED_TESTS
        .lock()
        .tests
        .iter()
        .any(EndedTest::seems_failed)
}

/// Whether a finished plain test has a crash that fails the run.
pub(crate) fn any_has_crash() -> bool {
    UNDECIDED_TESTS
        .lock()
        .tests
        .iter()
        .any(|test| test.crash.is_some())
}

/// Prints the reports that have not been printed yet, and removes the tests' directories if the run
/// has passed.
pub(crate) fn report_and_clean_up_all(run: RunResult) {
    report::print_all_postponed();

    let awaiting_result = std::mem::take(&mut UNDECIDED_TESTS.lock().awaiting_result);
    let mut dumps = Vec::new();
    if run.has_failed_test {
        dumps = report::save_dumps(&awaiting_result);
    }
    let verdict = CleanupVerdict::passed_if(!run.has_failed_test);
    run_cleanups_together(&awaiting_result, verdict);

    let tests = std::mem::take(&mut UNDECIDED_TESTS.lock().tests);
    let mut kept_directories = Vec::new();
    for test in tests {
        if let Some(directory) = test.report_and_clean_up(run) {
            kept_directories.push(directory);
        }
    }

    if run.has_failed_test {
        save_unreported_output(&dumps);
    }
    #[cfg(feature = "harness")]
    super::provisional_bundles::remove_all();
    // One note with the parent directory stands for all of them.
    if let Some(parent) = kept_directories.first().and_then(|first| first.parent()) {
        print_kept_directories(parent);
    }
}

/// Saves the last output of the peers of the tests without a report, and says where it is. One of
/// these tests may be the one that has failed. `dumps` are the files that they have left.
fn save_unreported_output(dumps: &[PathBuf]) {
    let mut outputs = std::mem::take(&mut UNDECIDED_TESTS.lock().outputs);
    let has_shared_output = UNDECIDED_TESTS.lock().has_shared_output;
    if has_shared_output {
        outputs.extend(used_servers::function_outputs());
    }
    if outputs.is_empty() && !has_shared_output && dumps.is_empty() {
        return;
    }

    let mut content = String::new();
    for (test, lines) in outputs {
        content += &format!("\n---- {test} ----\n");
        for line in lines {
            content += &format!("{line}\n");
        }
    }

    let rerun = rerun::command_or_executable("NAME", IgnoreStatus::of_plain_test());
    let mut note = format!(
        "if a failed test has no report, run it alone with `{rerun}`, or make it return \
         `peer::Result` or use `#[peer_test]`"
    );
    if let Some(file) = report::save_output(&content) {
        note += &format!(
            "; the last output of the other tests' peers is in {}",
            file.display()
        );
        if !dumps.is_empty() {
            note += &format!(", beside the dumps of up to {MAX_AWAITING_RESULT} of these tests");
        }
    }
    report::print_note("", &RunNote::Problem(note));
}

fn print_kept_directories(parent: &Path) {
    let why = if peer_base::os::EXIT_HANDLER_GETS_STATUS {
        "the run failed"
    } else {
        "a test may have failed"
    };
    let text = format!(
        "{why}, so the plain tests without a report keep their directories in {}",
        parent.display()
    );
    report::print_note("", &RunNote::Problem(text));
}

impl EndedTest {
    fn seems_failed(&self) -> bool {
        !self.reports.is_empty() || self.outcome.attempt.problem.is_some()
    }

    /// Reports the test if it has failed or has a crash, and cleans up its scope. Returns the
    /// directory that the test keeps in a failed run, unless a report names it.
    fn report_and_clean_up(mut self, run: RunResult) -> Option<PathBuf> {
        let scope = self.scope.clone();
        if run.has_failed_test && !self.seems_failed() {
            self.diagnose_crash_as_cause();
        }

        let has_failed = self.counts_as_failed(run);
        let lines = if has_failed {
            &mut self.warnings_if_failed
        } else {
            &mut self.warnings_if_passed
        };
        print_warnings(&scope, std::mem::take(lines));

        let has_report = has_failed || self.crash.is_some();
        if has_report {
            self.report(run);
        } else {
            self.withdraw_reports();
        }

        // The cleanups get the likely result of this test. But the directory stays whenever the run
        // has failed, because this test may have failed without a sign.
        run_cleanups(&scope, CleanupVerdict::passed_if(!has_report));
        let cleanup_result =
            scope.clean_up_unless_needed(CleanupVerdict::passed_if(run.has_passed));
        scope.forget_peers();

        // In a failed run, the caller prints one note for all kept directories.
        if !run.has_passed
            && let Ok(kept_directory) = cleanup_result
        {
            return if has_report { None } else { kept_directory };
        }
        report::print_cleanup_result(scope.name(), cleanup_result);
        None
    }

    /// If the test has a crash, it is probably the one that has failed, with an error that libtest
    /// hides. So it gets the report that it would have got after a panic, provided that this report
    /// begins with the crash.
    fn diagnose_crash_as_cause(&mut self) {
        if !matches!(
            self.crash,
            Some(Problem::UnnoticedCrash(_) | Problem::Crashed(_))
        ) {
            return;
        }

        let scope = &self.scope;
        let failed =
            evidence::with_late_problem(scope, &self.outcome, Problem::error(POSSIBLE_ERROR));
        if evidence::is_caused_by_exit(&evidence::preview(scope, &failed)) {
            self.outcome = evidence::diagnose(scope, failed);
        }
    }

    fn counts_as_failed(&self, run: RunResult) -> bool {
        // The only test of a failed run must have failed, even without a sign of it. But if it has
        // a crash, it is reported for that crash, which explains more than an unknown error.
        let has_failed_silently = self.is_only_test && self.crash.is_none();
        run.has_failed_test && (self.seems_failed() || has_failed_silently)
    }

    /// Takes back the reports of a test that has passed after all. Under nextest, also prints the
    /// peers' last output, which was held back for a possible report.
    fn withdraw_reports(&self) {
        for report in &self.reports {
            report.withdraw();
        }
        if runner::is_nextest() {
            report::print_muted(&self.scope.output_so_far(), &self.scope.labels());
        }
    }

    /// Prints what the earlier reports of the test lack. Then confirms its last report, which adds
    /// the failure to the index of the run.
    fn report(mut self, run: RunResult) {
        let has_failed = self.counts_as_failed(run);
        let scope = &self.scope;
        let mut outcome = self.outcome;

        match self.crash {
            Some(crash) if has_failed => print_crash_of_failed_test(scope, &outcome, crash),
            Some(crash) => {
                let crashed = evidence::with_late_problem(scope, &outcome, crash);
                outcome = evidence::diagnose(scope, crashed);
                for evidence in self.shared_evidence {
                    evidence.add_to(&mut outcome.attempt);
                }
            }
            None => {}
        }

        if outcome.attempt.problem.is_some() {
            let report = PlainTestReport::new(scope.name(), outcome);
            report.print();
            self.reports.push(report);
        }
        if let Some(report) = self.reports.last() {
            report.confirm();
        }
    }
}

/// Prints the crash in a separate note, unless `outcome` proves a cause. Libtest may have hidden
/// the report of the test's panic, or the crash may have happened after that report was written.
fn print_crash_of_failed_test(scope: &Scope, outcome: &AttemptOutcome, crash: Problem) {
    // A failed test has printed its warnings already.
    if matches!(crash, Problem::Warned { .. }) || outcome.attempt.has_proof() {
        return;
    }

    let lines = match crash {
        Problem::UnnoticedCrash(exits) => exits.into_iter().map(|exit| exit.text).collect(),
        crash => vec![crash.to_string()],
    };
    let labels = scope.labels();
    for line in lines {
        let line = labels.replace_names_for_terminal(&line);
        report::print_note(scope.name(), &RunNote::Problem(line));
    }
}
