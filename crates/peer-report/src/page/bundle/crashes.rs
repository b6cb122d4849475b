//! The crashes on the page of a bundle, with links to their crash dumps and core files.

use std::fmt::Write;

use crate::page::html::{escape_text, render_link};
use crate::phrases::format_seconds;
use crate::render::crashes::{self, ListedCrash};
use crate::render::result::RenderedReport;

/// Renders a card for each crash. A test without crashes gets no heading either.
pub(super) fn render_section(result: &RenderedReport<'_>) -> String {
    let all_crashes = &result.last_attempt.bundle.crashes;
    if all_crashes.is_empty() {
        return String::new();
    }

    let short_names = result.details.short_names();
    let mut cards = String::new();
    for listed in crashes::list(all_crashes) {
        let crash = listed.crash;
        let _ = writeln!(
            cards,
            "<div class=\"card\"><div class=\"row\"><h3>{}</h3> <small>crash {}, at {}</small> \
             {}</div><pre class=\"located\">{}</pre>{}</div>",
            escape_text(short_names.get(&crash.node.id.name)),
            crash.number,
            format_seconds(crash.at),
            render_link("crash dump", &listed.dump_file),
            escape_text(listed.reason()),
            render_core(&listed),
        );
    }
    format!("<h2>Crashes</h2><div class=\"cards\">\n{cards}</div>")
}

fn render_core(listed: &ListedCrash<'_>) -> String {
    let mut parts = Vec::new();
    if let Some(path) = listed.core_path() {
        let link = render_link(&path, &path);
        parts.push(format!("{link}. In the directory of the bundle, run"));
    }
    if let Some(command) = listed.core_command() {
        parts.push(format!("<code>{}</code>", escape_text(&command)));
    }
    if let Some(note) = listed.core_note() {
        parts.push(escape_text(&note));
    }

    if parts.is_empty() {
        return String::new();
    }
    format!("<p class=\"dim\">Core file: {}</p>", parts.join(" "))
}
