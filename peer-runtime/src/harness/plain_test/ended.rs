//! Stores the evidence of finished plain tests until the process exits.

use std::path::{Path, PathBuf};

use peer_base::util::mutex::Mutex;

use super::conclusion::{Conclusion, Facts, Run, judge};
use super::{evidence, outputs};
use crate::harness::declare::BodyError;
use crate::harness::event::Note;
use crate::harness::outcome::{AttemptOutcome, Problem};
use crate::harness::report::{self, PlainReport};
use crate::scope::Scope;

/// A test that shows no sign of failure may still have failed, so its directory is kept until the process exits. This
/// is the maximum total size of such directories, in bytes. A directory that does not fit is removed at once.
const UNDECIDED_BYTES: u64 = 256 << 20;

/// The maximum number of tests with an unknown verdict whose directories are listed one by one. With more such tests, a
/// single note names the parent directory.
const NAMED: usize = 3;

pub(super) struct Ended {
    pub(super) scope: Scope,
    /// Whether this process runs no other test.
    pub(super) is_alone: bool,
    /// The reports that have already been printed for the test, oldest first.
    pub(super) reports: Vec<PlainReport>,
    /// The outcome of the test. Its `problem` is set if the test seems to have failed after the last entry of
    /// `reports`.
    pub(super) outcome: AttemptOutcome,
    /// The crash that fails the run, or the warnings that do so in strict mode.
    pub(super) crash: Option<Problem>,
    /// The lines to print if the test has passed.
    pub(super) warnings: Vec<String>,
    /// The lines to print if the test has failed.
    pub(super) remarks: Vec<String>,
}

struct Waiting {
    tests: Vec<Ended>,
    /// The total size of the directories that count towards [`UNDECIDED_BYTES`].
    bytes: u64,
}

static WAITING: Mutex<Waiting> = Mutex::new(Waiting { tests: Vec::new(), bytes: 0 });

/// Stores a finished test. Keeps only the evidence that may be needed when its result is decided at process exit.
pub(super) fn add(mut test: Ended) {
    let scope = test.scope.clone();
    if !test.seems_failed() {
        test.remarks.clear();
        print_warnings(&scope, std::mem::take(&mut test.warnings));
    }
    let may_get_report = test.is_alone || test.outcome.problem.is_some() || test.crash.is_some();
    // If the test seems to have failed and used other hosts, do not call `forget_peers` below. Only the scope's records
    // of its peers contain the peers' directories on the other hosts.
    if may_get_report || test.seems_failed() && scope.has_other_hosts() {
        return WAITING.lock().tests.push(test);
    }
    test.outcome = AttemptOutcome::default();
    // The second argument frees the output after reading it. Do not free the output if a peer outlives the test,
    // because that peer may still print.
    let output = scope.output(&[], !scope.is_needed());
    if !test.seems_failed() {
        outputs::add(scope.name(), &output);
    }
    if test.seems_failed() || !scope.has_other_hosts() && scope.directory().is_some_and(|own| reserve(&own)) {
        WAITING.lock().tests.push(test);
    } else {
        report::print_cleared(scope.name(), scope.clear(true));
    }
    scope.forget_peers();
}

fn print_warnings(scope: &Scope, lines: Vec<String>) {
    lines.into_iter().for_each(|line| report::print_note(scope.name(), &Note::Caveat(line)));
}

/// Adds the size of `directory` to the total, unless that would exceed [`UNDECIDED_BYTES`]. Returns whether the
/// directory fits.
fn reserve(directory: &Path) -> bool {
    let size = size_of_files(directory);
    let mut waiting = WAITING.lock();
    let fits = waiting.bytes.saturating_add(size) <= UNDECIDED_BYTES;
    waiting.bytes += if fits { size } else { 0 };
    fits
}

