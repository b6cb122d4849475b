//! `--format libtest-json`: only the events of stock libtest, with exactly one `started` before
//! each result.

use std::collections::BTreeSet;

use peer_report::json::object::JsonObject;
use peer_report::json::result_json;
use peer_report::render::palette::Palette;
use peer_report::render::result::{RenderedReport, skip_reason};

use super::json;
use crate::event::{RunEvent, RunSummary, UnitKind};
use crate::report::message::ReporterMessage;
use crate::report::terminal::Terminal;

#[derive(Default)]
pub(crate) struct LibtestJsonReporter {
    /// The tests that have a `started` event and no result yet.
    started: BTreeSet<String>,
    /// The results so far. They are needed for the final event if a test calls `exit`.
    summary: RunSummary,
}

impl LibtestJsonReporter {
    pub(crate) fn receive(&mut self, message: &ReporterMessage<'_>, terminal: &mut Terminal) {
        match message {
            ReporterMessage::Event(RunEvent::RunStarted { tests, seed, .. }) => {
                let event = JsonObject::event("suite", "started")
                    .with("test_count", *tests)
                    .with_some("shuffle_seed", *seed);
                terminal.print_raw(&event.to_line());
            }
            ReporterMessage::Event(RunEvent::UnitStarted {
                running,
                attempt: 1,
            }) if running.kind == UnitKind::Test => {
                self.started.insert(running.name.clone());
                terminal.print_raw(&test_event("started", &running.name).to_line());
            }
            ReporterMessage::Result { result, .. } => self.print_result(result, terminal),
            ReporterMessage::Event(RunEvent::RunFinished(summary)) => {
                terminal.print_raw(&json::run_finished(summary).to_line());
            }
            ReporterMessage::Exit(reason) => self.print_early_exit(reason, terminal),
            _ => {}
        }
    }

    fn print_result(&mut self, result: &RenderedReport<'_>, terminal: &mut Terminal) {
        let name = &result.report.name;
        let verdict = &result.report.verdict;
        // A failed hook counts as a test. Any other hook is left out.
        let is_hook = result.report.declaration().is_none();
        if is_hook && !verdict.fails() {
            return;
        }
        self.summary.count(UnitKind::Test, verdict);

        // A hook has no `started` event yet, nor has a test that never ran.
        let has_started_event = self.started.remove(name);
        if !has_started_event {
            terminal.print_raw(&test_event("started", name).to_line());
        }

        let failure_text = verdict.fails().then(|| {
            let text = result.failure_text(Palette::Plain);
            Palette::Plain.sanitize(&text).into_owned()
        });
        let event_name = result_json::libtest_event_name(verdict);
        let event = test_event(event_name, name)
            .with("exec_time", result.last_attempt.took.as_secs_f64())
            .with_some("stdout", failure_text)
            .with_some("message", skip_reason(verdict));
        terminal.print_raw(&event.to_line());
    }

    /// Fails the running tests and ends the suite, because the process is exiting.
    fn print_early_exit(&mut self, reason: &str, terminal: &mut Terminal) {
        for name in &self.started {
            terminal.print_raw(&test_event("failed", name).with("stdout", reason).to_line());
        }

        // The suite fails even if no test was running.
        self.summary.failed += self.started.len().max(1);
        terminal.print_raw(&json::run_finished(&self.summary).to_line());
    }
}

fn test_event<'a>(event: &'a str, name: &'a str) -> JsonObject<'a> {
    JsonObject::event("test", event).with("name", name)
}
