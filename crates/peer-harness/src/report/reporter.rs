//! The thread that owns all reporters of a run. If the reader of standard output is slow, only this
//! thread blocks.

use std::thread::{self, JoinHandle};

use peer_report::campaign::State;
use peer_report::render::result::Rendered;

use super::bundle::{self, BundleRecorder};
use super::campaign::CampaignReporter;
use super::formats::human::HumanReporter;
use super::formats::json;
use super::formats::libtest_json::LibtestJsonReporter;
use super::formats::nextest::NextestReporter;
use super::message::ReporterMessage;
use super::progress::RunProgress;
use super::settings::{ReportFormat, ReportSettings};
use super::stderr;
use super::terminal::{ReporterStartError, Terminal};
use crate::declare::Test;
use crate::event::{RunEvent, RunEventReceiver};
use crate::report::notes::{self, AttemptActivity};

#[cfg(feature = "junit")]
use super::formats::junit::JUnitReporter;

/// The reporter thread of a run.
#[derive(Debug)]
pub(crate) struct ReporterThread {
    thread: JoinHandle<bool>,
}

impl ReporterThread {
    /// Waits until all events, including `RunFinished`, have been reported. Returns false if a
    /// report could not be written.
    pub(crate) fn finish(self) -> bool {
        self.thread.join().unwrap_or(false)
    }
}

/// Opens the outputs, and starts the thread that reports `events`.
pub(crate) fn start_reporter(
    settings: ReportSettings,
    events: RunEventReceiver,
) -> Result<ReporterThread, ReporterStartError> {
    let mut reporter = RunReporter::open(&settings)?;
    let thread = thread::Builder::new()
        .name("report".to_owned())
        .spawn(move || {
            reporter.run(&events);
            !reporter.terminal.has_failed()
        });
    Ok(ReporterThread {
        thread: thread.map_err(ReporterStartError::Thread)?,
    })
}

/// Prints the list of tests, without starting a run. Returns false if the list cannot be written.
pub(crate) fn print_test_list(tests: &[&Test], format: ReportFormat) -> bool {
    print_to_stdout(&json::render_test_list(tests, format))
}

/// Prints `text` on standard output, without starting a run. Returns false if the text cannot be
/// written.
pub(crate) fn print_to_stdout(text: &str) -> bool {
    match Terminal::open(&ReportSettings::default()) {
        Ok(mut terminal) => {
            terminal.print_raw(text);
            !terminal.has_failed()
        }
        Err(error) => {
            stderr::print_problems(&[error.to_string()]);
            false
        }
    }
}

struct RunReporter {
    terminal: Terminal,
    format_reporter: FormatReporter,
    nextest: Option<NextestReporter>,
    #[cfg(feature = "junit")]
    junit: Option<JUnitReporter>,
    progress: RunProgress,
    bundles: BundleRecorder,
    campaigns: CampaignReporter,
}

enum FormatReporter {
    Human(HumanReporter),
    Json,
    LibtestJson(LibtestJsonReporter),
}

impl RunReporter {
    fn open(settings: &ReportSettings) -> Result<Self, ReporterStartError> {
        Ok(Self {
            terminal: Terminal::open(settings)?,
            format_reporter: match settings.format {
                ReportFormat::Json => FormatReporter::Json,
                ReportFormat::LibtestJson => {
                    FormatReporter::LibtestJson(LibtestJsonReporter::default())
                }
                format => FormatReporter::Human(HumanReporter::new(
                    format == ReportFormat::Terse,
                    settings.report_time,
                )),
            },
            nextest: settings.under_nextest.then(NextestReporter::default),
            #[cfg(feature = "junit")]
            junit: settings
                .junit
                .as_deref()
                .map(JUnitReporter::create)
                .transpose()?,
            progress: RunProgress::default(),
            bundles: BundleRecorder::default(),
            campaigns: CampaignReporter::default(),
        })
    }

    /// Reports until the run has finished, or its process exits.
    fn run(&mut self, events: &RunEventReceiver) {
        while let Ok(event) =
            events.recv_timeout(self.progress.time_until_update(&self.terminal.bar))
        {
            let is_last = matches!(
                event,
                Some(RunEvent::RunFinished(_) | RunEvent::ProcessExits { .. })
            );
            let idle = event.is_none();
            if is_last || matches!(event, Some(RunEvent::Interrupted)) {
                // Hide the progress line, because after an interrupt the shell may take the
                // terminal back at any time.
                self.terminal.hide_bar();
            }
            if let Some(event) = event {
                self.progress.handle_event(&event);
                self.handle_event(event);
            }
            if is_last {
                return;
            }
            // Report long-running tests only when the queue is empty, because a queued event may
            // say that the test has already ended.
            let due = if idle {
                self.progress.take_due()
            } else {
                Vec::new()
            };
            for (running, time) in due {
                let activity = AttemptActivity::capture(&running);
                self.dispatch(&ReporterMessage::StillRunning {
                    running: &running,
                    time,
                    activity,
                });
            }
            self.progress.draw(&self.terminal.bar);
        }
    }

