//! The thread that owns all reporters of a run. If the reader of standard output is slow, only this
//! thread blocks.

use std::thread::{self, JoinHandle};

use peer_report::campaign::State;
use peer_report::render::result::Rendered;

use super::bundle::{self, Bundles};
use super::campaign::Campaigns;
use super::formats::human::Human;
use super::formats::json;
use super::formats::libtest_json::LibtestJson;
use super::formats::nextest::Nextest;
use super::message::Message;
use super::plain;
use super::progress::Progress;
use super::settings::{Format, ReportSettings};
use super::terminal::{OpenError, Terminal};
use crate::declare::Test;
use crate::event::{Event, Events};
use crate::report::notes::{self, Activity};

#[cfg(feature = "junit")]
use super::formats::junit::JUnit;

/// The reporter thread of a run.
#[derive(Debug)]
pub(crate) struct Reporting {
    thread: JoinHandle<bool>,
}

impl Reporting {
    /// Waits until all events, including `RunFinished`, have been reported. Returns false if a
    /// report could not be written.
    pub(crate) fn finish(self) -> bool {
        self.thread.join().unwrap_or(false)
    }
}

/// Opens the outputs, and starts the thread that reports `events`.
pub(crate) fn start(settings: ReportSettings, events: Events) -> Result<Reporting, OpenError> {
    let mut reporter = Reporter::open(&settings)?;
    let thread = thread::Builder::new()
        .name("report".to_owned())
        .spawn(move || {
            reporter.run(&events);
            !reporter.terminal.has_failed()
        });
    Ok(Reporting {
        thread: thread.map_err(OpenError::Thread)?,
    })
}

/// Prints the list of tests, without starting a run. Returns false if the list cannot be written.
pub(crate) fn list(tests: &[&Test], format: Format) -> bool {
    print(&json::list(tests, format))
}

/// Prints `text` on standard output, without starting a run. Returns false if the text cannot be
/// written.
pub(crate) fn print(text: &str) -> bool {
    match Terminal::open(&ReportSettings::default()) {
        Ok(mut terminal) => {
            terminal.print_raw(text);
            !terminal.has_failed()
        }
        Err(error) => {
            plain::problems(&[error.to_string()]);
            false
        }
    }
}

struct Reporter {
    terminal: Terminal,
    lines: Lines,
    nextest: Option<Nextest>,
    #[cfg(feature = "junit")]
    junit: Option<JUnit>,
    progress: Progress,
    bundles: Bundles,
    campaigns: Campaigns,
}

enum Lines {
    Human(Human),
    Json,
    LibtestJson(LibtestJson),
}

impl Reporter {
    fn open(settings: &ReportSettings) -> Result<Self, OpenError> {
        Ok(Self {
            terminal: Terminal::open(settings)?,
            lines: match settings.format {
                Format::Json => Lines::Json,
                Format::LibtestJson => Lines::LibtestJson(LibtestJson::default()),
                format => Lines::Human(Human::new(format == Format::Terse, settings.report_time)),
            },
            nextest: settings.under_nextest.then(Nextest::default),
            #[cfg(feature = "junit")]
            junit: settings.junit.as_deref().map(JUnit::create).transpose()?,
            progress: Progress::default(),
            bundles: Bundles::default(),
            campaigns: Campaigns::default(),
        })
    }

    /// Reports until the run has finished, or its process exits.
    fn run(&mut self, events: &Events) {
        while let Ok(event) = events.next(self.progress.wait(&self.terminal.bar)) {
            let is_last = matches!(
                event,
                Some(Event::RunFinished(_) | Event::ProcessExits { .. })
            );
            let idle = event.is_none();
            if is_last || matches!(event, Some(Event::Interrupted)) {
                // Hide the progress line, because after an interrupt the shell may take the
                // terminal back at any time.
                self.terminal.hide_bar();
            }
            if let Some(event) = event {
                self.progress.event(&event);
                self.event(event);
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
                let activity = Activity::of(&running);
                self.send(&Message::Running {
                    running: &running,
                    time,
                    activity,
                });
            }
            self.progress.draw(&self.terminal.bar);
        }
    }

    fn event(&mut self, event: Event) {
        match event {
            Event::Output {
                ref label,
                ref line,
                ..
            } => match self.lines {
                Lines::Human(_) | Lines::LibtestJson(_) => self
                    .terminal
                    .print_error(&notes::live(label.as_deref(), line)),
                Lines::Json => self.send(&Message::Event(&event)),
            },
            Event::OutputDropped { lines } => self.terminal.note(&notes::dropped(lines)),
            Event::Noted { name, note } => {
                self.terminal.note(&notes::note(&name, &note));
                super::uncaptured::repeat_caveat(&name, &note);
            }
            Event::Retried(finished) => self.bundles.retried(*finished),
            Event::FailedAside(finished) => self.event(Event::Noted {
                name: finished.report.name.clone(),
                note: bundle::aside(*finished),
            }),
            Event::Campaign(mut campaign) => {
                let has_ended = campaign.state != State::Running;
                for note in self.campaigns.update(&mut campaign) {
                    self.event(Event::Noted {
                        name: campaign.test.clone(),
                        note,
                    });
                }
                self.send_findings();
                if has_ended {
                    self.send(&Message::Event(&Event::Campaign(campaign)));
                }
            }
            Event::Interrupted => {
                self.send(&Message::Event(&event));
                self.stop_campaigns();
            }
            Event::UnitFinished { mut finished, done } => {
                finished.add_rerun();
                self.campaigns.link(&mut finished.report);
                self.bundles.record(&mut finished);
                if let Some(finished) = self.campaigns.hold(finished) {
                    self.send(&Message::Result {
                        result: &Rendered::of(&finished.report),
                        done,
                    });
                }
            }
            Event::ProcessExits { running, printed } => {
                self.stop_campaigns();
                let missing = self.progress.tests.saturating_sub(self.progress.done);
                let of = self.progress.tests;
                self.send(&Message::Exit(&format!(
                    "{} called std::process::exit and ended the run without a result for {missing} \
                     of {of} tests",
                    notes::caller(&running)
                )));
                // Sending fails only if the exiting thread has stopped waiting for the reports.
                let _ = printed.send(());
            }
            event => self.send(&Message::Event(&event)),
        }
    }

    fn stop_campaigns(&mut self) {
        self.campaigns
            .stop()
            .into_iter()
            .for_each(|(name, note)| self.event(Event::Noted { name, note }));
        self.send_findings();
    }

    fn send_findings(&mut self) {
        for finished in self.campaigns.release() {
            self.send(&Message::Result {
                result: &Rendered::of(&finished.report),
                done: self.progress.done,
            });
        }
    }

    fn send(&mut self, message: &Message<'_>) {
        let terminal = &mut self.terminal;
        match &mut self.lines {
            Lines::Human(human) => human.receive(message, terminal),
            Lines::Json => json::print(message, terminal),
            Lines::LibtestJson(json) => json.receive(message, terminal),
        }
        if let Message::Exit(why) = message {
            terminal.note(why);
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
