//! The reports of one test under stock libtest and nextest.
//!
//! `stock.rs` creates a [`LibtestReporter`] on the test's thread, because libtest captures the output of
//! that thread. It passes every event of the run to the `LibtestReporter` on the same thread. After the
//! last event, `RunFinished`, everything has been printed. If the test failed, `stock.rs` then
//! panics, so that libtest records the failure.

use std::ffi::OsString;
use std::io::{self, IsTerminal};

use peer_base::text::sanitize;
use peer_base::util::setting;
use peer_base::util::timeouts::debugged_node;
use peer_report::campaign::State;
use peer_report::render::palette::Palette;
use peer_report::render::result::round;
use peer_report::verdict::ShouldPanic;

use super::campaign::CampaignReporter;
use super::{stderr, uncaptured, verbosity};
use crate::context::settings;
use crate::event::RunEvent;
use crate::outcome::FinishedUnit;
use crate::report::notes;

fn has_argument(names: &[&str]) -> bool {
    std::env::args_os()
        .skip(1)
        .any(|argument| names.iter().any(|name| argument == *name))
}

/// Whether libtest's arguments contain `--color=never` or `--color never`.
fn refuses_colors(arguments: &[OsString]) -> bool {
    arguments.iter().any(|argument| argument == "--color=never")
        || arguments
            .windows(2)
            .any(|pair| pair == ["--color", "never"])
}

/// Chooses whether reports are colored. Libtest prints the captured reports on standard output, so
/// this applies the same conditions as libtest does for its own colors.
fn palette_of_reports() -> Palette {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let is_refused = setting::read_text("NO_COLOR").is_some() || refuses_colors(&arguments);
    let has_colors = setting::read_text("TERM").is_some_and(|terminal| terminal != "dumb");
    Palette::colored_if(
        io::stdout().is_terminal() && io::stderr().is_terminal() && has_colors && !is_refused,
    )
}

/// Where the reports go.
#[derive(Default)]
pub(crate) enum ReportDestination {
    /// Into libtest's section about the calling thread's test.
    #[default]
    Captured,
    /// To standard error. After an interrupt, the signal ends the process before libtest would
    /// print that section.
    Uncaptured,
    /// Into this text, for a runner that prints it.
    Text(String),
}

/// Prints the events of one test. All printing happens on the calling thread.
#[derive(Default)]
pub(crate) struct LibtestReporter {
    under_nextest: bool,
    /// The failure reason to print for nextest, if no panic message already shows it.
    headline: Option<String>,
    pub(crate) destination: ReportDestination,
    campaigns: CampaignReporter,
    #[cfg(feature = "harness")]
    bundles: super::bundle::BundleRecorder,
}

impl LibtestReporter {
    pub(crate) fn new(under_nextest: bool, destination: ReportDestination) -> Self {
        Self {
            under_nextest,
            destination,
            ..Self::default()
        }
    }

    /// Whether output is shown live. This follows libtest, which shows output live with
    /// `--nocapture` or `RUST_TEST_NOCAPTURE`.
    pub(crate) fn is_live(&self) -> bool {
        settings::is_live_output_requested() || has_argument(&["--nocapture", "--no-capture"])
    }

    /// Whether libtest shows the output of tests that pass.
    pub(crate) fn shows_output(&self) -> bool {
        has_argument(&["--show-output"])
    }

