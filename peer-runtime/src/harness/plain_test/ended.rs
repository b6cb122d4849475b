//! The plain tests whose threads have ended. Their evidence waits here until the process exits.

use std::path::{Path, PathBuf};

use super::conclusion::{Conclusion, Facts, Run, judge};
use super::{evidence, outputs};
use crate::harness::declare::BodyError;
use crate::harness::event::Note;
use crate::harness::outcome::{AttemptOutcome, Problem};
use crate::harness::report::{self, PlainReport};
use crate::scope::Scope;
use crate::util::mutex::Mutex;

/// How many bytes of files the tests without a sign of failure keep until the exit. Later ones remove theirs at once.
const UNDECIDED_BYTES: u64 = 256 << 20;

/// How many directories of tests with an unknown verdict are named one by one.
const NAMED: usize = 3;

pub(super) struct Ended {
    pub(super) scope: Scope,
    /// Whether this process runs no other test.
    pub(super) is_alone: bool,
    /// The reports that it has printed, oldest first.
    pub(super) reports: Vec<PlainReport>,
    /// Has a problem if the test seems to have failed after those reports.
    pub(super) outcome: AttemptOutcome,
    /// The crash that fails the run.
    pub(super) crash: Option<Problem>,
}

struct Waiting {
    tests: Vec<Ended>,
    /// What counts towards [`UNDECIDED_BYTES`].
    bytes: u64,
}

static WAITING: Mutex<Waiting> = Mutex::new(Waiting { tests: Vec::new(), bytes: 0 });

/// Keeps as much of a test as its conclusion can need.
pub(super) fn add(mut test: Ended) {
    let scope = test.scope.clone();
    let may_get_report = test.is_alone || test.outcome.problem.is_some() || test.crash.is_some();
    // Only its peers know their directories on other hosts.
    if may_get_report || test.seems_failed() && scope.has_other_hosts() {
        return WAITING.lock().tests.push(test);
    }
    test.outcome = AttemptOutcome::default();
    // The last call frees the output, which survivors still add to.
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

/// Counts a directory towards [`UNDECIDED_BYTES`], if it fits.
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

/// Whether any of them has panicked or printed a `Failure`.
pub(crate) fn any_seems_failed() -> bool {
    WAITING.lock().tests.iter().any(Ended::seems_failed)
}

/// Prints the missing reports, and keeps or removes the evidence of each test. Returns whether a crash fails the run.
pub(crate) fn conclude(run: Run) -> bool {
    let tests = std::mem::take(&mut WAITING.lock().tests);
    let has_crash = tests.iter().any(|test| test.crash.is_some());
    let unknown: Vec<_> = tests.into_iter().filter_map(|test| test.conclude(run)).collect();
    match &unknown[..] {
        [(_, first), ..] if unknown.len() > NAMED => {
            let (count, parent) = (unknown.len(), first.parent().unwrap_or(first).display());
            let text =
                format!("libtest does not tell which test has failed, so {count} keep their directories in {parent}");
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

    /// Returns its name and its directory if its verdict is unknown.
    fn conclude(self, run: Run) -> Option<(String, PathBuf)> {
        let (seems_failed, scope) = (self.seems_failed(), self.scope.clone());
        let conclusion = judge(Facts { seems_failed, has_crash: self.crash.is_some(), is_alone: self.is_alone, run });
        match conclusion {
            Conclusion::Passed | Conclusion::Unknown => self.reports.iter().for_each(PlainReport::withdraw),
            Conclusion::Failed | Conclusion::Crashed => self.report(conclusion),
        }
        let unknown = match (scope.clear(conclusion == Conclusion::Passed), conclusion) {
            (Ok(kept), Conclusion::Unknown) => kept,
            // The report names the directory.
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
            // Libtest may have hidden the report of a panic, and the crash may have come after it.
            Some(crash) if !outcome.has_proof() => report::print_note(scope.name(), &Note::Problem(crash.to_string())),
            None if is_silent => {
                let error = BodyError::other("libtest has printed the reason".to_owned());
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
