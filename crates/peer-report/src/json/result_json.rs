//! A result in `--format json`. `docs/src/formats.md` documents the fields.

use std::path::Path;

use super::object::Object;
use crate::facts::description::Description;
use crate::facts::line::Line;
use crate::render::palette::Palette;
use crate::render::result::{Earlier, Rendered, skip_reason};
use crate::verdict::TestVerdict;

/// Returns `None` for an empty list, so that its field is left out.
pub fn some(texts: &[String]) -> Option<&[String]> {
    (!texts.is_empty()).then_some(texts)
}

/// The JSON object for a node as it was when its test ended. `of_group` says whether other tests
/// share the node.
pub(crate) fn node_then((node, of_group): (&Description, bool)) -> Object<'_> {
    Object::default()
        .with("name", node.node.as_str())
        .with_some("label", node.id.label.as_deref())
        .with("state", node.state.as_str())
        .with_some("of_group", of_group.then_some(true))
        .with_some("barriers", some(&node.barriers))
        .with_some("calls", some(&node.calls))
        .with("options", node.options.as_str())
}

fn output_line(line: &Line) -> Object<'_> {
    Object::default()
        .with("at", line.at.as_secs_f64())
        .with("node", line.node.as_str())
        .with("text", line.text.as_str())
}

pub(crate) fn directory(path: Option<&Path>) -> Option<String> {
    path.map(|path| path.to_string_lossy().into_owned())
}

fn attempt<'a>(earlier: &'a Earlier<'_>) -> Object<'a> {
    Object::default()
        .with("verdict", words(&earlier.attempt.verdict()).1)
        .with("cause", earlier.cause.as_str())
        .with_some("directory", directory(earlier.attempt.directory.as_deref()))
        .with_some("bundle", directory(earlier.attempt.bundle.page.as_deref()))
        .with(
            "output",
            earlier
                .attempt
                .output
                .iter()
                .filter(|line| !line.is_shown)
                .map(output_line)
                .collect::<Vec<_>>(),
        )
}

/// The JSON object for a result.
pub fn result<'a>(result: &'a Rendered<'_>) -> Object<'a> {
    let Rendered {
        report,
        last,
        details,
        ..
    } = result;
    let (event, verdict) = words(&report.verdict);
    let time_limit = matches!(report.verdict, TestVerdict::TimedOut(_))
        .then(|| "time limit exceeded".to_owned());
    let earlier: Vec<_> = result.earlier.iter().map(attempt).collect();
    Object::event(
        if report.test().is_some() {
            "test"
        } else {
            "hook"
        },
        event,
    )
    .with("name", report.name.as_str())
    .with("exec_time", last.took.as_secs_f64())
    .with("verdict", verdict)
    .with("attempt", report.attempt)
    .with("round", report.round)
    .with("rounds", report.rounds)
    .with_some(
        "reason",
        time_limit.or_else(|| skip_reason(&report.verdict)),
    )
    .with_some("cause", result.cause.as_deref())
    .with_some("earlier", (!earlier.is_empty()).then_some(earlier))
    .with("comments", &*details.comments)
    .with_some("barriers", some(&details.barriers))
    .with_some("directory", directory(last.directory.as_deref()))
    .with_some("bundle", directory(last.bundle.page.as_deref()))
    .with_some("rerun", details.rerun)
    .with("abandoned", !last.blocked.is_empty())
    .with("nodes", last.nodes.all().map(node_then).collect::<Vec<_>>())
    .with(
        "output",
        details.lines().map(output_line).collect::<Vec<_>>(),
    )
    // `stdout` is the field in which libtest puts the text report.
    .with_some(
        "stdout",
        report
            .verdict
            .fails()
            .then(|| result.failure(Palette::Plain)),
    )
}

/// Returns two names for a verdict: libtest's event name, and the value of our `verdict` field.
pub fn words(verdict: &TestVerdict) -> (&'static str, &'static str) {
    match verdict {
        TestVerdict::Passed => ("ok", "passed"),
        TestVerdict::Flaky { .. } => ("ok", "flaky"),
        TestVerdict::Failed => ("failed", "failed"),
        TestVerdict::TimedOut(_) => ("failed", "timed_out"),
        TestVerdict::Infrastructure => ("failed", "infrastructure"),
        TestVerdict::Leaked => ("failed", "leaked"),
        TestVerdict::Crashed => ("failed", "crashed"),
        TestVerdict::Ignored(_) | TestVerdict::Skipped(_) => ("ignored", "skipped"),
        TestVerdict::Interrupted => ("failed", "interrupted"),
    }
}
