//! The report of a plain test. The report is written as soon as the test seems to fail. It is added
//! to the run's index later, once the run is known to have failed.

use std::path::PathBuf;
use std::thread::{self, ThreadId};

use peer_base::text::sanitize;
use peer_base::util::mutex::Mutex;
use peer_report::facts::labels::Labels;
use peer_report::facts::line::{Line, LineKind};
use peer_report::problem::Problem;
use peer_report::render::palette::Palette;
use peer_report::render::result::RenderedReport;
use peer_report::report::{Attempt, Report};
use peer_runtime::facade::scope::Scope;

use super::libtest::LibtestReporter;
use super::{stderr, uncaptured, verbosity};
use crate::context::runner;
use crate::outcome::{AttemptOutcome, FinishedUnit, ReportSubject};
use crate::report::notes;

static POSTPONED_REPORTS: Mutex<Vec<PostponedReport>> = Mutex::new(Vec::new());

/// A report that waits until the panic of `thread` has been printed.
struct PostponedReport {
    thread: ThreadId,
    text: String,
}

pub(crate) struct PlainTestReport {
    report: Report,
    text: String,
}

impl PlainTestReport {
    /// Renders the failure of the test `name`, and writes its bundle.
    pub(crate) fn new(name: &str, mut outcome: AttemptOutcome) -> Self {
        // Only the report of a panic is printed next to the output that libtest has captured. Any
        // other report must repeat that output, unless it was shown live.
        let is_panic = matches!(outcome.attempt.problem, Some(Problem::Panicked(_)));
        if !LibtestReporter::default().is_live() && !is_panic {
            for line in &mut outcome.attempt.output {
                // A report need not repeat a line that is marked as shown.
                line.is_shown = false;
            }
        }

        let verdict = outcome.attempt.verdict();
        let mut finished =
            FinishedUnit::new(name, ReportSubject::PlainTest, verdict, vec![outcome]);
        finished.add_rerun_command();
        #[cfg(feature = "harness")]
        if crate::bundle::is_enabled() {
            let written = super::bundle::write(&mut finished, super::bundle::AttemptKind::Final);
            if let Err(error) = written {
                super::bundle::add_comments(&mut finished.report, [error.to_string()]);
            }
        }

        let mut report = finished.report;
        let result = verbosity::render_for_terminal(&report);
        let text = result.cause_text() + &result.details.text(Palette::Plain);

        // Save memory, because the report may be kept until the process exits.
        for attempt in &mut report.attempts {
            discard_details(attempt);
        }
        Self { report, text }
    }

    /// The report below a line that sets it apart from the output before it.
    pub(crate) fn text_with_separator(&self) -> String {
        let text = format!("{}{}", notes::REPORT_SEPARATOR, self.text.trim_end());
        sanitize::escape_workflow_commands(&sanitize::text(&text)).into_owned()
    }

    /// Keeps the report for [`print_postponed`], which runs after the panic of the calling thread
    /// has been printed.
    pub(crate) fn postpone(&self) {
        POSTPONED_REPORTS.lock().push(PostponedReport {
            thread: thread::current().id(),
            text: self.text_with_separator(),
        });
    }

    pub(crate) fn has_bundle(&self) -> bool {
        self.report
            .attempts
            .iter()
            .any(|attempt| attempt.bundle.page.is_some())
    }

    /// Adds the lines of `output` that came after the failure to the bundle.
    pub(crate) fn save_teardown_output(&self, output: &[Line]) {
        let Some(attempt) = self.report.attempts.last() else {
            return;
        };
        let Some(page) = &attempt.bundle.page else {
            return;
        };

        let mut text = String::new();
        for line in output {
            // Both times count from the start of the test.
            let is_after_failure = line.at > attempt.took;
            if is_after_failure && line.kind == LineKind::Output {
                text.push_str(&notes::render_logged_line(line, &attempt.labels));
                text.push('\n');
            }
        }
        if text.is_empty() {
            return;
        }

        let file = page.with_file_name("teardown.txt");
        if let Err(error) = std::fs::write(&file, &*sanitize::text(&text)) {
            stderr::print_problems(&[format!("cannot write {}: {error}", file.display())]);
        }
    }

    /// Prints the report directly to standard error, for use after libtest has printed its own
    /// output.
    pub(crate) fn print(&self) {
        let text = if runner::is_nextest() {
            self.text_with_separator()
        } else {
            format!("\n---- {} ----\n{}", self.report.name, self.text.trim_end())
        };
        stderr::print(&text);
    }

    /// Like [`Self::print`], for a test that may never end. Nextest would then never show its
    /// output.
    pub(crate) fn print_while_running(&self) {
        self.print();
        uncaptured::show_in_nextest(&self.text_with_separator());
    }

    /// Confirms the failure: adds the report to the run's index, and prints the failure reason for
    /// nextest.
    pub(crate) fn confirm(&self) {
        let result = RenderedReport::full(&self.report);
        #[cfg(feature = "harness")]
        if crate::bundle::is_enabled() {
            let problems = super::index_entry::add_to_index(&result);
            stderr::print_problems(&problems);
            crate::run_watcher::record_row(&self.report.name, crate::run_watcher::RowKind::Failed);
        }

        if runner::is_nextest()
            && let Some(reason) = result.reason_for_nextest()
        {
            stderr::print(&notes::error_line(&reason));
        }
    }

