//! The text report. It prints result lines in the format of stock libtest, which tools also parse,
//! each failure with its reason in one line, and then the reports of the failures.

use std::collections::HashSet;
use std::fmt::Write;

use peer_base::text::truncate;
use peer_report::phrases::format_seconds;
use peer_report::render::palette::Palette;
use peer_report::render::result::{RenderedReport, describe_round, format_verdict};
use peer_report::verdict::TestVerdict;

use crate::event::{RunEvent, RunSummary};
use crate::report::message::ReporterMessage;
use crate::report::notes::unit_kind_name;
use crate::report::settings::{ReportFormat, ReportSettings};
use crate::report::terminal::Terminal;
use crate::report::verbosity;

/// How many characters a line of the terse format has. Libtest uses the same.
const TERSE_COLUMNS: usize = 88;

/// By how many spaces the failed attempts of a flaky test are indented below its name.
const FLAKY_ATTEMPT_INDENT: usize = 8;

/// The maximum length of the reason that follows the result line of a failure.
const MAX_REASON_BYTES: usize = 500;

/// Printed at the first interrupt.
const INTERRUPTED_MESSAGE: &str = "\ninterrupted: stopping the running tests\n";

#[derive(Default)]
pub(crate) struct HumanReporter {
    /// Whether to print one character for each test instead of one line.
    terse: bool,
    shows_times: bool,
    /// Whether the reason of a failure follows its result. Nextest shows the reason by itself.
    shows_reasons: bool,
    test_count: usize,
    terse_characters: usize,
    failures: Vec<RenderedFailure>,
    /// The earlier failures of tests that passed on a retry.
    flaky: Vec<String>,
}

struct RenderedFailure {
    name: String,
    /// The report, which is already safe for a terminal.
    text: String,
}

impl HumanReporter {
    pub(crate) fn new(settings: &ReportSettings) -> Self {
        Self {
            terse: settings.format == ReportFormat::Terse,
            shows_times: settings.report_time,
            shows_reasons: !settings.under_nextest,
            ..Self::default()
        }
    }

    pub(crate) fn receive(&mut self, message: &ReporterMessage<'_>, terminal: &mut Terminal) {
        match message {
            ReporterMessage::Event(RunEvent::RunStarted { tests, seed, .. }) => {
                self.test_count = *tests;
                let plural = if *tests == 1 { "" } else { "s" };
                terminal.print(&format!("\nrunning {tests} test{plural}\n"));
                if let Some(seed) = seed {
                    terminal.print(&format!(
                        "shuffle seed {seed}: PEER_SEED={seed} repeats this order\n"
                    ));
                }
            }
            ReporterMessage::Event(RunEvent::UnitWaiting { name, kind, wait }) => {
                terminal.print(&format!("{} {name} {wait}\n", unit_kind_name(*kind)));
            }
            ReporterMessage::Event(RunEvent::Interrupted) => terminal.print(INTERRUPTED_MESSAGE),
            ReporterMessage::Event(RunEvent::RunFinished(summary)) => {
                self.print_summary(summary, terminal)
            }
            ReporterMessage::Event(_) => {}
            ReporterMessage::StillRunning {
                running,
                time,
                activity,
            } => {
                let heading = format!(
                    "{} {} has been running for {}s",
                    unit_kind_name(running.kind),
                    running.name,
                    time.as_secs()
                );
                terminal.print(&format!("{heading}\n{}", activity.text()));
            }
            ReporterMessage::Result { result, done } => self.print_result(result, *done, terminal),
            ReporterMessage::Exit(_) => self.print_failures("failures so far:", terminal),
        }
    }

    /// Prints the line or the character of a result, and keeps its failures for the summary. `done`
    /// tests of the run have a result by now.
    fn print_result(&mut self, result: &RenderedReport<'_>, done: usize, terminal: &mut Terminal) {
        let report = result.report;
        let name = &report.name;
        let palette = terminal.palette();
        if self.terse {
            terminal.print(&self.next_terse_character(&report.verdict, done, palette));
        } else {
            terminal.print(&self.result_line(result, palette));
        }

        if report.verdict.fails() {
            if self.shows_reasons {
                self.print_reason(result, terminal);
            }

            let text = verbosity::render_for_terminal(report).failure_text(palette);
            self.failures.push(RenderedFailure {
                name: name.clone(),
                text: palette.sanitize(&text).into_owned(),
            });
        }
        if let TestVerdict::Flaky { attempt } = report.verdict {
            let earlier =
                verbosity::render_for_terminal(report).earlier_attempts_text(FLAKY_ATTEMPT_INDENT);
            let text = format!("    {name} (passed on attempt {attempt})\n{earlier}");
            self.flaky.push(text);
        }
    }

