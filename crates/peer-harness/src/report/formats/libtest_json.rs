//! `--format libtest-json`: only the events of stock libtest, with exactly one `started` before
//! each result.

use std::collections::BTreeSet;

use peer_report::json::object::Object;
use peer_report::json::result_json;
use peer_report::render::palette::Palette;
use peer_report::render::result::skip_reason;

use super::json;
use crate::event::{RunEvent, RunSummary, UnitKind};
use crate::report::message::ReporterMessage;
use crate::report::terminal::Terminal;

#[derive(Default)]
pub(crate) struct LibtestJsonReporter {
    started: BTreeSet<String>,
    /// The results so far. They are needed for the final event if a test calls `exit`.
    summary: RunSummary,
}

impl LibtestJsonReporter {
    pub(crate) fn receive(&mut self, message: &ReporterMessage<'_>, terminal: &mut Terminal) {
        let mut print = |object: Object<'_>| terminal.print_raw(&object.line());
        match message {
            ReporterMessage::Event(RunEvent::RunStarted { tests, seed, .. }) => {
                print(
                    Object::event("suite", "started")
                        .with("test_count", *tests)
                        .with_some("shuffle_seed", *seed),
                );
            }
            ReporterMessage::Event(RunEvent::UnitStarted {
                running,
                attempt: 1,
            }) if running.kind == UnitKind::Test => {
                self.started.insert(running.name.clone());
                print(test_event("started", &running.name));
            }
            // A failed hook counts as a test.
            ReporterMessage::Result { result, .. }
                if result.report.test().is_some() || result.report.verdict.fails() =>
            {
                let (name, verdict) = (&result.report.name, &result.report.verdict);
                self.summary.count(UnitKind::Test, verdict);
                if !self.started.remove(name) {
                    print(test_event("started", name));
                }
                let report = verdict.fails().then(|| {
                    Palette::Plain
                        .sanitize(&result.failure(Palette::Plain))
                        .into_owned()
                });
                let event = test_event(result_json::words(verdict).0, name)
                    .with("exec_time", result.last.took.as_secs_f64());
                print(
                    event
                        .with_some("stdout", report)
                        .with_some("message", skip_reason(verdict)),
                );
            }
            ReporterMessage::Event(RunEvent::RunFinished(summary)) => {
                print(json::run_finished(summary))
            }
            ReporterMessage::Exit(why) => {
                self.started
                    .iter()
                    .for_each(|name| print(test_event("failed", name).with("stdout", *why)));
                self.summary.failed += self.started.len().max(1);
                print(json::run_finished(&self.summary));
            }
            _ => {}
        }
    }
}

fn test_event<'a>(event: &'a str, name: &'a str) -> Object<'a> {
    Object::event("test", event).with("name", name)
}
