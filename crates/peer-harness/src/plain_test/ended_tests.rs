//! Stores the evidence of finished plain tests until the process exits.
//!
//! If the run fails, plain tests keep their directories. For those that seem to have passed, the
//! limit is 256 MiB in total, and nothing is kept on other hosts. A test that has passed after a
//! panic, as with `#[should_panic]`, then leaves a bundle, too.

use std::path::{Path, PathBuf};

use peer_base::util::mutex::Mutex;
use peer_report::facts::line::Line;
use peer_report::problem::Problem;
use peer_runtime::scope::Scope;

use super::evidence;
use crate::context::runner;
use crate::event::RunNote;
use crate::outcome::{AttemptOutcome, FixtureEvidence};
use crate::report::{self, PlainTestReport};
use crate::run::shared::used_fixtures;

/// A test that shows no sign of failure may still have failed, so its directory is kept until the
/// process exits. This is the maximum total size of such directories, in bytes. A directory that
/// does not fit is removed at once.
const MAX_UNDECIDED_BYTES: u64 = 256 << 20;

/// How many of the last lines of such a test's peers are kept.
const MAX_UNDECIDED_LINES: usize = 100;

const FULL_REPORT_HINT: &str =
    "a test gets a full report only if it panics, returns `peer::Result`, or is a `#[peer_test]`";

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
    /// The evidence for `crash`, if it comes from shared servers.
    pub(super) fixture_evidence: Vec<FixtureEvidence>,
    /// The lines to print if the test has passed.
    pub(super) warnings_if_passed: Vec<String>,
    /// The lines to print if the test has failed.
    pub(super) lines_if_failed: Vec<String>,
}

struct UndecidedTests {
    tests: Vec<EndedTest>,
    /// The total size of the directories that count towards [`MAX_UNDECIDED_BYTES`].
    directory_bytes: u64,
    /// The last output of each test that has had peers and gets no report.
    outputs: Vec<(String, Vec<Line>)>,
    /// Whether a test that gets no report has used shared servers.
    has_shared_output: bool,
}

static UNDECIDED_TESTS: Mutex<UndecidedTests> = Mutex::new(UndecidedTests {
    tests: Vec::new(),
    directory_bytes: 0,
    outputs: Vec::new(),
    has_shared_output: false,
});

/// Stores a finished test. Keeps only the evidence that may be needed when its result is decided at
/// process exit.
pub(super) fn add(mut test: EndedTest) {
    let scope = test.scope.clone();
    if !test.seems_failed() {
        test.lines_if_failed.clear();
        print_warnings(&scope, std::mem::take(&mut test.warnings_if_passed));
    }
    let may_get_report =
        test.is_only_test || test.outcome.attempt.problem.is_some() || test.crash.is_some();
    // If the test seems to have failed and used other hosts, do not call `forget_peers` below. Only
    // the scope's records of its peers contain the peers' directories on the other hosts.
    if may_get_report || test.seems_failed() && scope.has_other_hosts() {
        return UNDECIDED_TESTS.lock().tests.push(test);
    }
    let has_peers = std::mem::take(&mut test.outcome).peers.has_any();
    // Free the output, unless a peer outlives the test and may still print.
    let last = scope.collect_newest_output(&[], !scope.are_resources_needed(), MAX_UNDECIDED_LINES);
    if has_peers && !test.seems_failed() {
        UNDECIDED_TESTS
            .lock()
            .outputs
            .push((scope.name().to_owned(), last));
    }
    if !test.seems_failed() {
        UNDECIDED_TESTS.lock().has_shared_output |= used_fixtures::has_any(&scope);
        run_cleanups(&scope, true);
    }
    if test.seems_failed()
        || !scope.has_other_hosts() && scope.directory().is_some_and(|own| try_reserve_space(&own))
    {
        UNDECIDED_TESTS.lock().tests.push(test);
    } else {
        report::print_cleanup_result(scope.name(), scope.clean_up_unless_needed(true));
    }
    scope.forget_peers();
}

fn run_cleanups(scope: &Scope, has_passed: bool) {
    report::print_cleanup_result(scope.name(), scope.run_cleanups(has_passed).map(|()| None));
}

fn print_warnings(scope: &Scope, lines: Vec<String>) {
    lines
        .into_iter()
        .for_each(|line| report::print_note(scope.name(), &RunNote::Warning(line)));
}

/// Adds the size of `directory` to the total, unless that would exceed [`MAX_UNDECIDED_BYTES`]. Returns
/// whether the directory fits.
fn try_reserve_space(directory: &Path) -> bool {
    let size = size_of_files(directory);
    let mut waiting = UNDECIDED_TESTS.lock();
    let fits = waiting.directory_bytes.saturating_add(size) <= MAX_UNDECIDED_BYTES;
    waiting.directory_bytes += if fits { size } else { 0 };
    fits
}