    pub(crate) fn handle_event(&mut self, event: RunEvent) {
        match event {
            // While a node is being debugged, write directly to standard error, because libtest may
            // capture `eprintln!`.
            RunEvent::Output { label, line, .. }
                if debugged_node().is_some()
                    || matches!(self.destination, ReportDestination::Text(_)) =>
            {
                stderr::print(&notes::render_live_line(label.as_deref(), &line))
            }
            RunEvent::Output { label, line, .. } => self.print(
                Palette::colored_if(io::stderr().is_terminal()),
                &notes::render_live_line(label.as_deref(), &line),
            ),
            RunEvent::OutputDropped { lines } => {
                stderr::print(&format!("[peer] {}", notes::describe_dropped_lines(lines)))
            }
            RunEvent::Noted { name, note } => uncaptured::print_note(&name, &note),
            RunEvent::UnitWaiting { name, kind, wait } => stderr::print(&format!(
                "[peer] {} {name} {wait}",
                notes::unit_kind_name(kind)
            )),
            RunEvent::Interrupted => {
                self.destination = ReportDestination::Uncaptured;
                self.campaigns
                    .stop()
                    .iter()
                    .for_each(|(name, note)| uncaptured::print_note(name, note));
                self.campaigns
                    .release_findings()
                    .iter()
                    .for_each(|finished| self.print_result(finished));
            }
            #[cfg(feature = "harness")]
            RunEvent::Retried(finished) => self.bundles.record_retried(*finished),
            #[cfg(feature = "harness")]
            RunEvent::FailedWhileShrinking(finished) => uncaptured::print_note(
                &finished.report.name.clone(),
                &super::bundle::write_shrinking_failure(*finished),
            ),
            RunEvent::CampaignUpdated(mut campaign) => {
                self.campaigns
                    .update(&mut campaign)
                    .iter()
                    .for_each(|it| uncaptured::print_note(&campaign.test, it));
                // Libtest shows a captured report only at the end, and an interrupt would lose it.
                if campaign.state != State::Running {
                    self.campaigns
                        .release_findings()
                        .iter()
                        .for_each(|finished| self.print_result(finished));
                }
            }
            RunEvent::UnitFinished { mut finished, .. } => {
                finished.add_rerun_command();
                self.campaigns.add_campaign_page(&mut finished.report);
                #[cfg(feature = "harness")]
                self.bundles.record(&mut finished);
                self.campaigns
                    .hold_if_finding(finished)
                    .iter()
                    .for_each(|finished| self.print_result(finished));
            }
            RunEvent::RunFinished(_) if self.under_nextest => {
                // Print the `Error:` line last, because nextest treats everything after it as part
                // of the failure reason.
                if let Some(headline) = self.headline.take() {
                    self.print(Palette::Plain, &notes::error_line(&headline));
                }
            }
            _ => {}
        }
    }

    fn print_result(&mut self, finished: &FinishedUnit) {
        let report = &finished.report;
        let fails = report.verdict.fails();
        if let Some(last) = report.attempts.last().filter(|_| !fails) {
            last.output
                .iter()
                .filter(|line| !line.is_shown)
                .map(|line| notes::render_live_line(last.labels.of(&line.node), &line.to_string()))
                .for_each(|line| self.print(Palette::Plain, &line));
        }
        let result = verbosity::render_for_terminal(report);
        for (at, earlier) in result.earlier.iter().enumerate() {
            self.print(
                Palette::Plain,
                &format!(
                    "{}\ntried again, attempt {} of {}",
                    earlier.text(),
                    at + 2,
                    result.report.attempt
                ),
            );
        }
        uncaptured::print_if_skipped_or_flaky(&result);
        let problem = report
            .decisive()
            .and_then(|attempt| attempt.problem.as_ref());
        let is_panic = problem.is_some_and(|problem| problem.panic_message().is_some());
        let expects_panic = report
            .test()
            .is_some_and(|test| test.should_panic != ShouldPanic::No);
        if !fails {
            return;
        }
        if let Some(round) = round(report) {
            self.print(Palette::Plain, &round);
        }
        // Libtest itself reports a missing panic, and a panic with an unexpected message.
        if expects_panic && (is_panic || problem.is_none()) {
            let page = result
                .last
                .bundle
                .page
                .iter()
                .map(|page| format!("its bundle: {}", page.display()));
            return page.for_each(|page| self.print(Palette::Plain, &page));
        }
        let palette = if matches!(self.destination, ReportDestination::Captured) {
            palette_of_reports()
        } else {
            Palette::Plain
        };
        let cause = Palette::Plain.sanitize(&result.cause_text()).into_owned();
        let separator = if result.last.output.iter().any(|line| line.is_shown) {
            notes::REPORT_SEPARATOR
        } else {
            ""
        };
        self.print(
            palette,
            &format!("{separator}{cause}{}", result.details.text(palette)),
        );
        self.headline = result.reason_for_nextest().or(self.headline.take());
    }

    #[expect(
        clippy::print_stderr,
        reason = "libtest captures this macro, but not direct writes to standard error"
    )]
    fn print(&mut self, palette: Palette, text: &str) {
        let text = palette.sanitize(text.trim_end());
        match &mut self.destination {
            ReportDestination::Captured => {
                eprintln!("{}", sanitize::escape_workflow_commands(&text))
            }
            ReportDestination::Uncaptured => stderr::print(&text),
            ReportDestination::Text(all) => {
                all.extend([&sanitize::escape_workflow_commands(&text), "\n"])
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_named_never_does_not_turn_colors_off() {
        let refuses =
            |line: &str| refuses_colors(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        assert!(refuses("--color=never") && refuses("raft --color never"));
        assert!(!refuses("never") && !refuses("--color always never"));
    }
}
