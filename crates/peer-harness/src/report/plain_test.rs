//! The report of a plain test. The report is written as soon as the test seems to fail. It is added
//! to the run's index later, once the run is known to have failed.

use std::path::PathBuf;
use std::thread::{self, ThreadId};

use peer_base::text::sanitize;
use peer_base::util::mutex::Mutex;
use peer_report::facts::line::{Line, LineKind};
use peer_report::problem::Problem;
use peer_report::render::palette::Palette;
use peer_report::render::result::Rendered;
use peer_report::report::{Attempt, Report};

use super::libtest::LibtestReporter;
use super::{stderr, verbosity};
use crate::context::runner;
use crate::outcome::{AttemptOutcome, FinishedUnit, ReportSubject};
use crate::report::notes;

/// The reports of the panics that are being printed, each with its thread.
static POSTPONED_REPORTS: Mutex<Vec<(ThreadId, String)>> = Mutex::new(Vec::new());

pub(crate) struct PlainTestReport {
    report: Report,
    text: String,
}

impl PlainTestReport {
    /// Renders the failure of the test `name`, and writes its bundle.
    pub(crate) fn new(name: &str, mut outcome: AttemptOutcome) -> Self {
        // Only the report of a panic stands next to the output that libtest has captured.
        if !LibtestReporter::default().is_live()
            && !matches!(outcome.attempt.problem, Some(Problem::Panicked(_)))
        {
            outcome
                .attempt
                .output
                .iter_mut()
                .for_each(|line| line.is_shown = false);
        }
        let mut finished = FinishedUnit::new(
            name,
            ReportSubject::PlainTest,
            outcome.attempt.verdict(),
            vec![outcome],
        );
        finished.add_rerun_command();
        #[cfg(feature = "harness")]
        if crate::bundle::is_enabled() {
            let problem = super::bundle::write(&mut finished, false)
                .err()
                .map(|error| error.to_string());
            super::bundle::add_comments(&mut finished.report, problem);
        }
        let mut report = finished.report;
        let result = verbosity::render_for_terminal(&report);
        let text = result.cause_text() + &result.details.text(Palette::Plain);
        // The report may be kept until the process exits. To save memory, keep only the data that
        // its headline needs.
        for attempt in &mut report.attempts {
            let Attempt {
                problem,
                evidence,
                took,
                labels,
                bundle,
                ..
            } = std::mem::take(attempt);
            *attempt = Attempt {
                problem,
                evidence,
                took,
                labels,
                ..Attempt::default()
            };
            attempt.bundle.page = bundle.page;
        }
        Self { report, text }
    }

    /// The report below a line that sets it apart from the output before it.
    pub(crate) fn text_with_separator(&self) -> String {
        sanitize::escape_workflow_commands(&sanitize::text(&format!(
            "{}{}",
            notes::REPORT_SEPARATOR,
            self.text.trim_end()
        )))
        .into_owned()
    }

    /// Has the report printed after the panic of the calling thread.
    pub(crate) fn postpone(&self) {
        POSTPONED_REPORTS
            .lock()
            .push((thread::current().id(), self.text_with_separator()));
    }

    pub(crate) fn has_bundle(&self) -> bool {
        self.report
            .attempts
            .iter()
            .any(|attempt| attempt.bundle.page.is_some())
    }

    /// Adds the lines of `output` that came after the failure to the bundle.
    pub(crate) fn save_teardown_output(&self, output: &[Line]) {
        let Some(Attempt {
            bundle,
            took,
            labels,
            ..
        }) = self.report.attempts.last()
        else {
            return;
        };
        let later = output
            .iter()
            .filter(|line| line.at > *took && line.kind == LineKind::Output);
        let text: String = later
            .map(|line| notes::render_live_line(labels.of(&line.node), &format!("{line}\n")))
            .collect();
        if let Some(file) = bundle
            .page
            .as_ref()
            .filter(|_| !text.is_empty())
            .map(|page| page.with_file_name("teardown.txt"))
            && let Err(error) = std::fs::write(&file, &*sanitize::text(&text))
        {
            stderr::print_problems(&[format!("cannot write {}: {error}", file.display())]);
        }
    }

    /// Prints the report directly to standard error, for use after libtest has printed its own
    /// output.
    pub(crate) fn print(&self) {
        if runner::is_nextest() {
            return stderr::print(&self.text_with_separator());
        }
        stderr::print(&format!(
            "\n---- {} ----\n{}",
            self.report.name,
            self.text.trim_end()
        ));
    }

    /// Confirms the failure: adds the report to the run's index, and prints the failure reason for
    /// nextest.
    pub(crate) fn confirm(&self) {
        let result = Rendered::of(&self.report);
        #[cfg(feature = "harness")]
        if crate::bundle::is_enabled() {
            stderr::print_problems(&super::bundle::add_to_index(&result));
        }
        if let Some(reason) = result.reason_for_nextest().filter(|_| runner::is_nextest()) {
            stderr::print(&notes::error_line(&reason));
        }
    }

    /// Removes the report's bundle, because the test has passed after all.
    pub(crate) fn withdraw(&self) {
        #[cfg(feature = "harness")]
        self.report
            .attempts
            .iter()
            .filter_map(|it| it.bundle.page.as_deref())
            .for_each(crate::bundle::Bundle::remove);
    }
}

/// Prints the report of the calling thread's panic.
pub(crate) fn print_postponed() {
    let own = Vec::from_iter(
        POSTPONED_REPORTS
            .lock()
            .extract_if(.., |(id, _)| *id == thread::current().id()),
    );
    own.iter().for_each(|(_, text)| print_captured(text));
}

/// Prints the reports that are left because a panic hook of the user has called `exit`.
pub(crate) fn print_all_postponed() {
    let all = std::mem::take(&mut *POSTPONED_REPORTS.lock());
    all.iter().for_each(|(_, text)| stderr::print(text));
}

/// Prints the lines of peers that were held back from the live output, because their test has
/// passed after all.
pub(crate) fn print_muted(output: &[Line]) {
    output
        .iter()
        .filter(|line| !line.is_shown && !line.node.is_empty())
        .for_each(|line| stderr::print(&line.to_string()));
}

/// Prints `text` so that libtest captures it. Must be called on a test's thread.
#[expect(
    clippy::print_stderr,
    reason = "libtest captures this macro, but not direct writes to standard error"
)]
pub(crate) fn print_captured(text: &str) {
    eprintln!(
        "{}",
        sanitize::escape_workflow_commands(&sanitize::text(text))
    );
}

/// Saves the output of plain tests beside the bundles of this run, if there may be any. Returns the
/// file.
#[cfg(feature = "harness")]
pub(crate) fn save_output(text: &str) -> Option<PathBuf> {
    crate::bundle::is_enabled()
        .then(|| crate::bundle::save_run_file("plain-tests.txt", &sanitize::text(text)).ok())?
}

#[cfg(not(feature = "harness"))]
pub(crate) fn save_output(_: &str) -> Option<PathBuf> {
    None
}
