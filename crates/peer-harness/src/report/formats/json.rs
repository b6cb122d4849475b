//! `--format json`: one line for each event. `docs/src/formats.md` documents the fields.

use peer_report::json::object::JsonObject;
use peer_report::json::result_json;

use crate::declare::Test;
use crate::event::{RunEvent, RunSummary, UnitOutput};
use crate::report::message::ReporterMessage;
use crate::report::notes::{NodeActivity, unit_kind_name};
use crate::report::settings::ReportFormat;
use crate::report::terminal::Terminal;

/// Prints `message` as one line of JSON. Prints nothing if the JSON format has no event for this
/// kind of message.
pub(crate) fn print(message: &ReporterMessage<'_>, terminal: &mut Terminal) {
    let object = match message {
        ReporterMessage::Event(RunEvent::RunStarted { tests, seed, slots }) => {
            JsonObject::event("suite", "started")
                .with("test_count", *tests)
                .with_some("shuffle_seed", *seed)
                .with("slots", *slots)
        }
        ReporterMessage::Event(RunEvent::UnitStarted { running, attempt }) => {
            JsonObject::event(unit_kind_name(running.kind), "started")
                .with("name", &*running.name)
                .with("attempt", *attempt)
        }
        ReporterMessage::Event(RunEvent::UnitWaiting { name, kind, wait }) => {
            JsonObject::event(unit_kind_name(*kind), "waiting")
                .with("name", name.as_str())
                .with("wait_time", wait.waited.as_secs_f64())
                .with("slots", wait.wanted)
                .with("of_slots", wait.total)
        }
        ReporterMessage::Event(RunEvent::Interrupted) => JsonObject::event("suite", "interrupted"),
        ReporterMessage::Event(RunEvent::Output(UnitOutput { name, line, .. })) => {
            JsonObject::event("output", "line")
                .with("name", &**name)
                .with("text", format!("{} | {}", line.node, line.text))
                .with_some("label", line.label.as_deref())
        }
        ReporterMessage::Event(RunEvent::CampaignUpdated(campaign)) => campaign.to_json(),
        ReporterMessage::Event(RunEvent::RunFinished(summary)) => run_finished(summary),
        ReporterMessage::Event(_) | ReporterMessage::Exit(_) => return,
        ReporterMessage::StillRunning {
            running,
            time,
            activity,
        } => {
            let nodes: Vec<_> = activity.nodes.iter().map(node_activity_json).collect();
            JsonObject::event(unit_kind_name(running.kind), "running")
                .with("name", running.name.as_str())
                .with("exec_time", time.as_secs_f64())
                .with("nodes", nodes)
                .with_nonempty("barriers", &*activity.barriers)
        }
        ReporterMessage::Result { result, .. } => result_json::result_json(result),
    };
    terminal.print_raw(&object.to_line());
}

/// The JSON object for a node of a running test.
fn node_activity_json(node: &NodeActivity) -> JsonObject<'_> {
    JsonObject::default()
        .with("name", node.name.as_str())
        .with_some("label", node.label.as_deref())
        .with("state", node.state.as_str())
        .with("doing", node.doing.as_str())
}

/// The last event of a run. `measured` is libtest's count of benchmarks, of which there are none.
pub(super) fn run_finished(summary: &RunSummary) -> JsonObject<'static> {
    let is_ok = summary.failed == 0 && !summary.interrupted;
    JsonObject::event("suite", if is_ok { "ok" } else { "failed" })
        .with("passed", summary.passed)
        .with("failed", summary.failed)
        .with("ignored", summary.ignored)
        .with("measured", 0_u32)
        .with("filtered_out", summary.filtered)
        .with("exec_time", summary.took.as_secs_f64())
        .with("flaky", summary.flaky)
        .with("interrupted", summary.interrupted)
        .with("not_begun", summary.not_started)
}

/// Lists the tests as libtest does for `--list`: one line for each test, or libtest's discovery
/// events in the JSON formats.
pub(crate) fn render_test_list(tests: &[&Test], format: ReportFormat) -> String {
    match format {
        ReportFormat::Json | ReportFormat::LibtestJson => render_discovery_events(tests),
        ReportFormat::Pretty | ReportFormat::Terse => tests
            .iter()
            .map(|test| format!("{}: test\n", test.path()))
            .collect(),
    }
}

fn render_discovery_events(tests: &[&Test]) -> String {
    let mut text = JsonObject::event("suite", "discovery").to_line();

    for test in tests {
        let discovered = JsonObject::event("test", "discovered")
            .with("name", test.path())
            .with("ignore", test.ignore.is_some())
            .with("ignore_message", test.ignore.unwrap_or_default())
            .with("source_path", test.place.file)
            .with("start_line", test.place.line)
            .with("start_col", test.place.column);
        text.push_str(&discovered.to_line());
    }

    let ignored = tests.iter().filter(|test| test.ignore.is_some()).count();
    let completed = JsonObject::event("suite", "completed")
        .with("tests", tests.len())
        .with("benchmarks", 0_u32)
        .with("total", tests.len())
        .with("ignored", ignored);
    text + &completed.to_line()
}
