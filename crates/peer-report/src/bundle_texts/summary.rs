//! `summary.json`: a failed attempt, without its timeline. `docs/src/formats.md` documents the
//! fields.

use std::time::SystemTime;

use peer_base::diag::history_evidence::{OperationSpan, TransactionDependency, WorkloadPeriod};
use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::StackFrame;
use peer_base::diag::stacks::{NodeStacks, StackGroup};
use peer_base::text::sanitize;

use super::node_facts;
use super::timeline::FORMAT_VERSION;
use crate::cause::first_cause::{CauseClass, Finding};
use crate::cause::node_facts::LogMessage;
use crate::cause::ranking::Diagnosis;
use crate::facts::crash::Core;
use crate::facts::files::{FileEntry, SourceExcerpt};
use crate::facts::run::RunFacts;
use crate::foreign::log_groups::LineClass;
use crate::json::object::JsonObject;
use crate::json::result_json::{self, path_text};
use crate::problem::Problem;
use crate::render::cause::render_context;
use crate::render::crashes::{self, ListedCrash};
use crate::render::findings;
use crate::render::result::{EarlierAttempt, RenderedReport};
use crate::render::short_names::without_host;
use crate::report::Attempt;

/// Renders the file. `line_classes` has an entry for each line of the attempt's output.
/// `text_files` names the bundle's `.txt` files.
pub(super) fn render_summary(
    result: &RenderedReport<'_>,
    line_classes: &[LineClass],
    run: &RunFacts,
    text_files: Vec<String>,
) -> String {
    let report = result.report;
    let attempt = result.last_attempt;
    let details = &result.details;
    let facts = &attempt.bundle;
    let revision = run.revision.as_ref();

    let started = facts.started.unwrap_or(SystemTime::UNIX_EPOCH);
    let started = humantime::format_rfc3339_millis(started).to_string();
    let location = attempt.problem.as_ref().and_then(Problem::location);
    let comments: Vec<String> = details
        .comments
        .iter()
        .map(|comment| sanitized(comment))
        .collect();

    let crashes = crashes::list(&facts.crashes);
    let violation = &facts.violation;
    let cycle: Vec<_> = violation.cycle.iter().map(dependency_json).collect();
    let workloads: Vec<_> = facts
        .workloads
        .iter()
        .filter(|(_, periods)| !periods.is_empty())
        .map(|(history, periods)| workload_json(history, periods))
        .collect();

    JsonObject::default()
        .with("version", FORMAT_VERSION)
        .with("name", report.name.as_str())
        .with("executable", run.executable.as_str())
        .with_some("commit", revision.map(|revision| revision.commit.as_str()))
        .with_some(
            "uncommitted_changes",
            revision.and_then(|revision| revision.has_changes),
        )
        .with_some("toolchain", run.toolchain)
        .with("verdict", result_json::verdict_name(&report.verdict))
        .with("started", started)
        .with("exec_time", attempt.took.as_secs_f64())
        .with("failed_at", facts.snapshot_at.as_secs_f64())
        .with("attempt", report.attempt)
        .with("retried", run.is_retried)
        .with_some("nextest_attempt", run.nextest_attempt)
        .with("round", report.round)
        .with("rounds", report.rounds)
        .with("headline", sanitized(&result.headline))
        .with("cause", sanitized(result.cause_text().trim_end()))
        .with_some("first_cause", first_cause_json(&result.diagnosis, attempt))
        .with_some("location", location.map(Location::to_string))
        .with_some("rerun", details.rerun_command)
        .with_some("rerun_note", facts.rerun_note.as_deref())
        .with("comments", comments)
        .with("barriers", &*details.barriers)
        .with_all(
            "earlier",
            result.earlier_attempts.iter().map(earlier_attempt_json),
        )
        .with_all("counterexample", violation.rows.iter().map(operation_json))
        .with_nonempty("violation", sanitized(&violation.headline))
        .with_nonempty("cycle", cycle)
        .with_nonempty("workloads", workloads)
        .with("nodes", nodes_json(result, line_classes))
        .with_all("sources", facts.sources.iter().map(excerpt_json))
        .with("reports", text_files)
        .with("attachments", &*facts.attachments)
        .with_some("directory", attempt.directory.as_deref().map(path_text))
        .with_all("files", facts.files.iter().map(file_json))
        .with_all("crashes", crashes.iter().map(crash_json))
        .with_all("cores", crashes.iter().filter_map(core_json))
        .to_line()
}