    /// Says in one line why a test has failed, because its report comes only after the last test.
    fn print_reason(&mut self, result: &RenderedReport<'_>, terminal: &mut Terminal) {
        if !self.terse_characters.is_multiple_of(TERSE_COLUMNS) {
            terminal.print("\n");
            self.terse_characters = 0;
        }

        let reason = result.headline_for_terminal();
        let beginning = truncate::prefix(&reason, MAX_REASON_BYTES);
        let ellipsis = if beginning.len() < reason.len() {
            " .."
        } else {
            ""
        };
        terminal.print(&format!("    {beginning}{ellipsis}\n"));
    }

    fn result_line(&self, result: &RenderedReport<'_>, palette: Palette) -> String {
        let report = result.report;
        let verdict = palette.verdict(&report.verdict, format_verdict(&report.verdict));

        let mut line = format!("test {} ... {verdict}", report.name);
        if let Some(round) = describe_round(report) {
            let _ = write!(line, " [{round}]");
        }
        if self.shows_times {
            let _ = write!(line, " <{}>", format_seconds(result.last_attempt.took));
        }
        line + "\n"
    }

    /// Returns the character for `verdict`. At the end of a line, the progress follows it. `done`
    /// is the number of tests with a result.
    fn next_terse_character(
        &mut self,
        verdict: &TestVerdict,
        done: usize,
        palette: Palette,
    ) -> String {
        let character = match verdict {
            verdict if verdict.is_ok() => '.',
            verdict if verdict.is_skip() => 'i',
            _ => 'F',
        };
        let mut text = palette.verdict(verdict, character);

        self.terse_characters += 1;
        if self.terse_characters.is_multiple_of(TERSE_COLUMNS) {
            let _ = writeln!(text, " {done}/{}", self.test_count);
        }
        text
    }

    /// Prints each failure report separately, because the reports may be long. Then lists the names
    /// of the failed tests.
    fn print_failures(&mut self, heading: &str, terminal: &mut Terminal) {
        if self.failures.is_empty() {
            return;
        }

        terminal.print(&format!("\n{heading}\n\n"));
        for failure in &self.failures {
            terminal.print_raw(&failure.text);
            terminal.print("\n");
        }

        let mut names = "\nfailures:\n".to_owned();
        let mut seen = HashSet::new();
        for RenderedFailure { name, .. } in &self.failures {
            // A repeated test can fail several times.
            let is_new = seen.insert(name);
            if is_new {
                let _ = writeln!(names, "    {name}");
            }
        }
        terminal.print(&names);
    }

    fn print_summary(&mut self, summary: &RunSummary, terminal: &mut Terminal) {
        self.print_failures("failures:", terminal);

        let mut text = String::new();
        if !self.flaky.is_empty() {
            text.push_str("\nflaky:\n");
            text.extend(self.flaky.drain(..));
        }
        if summary.interrupted {
            text.push_str("\ninterrupted: the results so far");
            match summary.not_started {
                0 => {}
                1 => text.push_str("; 1 test had not started"),
                tests => text.push_str(&format!("; {tests} tests had not started")),
            }
            text.push('\n');
        }

        let RunSummary {
            passed,
            failed,
            ignored,
            filtered,
            ..
        } = summary;
        let is_ok = *failed == 0 && !summary.interrupted;
        let palette = terminal.palette();
        let word = if is_ok {
            palette.success("ok")
        } else {
            palette.failure("FAILED")
        };

        let took = summary.took.as_secs_f64();
        let _ = writeln!(
            text,
            "\ntest result: {word}. {passed} passed; {failed} failed; {ignored} ignored; 0 \
             measured; {filtered} filtered out; finished in {took:.2}s\n"
        );
        terminal.print(&text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_terse_format_breaks_lines_as_libtest_and_counts_tests() {
        let mut human = HumanReporter {
            test_count: 91,
            terse: true,
            ..HumanReporter::default()
        };
        let verdicts = std::iter::repeat_n(TestVerdict::Passed, 87)
            .chain([TestVerdict::Failed, TestVerdict::Passed]);
        let text: String = verdicts
            .map(|verdict| human.next_terse_character(&verdict, 3, Palette::Plain))
            .collect();
        assert_eq!(text, format!("{}F 3/91\n.", ".".repeat(87)));
    }
}