fn size_of_files(directory: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => size_of_files(&entry.path()),
        Ok(found) => found.len(),
        Err(_) => 0,
    };
    std::fs::read_dir(directory).into_iter().flatten().flatten().map(size).fold(0, u64::saturating_add)
}

/// Whether any finished plain test has panicked or printed a `Failure`.
pub(crate) fn any_seems_failed() -> bool {
    WAITING.lock().tests.iter().any(Ended::seems_failed)
}

/// Prints the reports that have not been printed yet, and keeps or removes the evidence of each test. Returns whether a
/// crash fails the run.
pub(crate) fn conclude(run: Run) -> bool {
    let tests = std::mem::take(&mut WAITING.lock().tests);
    let has_crash = tests.iter().any(|test| test.crash.is_some());
    let unknown: Vec<_> = tests.into_iter().filter_map(|test| test.conclude(run)).collect();
    match &unknown[..] {
        [(_, first), ..] if unknown.len() > NAMED => {
            let (count, parent) = (unknown.len(), first.parent().unwrap_or(first).display());
            let text = format!(
                "libtest does not report which test failed, so {count} tests keep their directories in {parent}"
            );
            report::print_note("", &Note::Problem(text));
        }
        _ => {
            unknown.into_iter().for_each(|(test, directory)| report::print_note(&test, &Note::DirectoryKept(directory)))
        }
    }
    if run.has_failed && !run.is_explained {
        outputs::write();
    }
    has_crash
}

impl Ended {
    fn seems_failed(&self) -> bool {
        !self.reports.is_empty() || self.outcome.problem.is_some()
    }

    /// Decides the result of the test, and reports it or cleans up. Returns the test's name and directory if its
    /// verdict is unknown.
    fn conclude(mut self, run: Run) -> Option<(String, PathBuf)> {
        let (seems_failed, scope) = (self.seems_failed(), self.scope.clone());
        let conclusion = judge(Facts { seems_failed, has_crash: self.crash.is_some(), is_alone: self.is_alone, run });
        let lines = if conclusion == Conclusion::Failed { &mut self.remarks } else { &mut self.warnings };
        print_warnings(&scope, std::mem::take(lines));
        match conclusion {
            Conclusion::Passed | Conclusion::Unknown => self.reports.iter().for_each(PlainReport::withdraw),
            Conclusion::Failed | Conclusion::Crashed => self.report(conclusion),
        }
        let unknown = match (scope.clear(conclusion == Conclusion::Passed), conclusion) {
            (Ok(kept), Conclusion::Unknown) => kept,
            // Print no note, because the failure report already names the directory.
            (Ok(_), Conclusion::Failed | Conclusion::Crashed) => None,
            (cleared, _) => {
                report::print_cleared(scope.name(), cleared);
                None
            }
        };
        scope.forget_peers();
        Some((scope.name().to_owned(), unknown?))
    }

    fn report(self, conclusion: Conclusion) {
        let is_silent = !self.seems_failed() && evidence::is_worth_a_report(&self.outcome);
        let Self { scope, mut reports, mut outcome, crash, .. } = self;
        match crash {
            Some(crash) if conclusion == Conclusion::Crashed => {
                outcome = evidence::with_problem(&scope, outcome, crash)
            }
            Some(Problem::Warned { .. }) => {}
            // Print the crash in a separate note, for two reasons. Libtest may have hidden the report of the panic. The
            // crash may also have happened after that report was written.
            Some(crash) if !outcome.has_proof() => report::print_note(scope.name(), &Note::Problem(crash.to_string())),
            None if is_silent => {
                let error = BodyError::other("see libtest's output for the reason".to_owned());
                outcome = evidence::with_problem(&scope, outcome, Problem::Returned(error));
            }
            _ => {}
        }
        if outcome.problem.is_some() {
            let report = PlainReport::new(scope.name(), outcome);
            report.print();
            reports.push(report);
        }
        reports.last().into_iter().for_each(PlainReport::confirm);
    }
}