fn nodes_json<'a>(result: &RenderedReport<'a>, line_classes: &[LineClass]) -> Vec<JsonObject<'a>> {
    let attempt = result.last_attempt;
    let short_names = result.details.short_names();

    let mut objects = Vec::new();
    for (node, is_shared) in attempt.nodes.all_with_sharing() {
        let mut object = result_json::node_json(node, is_shared)
            .with("short_name", short_names.get(&node.id.name).to_owned())
            .with("command_line", node.command_line.as_str())
            .with_some("crash", node.crash.as_deref().map(sanitized))
            .with_nonempty("crash_details", sanitized(&node.crash_details));
        object = add_stacks(object, attempt.stacks_of(node));

        let messages = LogMessage::find_all(&attempt.output, line_classes, |line| {
            line.node == without_host(&node.node) && line.at <= attempt.bundle.snapshot_at
        });
        object = node_facts::add_errors(object, &messages);
        if let Some(limits) = &node.limits {
            object = node_facts::add_limits(object, limits);
        }
        objects.push(object);
    }
    objects
}

/// Adds a node's stacks and the notes about them to its JSON object. Both lists are always written.
fn add_stacks<'a>(node: JsonObject<'a>, stacks: Option<&'a NodeStacks>) -> JsonObject<'a> {
    let groups = stacks.iter().flat_map(|stacks| &stacks.stacks);
    let notes = stacks.map(NodeStacks::all_notes).unwrap_or_default();
    node.with_flag("not_rust", stacks.is_some_and(|stacks| !stacks.is_rust))
        .with_all("stacks", groups.map(stack_json))
        .with("notes", notes)
}

/// Describes the findings, or else the facts about the nodes.
fn first_cause_json<'a>(diagnosis: &'a Diagnosis, attempt: &Attempt) -> Option<JsonObject<'a>> {
    let Some(cause) = &diagnosis.cause else {
        return unknown_cause_json(diagnosis, attempt);
    };

    let class = match cause.class() {
        CauseClass::Proof => "proof",
        CauseClass::Path => "path",
        CauseClass::Unknown => "unknown",
    };
    let summary = findings::render_in_one_line(cause)
        .map(|line| sanitized(&attempt.labels.replace_names(&line)));
    let time = cause
        .time_before_failure()
        .map(|before| attempt.bundle.snapshot_at.saturating_sub(before));

    let sites = cause.main_finding().map(Finding::sites).unwrap_or_default();
    let first_location = sites.first().map(|(_, location)| location.to_string());
    let site_objects = sites.iter().map(|&(node, location)| {
        JsonObject::default()
            .with("node", &*node.name)
            .with("location", location.to_string())
    });

    let object = JsonObject::default()
        .with("text", first_cause_text(diagnosis, attempt))
        .with("class", class)
        .with_some("summary", summary)
        .with_some("node", cause.node().map(|node| &*node.name))
        .with_some("location", first_location)
        .with_all("sites", site_objects)
        .with_some("at", time.map(|time| time.as_secs_f64()));
    Some(object)
}

/// Describes the facts about the nodes in place of a cause. Returns `None` if the failure states
/// its own cause or needs none, or if the facts show no trouble.
fn unknown_cause_json<'a>(diagnosis: &Diagnosis, attempt: &Attempt) -> Option<JsonObject<'a>> {
    let states_own_cause = attempt.evidence.as_ref()?.symptom.states_own_cause;
    let needs_no_cause = attempt
        .problem
        .as_ref()
        .is_some_and(|problem| !problem.may_have_cause());
    let has_trouble = diagnosis.missing_actors.is_some() || diagnosis.facts.has_trouble();
    if states_own_cause || needs_no_cause || !has_trouble {
        return None;
    }

    let object = JsonObject::default()
        .with("text", first_cause_text(diagnosis, attempt))
        .with("class", "unknown")
        .with_all("sites", std::iter::empty());
    Some(object)
}

/// Renders the proofs, or else all that follows the failure.
fn first_cause_text(diagnosis: &Diagnosis, attempt: &Attempt) -> String {
    let text = match diagnosis.proven_cause() {
        Some(cause) => findings::render_first_cause(cause),
        None => render_context(diagnosis).join("\n"),
    };
    sanitized(&attempt.labels.replace_names(&text))
}