fn size_of_files(directory: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found)
            if found.is_dir() || peer_runtime::resources::is_link_to_moved_dir(&entry.path()) =>
        {
            size_of_files(&entry.path())
        }
        Ok(found) => found.len(),
        Err(_) => 0,
    };
    std::fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(size)
        .fold(0, u64::saturating_add)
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
/// `has_passed`. A run fails if libtest has failed a test, which is `has_failed_test`, or because
/// of a crash.
pub(crate) fn report_and_clean_up_all(has_failed_test: bool, has_passed: bool) {
    report::print_all_postponed();
    let tests = std::mem::take(&mut UNDECIDED_TESTS.lock().tests);
    let kept: Vec<_> = tests
        .into_iter()
        .filter_map(|test| test.report_and_clean_up(has_failed_test, has_passed))
        .collect();
    let mut outputs = std::mem::take(&mut UNDECIDED_TESTS.lock().outputs);
    if has_failed_test && UNDECIDED_TESTS.lock().has_shared_output {
        outputs.extend(used_fixtures::function_outputs());
    }
    if has_failed_test && !outputs.is_empty() {
        let section = |(test, lines): &(String, Vec<Line>)| {
            lines
                .iter()
                .fold(format!("\n---- {test} ----\n"), |text, line| {
                    text + &format!("{line}\n")
                })
        };
        let file = report::save_output(&outputs.iter().map(section).collect::<String>());
        let file = file.map(|file| {
            format!(
                "; the last output of the other tests' peers is in {}",
                file.display()
            )
        });
        let text = format!("{FULL_REPORT_HINT}{}", file.unwrap_or_default());
        report::print_note("", &RunNote::Problem(text));
    }
    let Some(parent) = kept.first().and_then(|first| first.parent()) else {
        return;
    };
    // The portable back end does not learn the exit status.
    let why = if peer_base::os::IS_LINUX_BACKEND {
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

    /// Reports the test if it has failed or has a crash, and clears its scope. Returns the
    /// directory that the test keeps in a failed run, unless a report names it.
    fn report_and_clean_up(mut self, has_failed_test: bool, has_passed: bool) -> Option<PathBuf> {
        let scope = self.scope.clone();
        // The failure of a test that runs alone needs no sign. But its crash explains more than an
        // unknown error.
        let has_failed =
            has_failed_test && (self.seems_failed() || self.is_only_test && self.crash.is_none());
        let has_report = has_failed || self.crash.is_some();
        print_warnings(
            &scope,
            std::mem::take(if has_failed {
                &mut self.lines_if_failed
            } else {
                &mut self.warnings_if_passed
            }),
        );
        if has_report {
            self.report(has_failed);
        } else {
            self.reports.iter().for_each(PlainTestReport::withdraw);
            if runner::is_nextest() {
                report::print_muted(&scope.collect_output(&[], false));
            }
        }
        run_cleanups(&scope, !has_report);
        let cleared = scope.clean_up_unless_needed(has_passed);
        scope.forget_peers();
        match cleared {
            Ok(kept) if !has_passed => kept.filter(|_| !has_report),
            cleared => {
                report::print_cleanup_result(scope.name(), cleared);
                None
            }
        }
    }

    fn report(self, has_failed: bool) {
        let is_silent =
            !self.seems_failed() && evidence::is_worth_a_report(&self.scope, &self.outcome);
        let Self {
            scope,
            mut reports,
            mut outcome,
            crash,
            fixture_evidence: of_hosts,
            ..
        } = self;
        match crash {
            Some(crash) if !has_failed => {
                outcome = evidence::diagnose_late_problem(&scope, outcome, crash);
                of_hosts
                    .into_iter()
                    .for_each(|remote| remote.add_to(&mut outcome.attempt));
            }
            Some(Problem::Warned { .. }) => {}
            Some(_) if outcome.attempt.has_proof() => {}
            // Print the crash in a separate note, for two reasons. Libtest may have hidden the
            // report of the panic. The crash may also have happened after that report was written.
            Some(Problem::UnnoticedCrash(exits)) => {
                exits.into_iter().for_each(|exit| {
                    report::print_note(scope.name(), &RunNote::Problem(exit.text))
                });
            }
            Some(crash) => report::print_note(scope.name(), &RunNote::Problem(crash.to_string())),
            None if is_silent => {
                let error = Problem::error(format!(
                    "see libtest's output for the reason\n\n{FULL_REPORT_HINT}"
                ));
                outcome = evidence::diagnose_late_problem(&scope, outcome, error);
            }
            _ => {}
        }
        if outcome.attempt.problem.is_some() {
            let report = PlainTestReport::new(scope.name(), outcome);
            report.print();
            reports.push(report);
        }
        reports
            .last()
            .into_iter()
            .for_each(PlainTestReport::confirm);
    }
}
