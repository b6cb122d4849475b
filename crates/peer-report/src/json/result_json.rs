//! A result in `--format json`. `docs/src/formats.md` documents the fields.

use std::path::Path;

use super::object::JsonObject;
use crate::facts::description::PeerDescription;
use crate::facts::line::Line;
use crate::render::palette::Palette;
use crate::render::result::{EarlierAttempt, RenderedReport, skip_reason};
use crate::verdict::TestVerdict;

/// The JSON object for a result.
pub fn result_json<'a>(result: &'a RenderedReport<'_>) -> JsonObject<'a> {
    let report = result.report;
    let attempt = result.last_attempt;
    let details = &result.details;

    let event_type = match report.declaration() {
        Some(_) => "test",
        None => "hook",
    };
    let reason = match &report.verdict {
        TestVerdict::TimedOut(_) => Some("time limit exceeded".to_owned()),
        verdict => skip_reason(verdict),
    };
    let earlier: Vec<_> = result
        .earlier_attempts
        .iter()
        .map(earlier_attempt_json)
        .collect();
    let nodes = attempt
        .nodes
        .all_with_sharing()
        .map(|(node, is_shared)| node_json(node, is_shared));
    let text_report = report
        .verdict
        .fails()
        .then(|| result.failure_text(Palette::Plain));

    JsonObject::event(event_type, libtest_event_name(&report.verdict))
        .with("name", report.name.as_str())
        .with("exec_time", attempt.took.as_secs_f64())
        .with("verdict", verdict_name(&report.verdict))
        .with("attempt", report.attempt)
        .with("round", report.round)
        .with("rounds", report.rounds)
        .with_some("reason", reason)
        .with_some("cause", result.cause.as_deref())
        .with_nonempty("earlier", earlier)
        .with("comments", &*details.comments)
        .with_nonempty("barriers", &*details.barriers)
        .with_some("directory", attempt.directory.as_deref().map(path_text))
        .with_some("bundle", attempt.bundle.page.as_deref().map(path_text))
        .with_some("rerun", details.rerun_command)
        .with("abandoned", !attempt.blocked_threads.is_empty())
        .with_all("nodes", nodes)
        .with_all("output", details.lines().map(line_json))
        // `stdout` is the field in which libtest puts the text report.
        .with_some("stdout", text_report)
}

fn earlier_attempt_json<'a>(earlier: &'a EarlierAttempt<'_>) -> JsonObject<'a> {
    let attempt = earlier.attempt;
    let unshown_lines = attempt.output.iter().filter(|line| !line.is_shown);
    JsonObject::default()
        .with("verdict", verdict_name(&attempt.verdict()))
        .with("cause", earlier.cause.as_str())
        .with_some("directory", attempt.directory.as_deref().map(path_text))
        .with_some("bundle", attempt.bundle.page.as_deref().map(path_text))
        .with_all("output", unshown_lines.map(line_json))
}

/// The JSON object for a node as it was when its test ended. `is_shared` says whether other tests
/// use the node, too.
pub(crate) fn node_json(node: &PeerDescription, is_shared: bool) -> JsonObject<'_> {
    JsonObject::default()
        .with("name", node.node.as_str())
        .with_some("label", node.id.label.as_deref())
        .with("state", node.state.as_str())
        .with_flag("of_group", is_shared)
        .with_nonempty("barriers", &*node.barriers)
        .with_nonempty("calls", &*node.calls)
        .with("options", node.options.as_str())
}

fn line_json(line: &Line) -> JsonObject<'_> {
    JsonObject::default()
        .with("at", line.at.as_secs_f64())
        .with("node", line.node.as_str())
        .with("text", line.text.as_str())
}

pub(crate) fn path_text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

/// Returns the directory of the bundle with this `page`, relative to another directory of the same
/// run. Such a path stays valid in a CI artifact.
pub(crate) fn relative_bundle_path(page: &Path) -> Option<String> {
    let name = page.parent()?.file_name()?;
    Some(format!("../{}", name.display()))
}

/// The value of libtest's `event` field for a result.
pub fn libtest_event_name(verdict: &TestVerdict) -> &'static str {
    if verdict.is_ok() {
        "ok"
    } else if verdict.is_skip() {
        "ignored"
    } else {
        "failed"
    }
}

/// The value of our own `verdict` field.
pub fn verdict_name(verdict: &TestVerdict) -> &'static str {
    match verdict {
        TestVerdict::Passed => "passed",
        TestVerdict::Flaky { .. } => "flaky",
        TestVerdict::Failed => "failed",
        TestVerdict::TimedOut(_) => "timed_out",
        TestVerdict::Infrastructure => "infrastructure",
        TestVerdict::Leaked => "leaked",
        TestVerdict::Crashed => "crashed",
        TestVerdict::Ignored(_) | TestVerdict::Skipped(_) => "skipped",
        TestVerdict::Interrupted => "interrupted",
    }
}
