//! `--format json`: one line for each event. `docs/src/formats.md` documents the fields.

use peer_report::json::object::Object;
use peer_report::json::result_json::{self, some};

use crate::declare::Test;
use crate::event::{Event, Summary};
use crate::report::message::Message;
use crate::report::notes::{NodeActivity, kind};
use crate::report::settings::Format;
use crate::report::terminal::Terminal;

/// Prints `message` as one line of JSON. Prints nothing if the JSON format has no event for this
/// kind of message.
pub(crate) fn print(message: &Message<'_>, terminal: &mut Terminal) {
    let object = match message {
        Message::Event(Event::RunStarted { tests, seed, slots }) => {
            Object::event("suite", "started")
                .with("test_count", *tests)
                .with_some("shuffle_seed", *seed)
                .with("slots", *slots)
        }
        Message::Event(Event::UnitStarted { running, attempt }) => {
            Object::event(kind(running.kind), "started")
                .with("name", &*running.name)
                .with("attempt", *attempt)
        }
        Message::Event(Event::UnitWaiting {
            name,
            kind: of,
            wait,
        }) => Object::event(kind(*of), "waiting")
            .with("name", name.as_str())
            .with("wait_time", wait.time.as_secs_f64())
            .with("slots", wait.slots)
            .with("of_slots", wait.of),
        Message::Event(Event::Interrupted) => Object::event("suite", "interrupted"),
        Message::Event(Event::Output { name, label, line }) => Object::event("output", "line")
            .with("name", &**name)
            .with("text", line.as_str())
            .with_some("label", label.as_deref()),
        Message::Event(Event::Campaign(campaign)) => campaign.json(),
        Message::Event(Event::RunFinished(summary)) => run_finished(summary),
        Message::Event(_) | Message::Exit(_) => return,
        Message::Running {
            running,
            time,
            activity,
        } => Object::event(kind(running.kind), "running")
            .with("name", running.name.as_str())
            .with("exec_time", time.as_secs_f64())
            .with(
                "nodes",
                activity.nodes.iter().map(node_now).collect::<Vec<_>>(),
            )
            .with_some("barriers", some(&activity.barriers)),
        Message::Result { result, .. } => result_json::result(result),
    };
    terminal.print_raw(&object.line());
}

/// The JSON object for a node of a running test.
fn node_now(
    NodeActivity {
        name,
        label,
        state,
        doing,
    }: &NodeActivity,
) -> Object<'_> {
    Object::default()
        .with("name", name.as_str())
        .with_some("label", label.as_deref())
        .with("state", state.as_str())
        .with("doing", doing.as_str())
}

pub(super) fn run_finished(summary: &Summary) -> Object<'static> {
    let is_ok = summary.failed == 0 && !summary.interrupted;
    Object::event("suite", if is_ok { "ok" } else { "failed" })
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
pub(crate) fn list(tests: &[&Test], format: Format) -> String {
    if !matches!(format, Format::Json | Format::LibtestJson) {
        return tests
            .iter()
            .map(|test| format!("{}: test\n", test.path()))
            .collect();
    }
    let ignored = tests.iter().filter(|test| test.ignore.is_some()).count();
    let discovered = tests.iter().map(|test| {
        Object::event("test", "discovered")
            .with("name", test.path())
            .with("ignore", test.ignore.is_some())
            .with("ignore_message", test.ignore.unwrap_or_default())
            .with("source_path", test.place.file)
            .with("start_line", test.place.line)
            .with("start_col", test.place.column)
    });
    let completed = Object::event("suite", "completed")
        .with("tests", tests.len())
        .with("benchmarks", 0_u32)
        .with("total", tests.len())
        .with("ignored", ignored);
    let all = std::iter::once(Object::event("suite", "discovery"))
        .chain(discovered)
        .chain([completed]);
    all.map(|object| object.line()).collect()
}
