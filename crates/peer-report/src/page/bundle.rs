//! The page of a bundle.
//!
//! All but the timeline and the drawings is plain HTML, because CI systems serve artifacts without
//! their scripts. The scripts add to those parts, and render only the list of files anew. A new
//! section needs a function here, and a placeholder in `page.html`.

mod crashes;
mod nodes;
mod sources;

use std::fmt::Write;
use std::time::SystemTime;

use super::html::{FILE_NAME, STYLE, STYLESHEET_FILE, escape_html, escape_text, render_link};
use crate::facts::files::FileEntry;
use crate::facts::run::RunFacts;
use crate::json::result_json;
use crate::phrases::count_with_noun;
use crate::render::result::{RenderedReport, describe_round};

/// Each file uses the definitions of those before it, and the timeline has its strips in the order
/// of their files.
const SCRIPT: &str = concat!(
    include_str!("page.js"),
    include_str!("files.js"),
    include_str!("timeline.js"),
    include_str!("bars.js"),
    include_str!("faults.js"),
    include_str!("workload.js"),
    include_str!("counterexample.js"),
    include_str!("cycle.js"),
);

/// A longer list of files is folded.
const MAX_UNFOLDED_FILES: usize = 8;

/// The other texts of a bundle.
pub struct BundleTexts<'a> {
    /// The names of the `.txt` files.
    pub text_files: &'a [String],
    /// The contents of `summary.json`.
    pub summary: &'a str,
    /// The contents of `timeline.jsonl`.
    pub timeline: &'a str,
}

/// Renders the page of the last attempt in `result`.
pub fn render_bundle_page(
    result: &RenderedReport<'_>,
    run: &RunFacts,
    texts: &BundleTexts<'_>,
) -> String {
    format!(
        include_str!("page.html"),
        name = escape_html(&result.report.name),
        stylesheet = STYLESHEET_FILE,
        style = STYLE,
        verdict = result_json::verdict_name(&result.report.verdict).replace('_', " "),
        facts = escape_text(&describe_attempt(result, run)),
        cause = escape_text(result.cause_text().trim_end()),
        sources = sources::render_cards(result),
        comments = render_comments(result),
        earlier = render_earlier_attempts(result),
        rerun = render_rerun_command(result),
        build = escape_text(&run.build_lines().join(" · ")),
        crashes = crashes::render_section(result),
        nodes = nodes::render_section(result),
        links = render_file_links(result, texts.text_files),
        files = render_node_files(&result.last_attempt.bundle.files),
        // Escape `<`, which could close the script element that contains the data.
        summary = texts.summary.replace('<', "\\u003c"),
        timeline = texts.timeline.replace('<', "\\u003c"),
        script = SCRIPT,
    )
}

/// Says which attempt this is, and when it ran.
fn describe_attempt(result: &RenderedReport<'_>, run: &RunFacts) -> String {
    let report = result.report;
    let facts = &result.last_attempt.bundle;
    let started = facts.started.unwrap_or(SystemTime::UNIX_EPOCH);
    let started = humantime::format_rfc3339_seconds(started).to_string();

    let mut parts = vec![
        run.executable.clone(),
        started.replace('T', " ").replace('Z', " UTC"),
        format!("after {:.3} s", facts.snapshot_at.as_secs_f64()),
    ];
    if report.attempt > 1 || run.is_retried {
        parts.push(format!("attempt {}", report.attempt));
    }
    if let Some(number) = run.nextest_attempt {
        parts.push(format!("nextest attempt {number}"));
    }
    parts.extend(describe_round(report));
    parts.join(" · ")
}

fn render_comments(result: &RenderedReport<'_>) -> String {
    let details = &result.details;
    let barriers = details.barriers.iter().map(|at| format!("at barrier {at}"));
    let lines: Vec<String> = barriers.chain(details.comments.iter().cloned()).collect();
    if lines.is_empty() {
        return String::new();
    }

    let text = escape_text(&lines.join("\n"));
    format!("<h3 class=\"comments\">Comments</h3><pre id=\"comments\">{text}</pre>")
}

fn render_earlier_attempts(result: &RenderedReport<'_>) -> String {
    let mut html = String::new();
    for (number, earlier) in (1..).zip(&result.earlier_attempts) {
        let mut title = format!("attempt {number}");
        let page = earlier.attempt.bundle.page.as_deref();
        if let Some(bundle) = page.and_then(result_json::relative_bundle_path) {
            title = render_link(&title, &format!("{bundle}/{FILE_NAME}"));
        }
        let _ = write!(
            html,
            "<pre>{title}: {}</pre>",
            escape_text(&earlier.headline)
        );
    }
    html
}

fn render_rerun_command(result: &RenderedReport<'_>) -> String {
    let Some(command) = result.details.rerun_command else {
        return String::new();
    };
    let note = result.last_attempt.bundle.rerun_note.as_deref();
    format!(
        "<p id=\"rerun\"><b>Rerun</b> <code>{}</code> <span class=\"dim\">{}</span></p>",
        escape_html(command),
        escape_html(note.unwrap_or_default())
    )
}

/// Links to the files that `peer` itself has written.
fn render_file_links(result: &RenderedReport<'_>, text_files: &[String]) -> String {
    let attachments = &result.last_attempt.bundle.attachments;
    let names = text_files.iter().chain(attachments).map(String::as_str);
    let links: Vec<String> = names
        .chain(["summary.json", "timeline.jsonl"])
        .map(|name| render_link(name, name))
        .collect();
    links.join("\n")
}

/// Lists the files of the nodes, the copied ones first.
fn render_node_files(files: &[FileEntry]) -> String {
    let mut files: Vec<&FileEntry> = files.iter().collect();
    files.sort_by_key(|file| file.path.is_none());

    let mut rows = String::new();
    for file in &files {
        let (name, prefix) = match &file.path {
            Some(path) => (render_link(path, path), ""),
            None => (escape_text(&file.source.to_string_lossy()), "left out: "),
        };
        let note = escape_text(file.note.as_deref().unwrap_or_default());
        let _ = writeln!(
            rows,
            "<tr><td><code>{name}</code><td class=\"dim\">{} B<td class=\"dim\">{prefix}{note}",
            file.bytes
        );
    }

    let table = format!("<table>{rows}</table>");
    if files.len() <= MAX_UNFOLDED_FILES {
        return table;
    }
    let title = count_with_noun(files.len(), "file");
    format!("<details><summary class=\"dim\">{title} of the nodes</summary>{table}</details>")
}