fn earlier_attempt_json<'a>(earlier: &EarlierAttempt<'_>) -> JsonObject<'a> {
    let page = earlier.attempt.bundle.page.as_deref();
    JsonObject::default()
        .with("headline", sanitized(&earlier.headline))
        .with_some("bundle", page.and_then(result_json::relative_bundle_path))
}

fn operation_json(operation: &OperationSpan) -> JsonObject<'_> {
    JsonObject::default()
        .with("kind", operation.kind.name())
        .with("at", operation.begin.as_secs_f64())
        .with("took", (operation.end - operation.begin).as_secs_f64())
        .with("client", operation.client)
        .with("text", sanitized(&operation.text))
        .with("note", sanitized(&operation.note))
        .with_some("label", operation.label.as_deref())
}

fn dependency_json(dependency: &TransactionDependency) -> JsonObject<'_> {
    JsonObject::default()
        .with("from", dependency.from.as_str())
        .with("to", dependency.to.as_str())
        .with("kind", dependency.kind)
        .with("text", sanitized(&dependency.text))
}

fn workload_json<'a>(history: &'a str, periods: &[WorkloadPeriod]) -> JsonObject<'a> {
    JsonObject::default()
        .with("history", history)
        .with_all("periods", periods.iter().map(period_json))
}

fn period_json<'a>(period: &WorkloadPeriod) -> JsonObject<'a> {
    JsonObject::default()
        .with("at", period.at.as_secs_f64())
        .with("took", period.took.as_secs_f64())
        .with("ok", period.ok)
        .with("fail", period.fail)
        .with("unknown", period.unknown)
        .with_some("median", period.median.map(|time| time.as_secs_f64()))
        .with_some("slowest", period.slowest.map(|time| time.as_secs_f64()))
}

fn stack_json(stack: &StackGroup) -> JsonObject<'_> {
    let evidence: Vec<String> = stack.evidence.iter().map(ToString::to_string).collect();
    JsonObject::default()
        .with("kind", stack.kind)
        .with("count", stack.count)
        .with("evidence", evidence)
        .with_all("frames", stack.frames.iter().map(frame_json))
}

fn frame_json(frame: &StackFrame) -> JsonObject<'_> {
    JsonObject::default()
        .with("function", frame.function.as_str())
        .with_some("location", frame.location.as_ref().map(Location::to_string))
}

fn excerpt_json(excerpt: &SourceExcerpt) -> JsonObject<'_> {
    JsonObject::default()
        .with("location", excerpt.location.to_string())
        .with("line", excerpt.location.line)
        .with("first_line", excerpt.first_line)
        .with("text", excerpt.text.as_str())
}

fn file_json(file: &FileEntry) -> JsonObject<'_> {
    JsonObject::default()
        .with("source", path_text(&file.source))
        .with("bytes", file.bytes)
        .with_some("path", file.path.as_deref())
        .with_some("note", file.note.as_deref())
}

fn crash_json<'a>(listed: &'a ListedCrash<'_>) -> JsonObject<'a> {
    let crash = listed.crash;
    let location = crash.node.crash_location.as_ref();
    JsonObject::default()
        .with("node", listed.node_name())
        .with("number", crash.number)
        .with("at", crash.at.as_secs_f64())
        .with("reason", sanitized(listed.reason()))
        .with_some("location", location.map(Location::to_string))
        .with("dump", listed.dump_file.as_str())
        .with_some("core", listed.core_path())
}

fn core_json<'a>(listed: &'a ListedCrash<'_>) -> Option<JsonObject<'a>> {
    let source = match listed.crash.core.as_ref()? {
        Core::Stored(core) => core.source.as_deref(),
        Core::OnMachine { path, .. } => path.as_deref(),
        Core::Missing(_) => None,
    };
    let object = JsonObject::default()
        .with("node", listed.node_name())
        .with("dump", listed.dump_file.as_str())
        .with_some("path", listed.core_path())
        .with_some("source", source.map(path_text))
        .with_some("command", listed.core_command())
        .with_some("note", listed.core_note());
    Some(object)
}

fn sanitized(text: &str) -> String {
    sanitize::text(text).into_owned()
}
