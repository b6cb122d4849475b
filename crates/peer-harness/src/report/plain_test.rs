//! The report of a plain test. The report is written as soon as the test seems to fail. It is added to the run's index
//! later, once the run is known to have failed.

use std::path::PathBuf;

use peer_base::util::sanitize;
use peer_report::problem::Problem;
use peer_report::render::palette::Palette;
use peer_report::render::result::Rendered;
use peer_report::report::{Attempt, Report};

use super::libtest::Libtest;
use super::{length, plain};
use crate::outcome::{AttemptOutcome, Finished, Subject};
use crate::report::notes;
use crate::runner;

pub(crate) struct PlainReport {
    report: Report,
    text: String,
}

impl PlainReport {
    /// Renders the failure of the test `name`, and writes its bundle.
    pub(crate) fn new(name: &str, mut outcome: AttemptOutcome) -> Self {
        // Only the report of a panic stands next to the output that libtest has captured.
        if !Libtest::default().is_live() && !matches!(outcome.attempt.problem, Some(Problem::Panicked(_))) {
            outcome.attempt.output.iter_mut().for_each(|line| line.is_shown = false);
        }
        let mut finished = Finished::new(name, Subject::PlainTest, outcome.attempt.verdict(), vec![outcome]);
        finished.add_rerun();
        #[cfg(feature = "harness")]
        if crate::bundle::is_wanted() {
            let problem = super::bundle::write(&mut finished, false).err();
            super::bundle::add_comments(&mut finished.report, problem);
        }
        let mut report = finished.report;
        let result = length::for_terminal(&report);
        let text = result.cause_text() + &result.details.text(Palette::Plain);
        // The report may be kept until the process exits. To save memory, keep only the data that its headline needs.
        for attempt in &mut report.attempts {
            let Attempt { problem, evidence, took, bundle, .. } = std::mem::take(attempt);
            *attempt = Attempt { problem, evidence, took, ..Attempt::default() };
            attempt.bundle.page = bundle.page;
        }
        Self { report, text }
    }

    /// Prints the report so that libtest captures it. Must be called on the test's thread.
    pub(crate) fn print_captured(&self) {
        print_captured(self.text.trim_end());
    }

    /// Prints the report directly to standard error, for use after libtest has printed its own output.
    pub(crate) fn print(&self) {
        plain::print(&format!("\n---- {} ----\n{}", self.report.name, self.text.trim_end()));
    }

    /// Confirms the failure: adds the report to the run's index, and prints the failure reason for nextest.
    pub(crate) fn confirm(&self) {
        let result = Rendered::of(&self.report);
        #[cfg(feature = "harness")]
        if crate::bundle::is_wanted() {
            plain::problems(&super::bundle::list(&result));
        }
        if let Some(reason) = result.reason_for_nextest().filter(|_| runner::is_nextest()) {
            plain::print(&notes::error_line(&reason));
        }
    }

    /// Removes the report's bundle, because the test has passed after all.
    pub(crate) fn withdraw(&self) {
        #[cfg(feature = "harness")]
        self.report.attempts.iter().filter_map(|it| it.bundle.page.as_deref()).for_each(crate::bundle::Bundle::remove);
    }
}

/// Prints `text` so that libtest captures it. Must be called on a test's thread.
#[expect(clippy::print_stderr, reason = "libtest captures this macro, but not direct writes to standard error")]
pub(crate) fn print_captured(text: &str) {
    eprintln!("{}", sanitize::for_job(&sanitize::text(text)));
}

/// Saves the output of plain tests beside the bundles of this run, if there may be any. Returns the file.
#[cfg(feature = "harness")]
pub(crate) fn save_output(text: &str) -> Option<PathBuf> {
    crate::bundle::is_wanted().then(|| crate::bundle::save("plain-tests.txt", &sanitize::text(text)).ok())?
}

#[cfg(not(feature = "harness"))]
pub(crate) fn save_output(_: &str) -> Option<PathBuf> {
    None
}