    /// Removes the report's bundle, because the test has passed after all.
    pub(crate) fn withdraw(&self) {
        #[cfg(feature = "harness")]
        for attempt in &self.report.attempts {
            if let Some(page) = &attempt.bundle.page {
                crate::bundle::Bundle::remove(page);
            }
        }
    }
}

/// Writes a bundle for the running test `name`, and returns its page. Leaves the usual name of the
/// bundle to a later report.
#[cfg(feature = "harness")]
pub(crate) fn write_provisional_bundle(name: &str, outcome: AttemptOutcome) -> Option<PathBuf> {
    let verdict = outcome.attempt.verdict();
    let mut finished = FinishedUnit::new(name, ReportSubject::PlainTest, verdict, vec![outcome]);
    finished.add_rerun_command();
    // The test may pass. If it fails, its report has the error of its own bundle.
    let _ = super::bundle::write(&mut finished, super::bundle::AttemptKind::Unfinished);
    finished.report.attempts.pop()?.bundle.page
}

/// Prints what a slow test is waiting for. This writes no bundle, because the test may yet pass.
pub(crate) fn print_slow_test(name: &str, outcome: AttemptOutcome, hint: Option<&str>) {
    let verdict = outcome.attempt.verdict();
    let finished = FinishedUnit::new(name, ReportSubject::PlainTest, verdict, vec![outcome]);
    let cause = verbosity::render_for_terminal(&finished.report).cause_text();
    let mut lines = vec![cause.trim_end()];
    lines.extend(hint);
    print_wait(&lines.join("\n"));
}

/// Prints a note about something that may never end, so that no runner can hold it back.
pub(crate) fn print_wait(text: &str) {
    let note = format!("[peer] {}", text.replace('\n', "\n  "));
    stderr::print(&note);
    uncaptured::show_in_nextest(&note);
}

/// Keeps only the page of the attempt's bundle, and the data that its headline needs.
fn discard_details(attempt: &mut Attempt) {
    let full = std::mem::take(attempt);
    attempt.problem = full.problem;
    attempt.evidence = full.evidence;
    attempt.took = full.took;
    attempt.labels = full.labels;
    attempt.bundle.page = full.bundle.page;
}

/// Prints the report of the calling thread's panic.
pub(crate) fn print_postponed() {
    let reports: Vec<_> = POSTPONED_REPORTS
        .lock()
        .extract_if(.., |report| report.thread == thread::current().id())
        .collect();
    for report in reports {
        print_captured(&report.text);
    }
}

/// Prints the reports that are left because a panic hook of the user has called `exit`.
pub(crate) fn print_all_postponed() {
    let reports = std::mem::take(&mut *POSTPONED_REPORTS.lock());
    for report in reports {
        stderr::print(&report.text);
    }
}

/// Prints the lines of peers that were held back from the live output, because their test has
/// passed after all.
pub(crate) fn print_muted(output: &[Line], labels: &Labels) {
    for line in output {
        let is_from_peer = !line.node.is_empty();
        if !line.is_shown && is_from_peer {
            stderr::print(&notes::render_logged_line(line, labels));
        }
    }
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

/// Saves the output of plain tests beside the bundles of this run, and returns the file. Returns
/// `None` if bundles are turned off, or if the file cannot be written.
#[cfg(feature = "harness")]
pub(crate) fn save_output(text: &str) -> Option<PathBuf> {
    if !crate::bundle::is_enabled() {
        return None;
    }
    crate::bundle::save_run_file("plain-tests.txt", sanitize::text(text).as_bytes()).ok()
}

#[cfg(not(feature = "harness"))]
pub(crate) fn save_output(_: &str) -> Option<PathBuf> {
    None
}

/// Saves the dumps of plain tests without a report beside the bundles of this run, and returns the
/// files. All these tests share the time that one report has for its dumps.
#[cfg(feature = "harness")]
pub(crate) fn save_dumps(scopes: &[Scope]) -> Vec<PathBuf> {
    use peer_base::text::secrets;
    use peer_base::util::timeouts::Deadline;

    use crate::outcome::failure_dumps;

    let deadline = Deadline::after(failure_dumps::DUMP_TIME_BUDGET);
    let mut files = Vec::new();
    for scope in scopes {
        if !crate::bundle::is_enabled() || deadline.remaining().is_zero() {
            break;
        }

        let dumps = failure_dumps::create_and_attach(scope);
        let mut attachments = scope.records().attachments();
        attachments.retain(|file| dumps.iter().any(|dump| dump.file_name == file.name));
        for attachment in attachments {
            // Tests may choose the same name for their dumps.
            let name = format!("{}-{}", files.len() + 1, attachment.name);
            let content = &attachment.content;
            let masked = secrets::known().mask_file(content, 0..content.len());
            match crate::bundle::save_run_file(&name, &masked) {
                Ok(file) => files.push(file),
                Err(error) => stderr::print_problems(&[format!("cannot save {name}: {error}")]),
            }
        }
    }
    files
}

#[cfg(not(feature = "harness"))]
pub(crate) fn save_dumps(_: &[Scope]) -> Vec<PathBuf> {
    Vec::new()
}