    fn handle_event(&mut self, event: RunEvent) {
        match event {
            RunEvent::Output {
                ref label,
                ref line,
                ..
            } => match self.format_reporter {
                FormatReporter::Human(_) | FormatReporter::LibtestJson(_) => self
                    .terminal
                    .print_error(&notes::render_live_line(label.as_deref(), line)),
                FormatReporter::Json => self.dispatch(&ReporterMessage::Event(&event)),
            },
            RunEvent::OutputDropped { lines } => self
                .terminal
                .print_note(&notes::describe_dropped_lines(lines)),
            RunEvent::Noted { name, note } => {
                self.terminal.print_note(&notes::render_note(&name, &note));
                super::uncaptured::repeat_note_in_nextest(&name, &note);
            }
            RunEvent::Retried(finished) => self.bundles.record_retried(*finished),
            RunEvent::FailedWhileShrinking(finished) => self.handle_event(RunEvent::Noted {
                name: finished.report.name.clone(),
                note: bundle::write_shrinking_failure(*finished),
            }),
            RunEvent::CampaignUpdated(mut campaign) => {
                let has_ended = campaign.state != State::Running;
                for note in self.campaigns.update(&mut campaign) {
                    self.handle_event(RunEvent::Noted {
                        name: campaign.test.clone(),
                        note,
                    });
                }
                self.send_findings();
                if has_ended {
                    self.dispatch(&ReporterMessage::Event(&RunEvent::CampaignUpdated(
                        campaign,
                    )));
                }
            }
            RunEvent::Interrupted => {
                self.dispatch(&ReporterMessage::Event(&event));
                self.stop_campaigns();
            }
            RunEvent::UnitFinished { mut finished, done } => {
                finished.add_rerun_command();
                self.campaigns.add_campaign_page(&mut finished.report);
                self.bundles.record(&mut finished);
                if let Some(finished) = self.campaigns.hold_if_finding(finished) {
                    self.dispatch(&ReporterMessage::Result {
                        result: &Rendered::of(&finished.report),
                        done,
                    });
                }
            }
            RunEvent::ProcessExits { running, printed } => {
                self.stop_campaigns();
                let missing = self.progress.tests.saturating_sub(self.progress.done);
                let of = self.progress.tests;
                self.dispatch(&ReporterMessage::Exit(&format!(
                    "{} called std::process::exit and ended the run without a result for {missing} \
                     of {of} tests",
                    notes::describe_exit_caller(&running)
                )));
                // Sending fails only if the exiting thread has stopped waiting for the reports.
                let _ = printed.send(());
            }
            event => self.dispatch(&ReporterMessage::Event(&event)),
        }
    }

    fn stop_campaigns(&mut self) {
        self.campaigns
            .stop()
            .into_iter()
            .for_each(|(name, note)| self.handle_event(RunEvent::Noted { name, note }));
        self.send_findings();
    }

    fn send_findings(&mut self) {
        for finished in self.campaigns.release_findings() {
            self.dispatch(&ReporterMessage::Result {
                result: &Rendered::of(&finished.report),
                done: self.progress.done,
            });
        }
    }

    fn dispatch(&mut self, message: &ReporterMessage<'_>) {
        let terminal = &mut self.terminal;
        match &mut self.format_reporter {
            FormatReporter::Human(human) => human.receive(message, terminal),
            FormatReporter::Json => json::print(message, terminal),
            FormatReporter::LibtestJson(json) => json.receive(message, terminal),
        }
        if let ReporterMessage::Exit(why) = message {
            terminal.print_note(why);
        }
        #[cfg(feature = "junit")]
        if let Some(junit) = &mut self.junit {
            junit.receive(message, terminal);
        }
        // Run the nextest reporter last, because nextest treats everything after the first `Error:`
        // line as the failure reason.
        if let Some(nextest) = &mut self.nextest {
            nextest.receive(message, terminal);
        }
    }
}
