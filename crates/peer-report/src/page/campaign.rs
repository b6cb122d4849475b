//! The page of a campaign: its findings, its warnings, which faults met which roles and events, and
//! the rare events.

use std::fmt::Write;

use super::html::{FILE_NAME, STYLE, STYLESHEET_FILE, escape_html};
use crate::campaign::{
    Campaign, CampaignFinding, CampaignState, FaultCoverage, Occurrences, format_whole_seconds,
};
use crate::phrases::count_with_noun;
use crate::shrunk_schedule::{REGRESSION_FILE, SHRUNK_FILE};

/// Renders the page of a campaign, which may still be running.
pub fn render_campaign_page(campaign: &Campaign) -> String {
    let class = if campaign.findings.is_empty() {
        "passed"
    } else {
        "failed"
    };
    let totals = format!(
        "{}, {}",
        count_with_noun(campaign.faults, "fault"),
        count_with_noun(campaign.operations, "operation")
    );

    format!(
        include_str!("campaign.html"),
        test = escape_html(&campaign.test),
        stylesheet = STYLESHEET_FILE,
        style = STYLE,
        class = class,
        brief = campaign.format_counts(),
        time = describe_time(campaign),
        totals = totals,
        seed = campaign.seed,
        findings = render_section("Findings", &render_findings(campaign)),
        warnings = render_section("Warnings", &render_warnings(campaign)),
        events = render_event_rows(campaign),
        meetings = render_coverage_rows(campaign),
    )
}

fn describe_time(campaign: &Campaign) -> String {
    let took = format_whole_seconds(campaign.took);
    let limit = format_whole_seconds(campaign.limit);
    match campaign.state {
        CampaignState::Running => format!("unfinished after {took} of {limit}"),
        CampaignState::Over => took,
        CampaignState::Stopped => format!("stopped after {took} of {limit}"),
    }
}

/// Puts a heading above `body`. An empty section has no heading either.
fn render_section(heading: &str, body: &str) -> String {
    if body.is_empty() {
        return String::new();
    }
    format!("<h2>{heading}</h2>\n{body}")
}

fn render_findings(campaign: &Campaign) -> String {
    let mut html: String = campaign.findings.iter().map(render_finding).collect();
    if campaign.unlisted_failures > 0 {
        let failures = count_with_noun(campaign.unlisted_failures, "failure");
        let _ = writeln!(html, "<p>{failures} had further causes.");
    }
    html
}

fn render_finding(finding: &CampaignFinding) -> String {
    let headline = escape_html(&finding.describe_cause());
    let failures = count_with_noun(finding.count, "failure");
    let run = finding.describe_run();
    let after = format_whole_seconds(finding.after);
    let report_link = link_into_bundle(finding, FILE_NAME, "report");
    let shrunk = render_shrunk_schedule(finding);
    format!(
        "<div class=\"card blamed finding\"><pre class=\"failed\">{headline}</pre>\
         <p class=\"row\"><span>{failures}, first in {run} after {after}</span> \
         {report_link}{shrunk}</div>\n"
    )
}

fn render_shrunk_schedule(finding: &CampaignFinding) -> String {
    match finding.final_shrunk_schedule() {
        Some(shrunk) => format!(
            "<p class=\"row\"><span>{}</span> {} {}<pre>{}</pre>",
            shrunk.summary(),
            link_into_bundle(finding, SHRUNK_FILE, SHRUNK_FILE),
            link_into_bundle(finding, REGRESSION_FILE, REGRESSION_FILE),
            escape_html(&shrunk.schedule)
        ),
        None if finding.is_shrinking => "<p class=\"dim\">not shrunk yet".to_owned(),
        None => "<p class=\"dim\">not shrunk".to_owned(),
    }
}

/// Links to a file of the finding's bundle. Returns nothing if there is no bundle.
fn link_into_bundle(finding: &CampaignFinding, file: &str, text: &str) -> String {
    // The path needs no escaping: the names of bundles contain no characters that are special in a
    // URL.
    match finding.relative_bundle_path() {
        Some(bundle) => format!("<a href=\"{bundle}/{file}\">{text}</a>"),
        None => String::new(),
    }
}

fn render_warnings(campaign: &Campaign) -> String {
    let mut html = String::new();
    for (text, count) in &campaign.warnings {
        let text = escape_html(text);
        let _ = writeln!(html, "<pre class=\"warning\">{count} × {text}</pre>");
    }
    html
}

/// Renders a table row for each event, the rarest first.
fn render_event_rows(campaign: &Campaign) -> String {
    let mut events: Vec<_> = campaign.events.iter().collect();
    events.sort_by_key(|(_, occurrences)| occurrences.count);

    let mut html = String::new();
    for (event, Occurrences { count, rounds }) in events {
        let event = escape_html(event);
        let _ = writeln!(html, "<tr><td><code>{event}</code><td>{count}<td>{rounds}");
    }
    html
}

fn render_coverage_rows(campaign: &Campaign) -> String {
    let mut entries: Vec<_> = campaign.fault_coverage.iter().collect();
    entries.sort_by_key(|coverage| (&coverage.event, &coverage.fault, &coverage.role));
    entries.into_iter().map(render_coverage_row).collect()
}

fn render_coverage_row(coverage: &FaultCoverage) -> String {
    let class = if coverage.failed > 0 { "failed" } else { "dim" };
    format!(
        "<tr><td>{}<td>{}<td><code>{}</code><td>{}<td>{}<td class=\"{class}\">{}\n",
        escape_html(&coverage.fault),
        escape_html(&coverage.role),
        escape_html(&coverage.event),
        coverage.count,
        coverage.rounds,
        coverage.failed
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shrunk_schedule::ShrunkSchedule;

    #[test]
    fn the_texts_of_a_test_stay_text() {
        let text = || "<script>".to_owned();
        let shrunk = Some(ShrunkSchedule {
            schedule: text(),
            ..ShrunkSchedule::default()
        });
        let page = render_campaign_page(&Campaign {
            test: text(),
            findings: vec![CampaignFinding {
                headline: text(),
                shrunk,
                bundle: Some("/run/a-2/index.html".into()),
                ..CampaignFinding::default()
            }],
            fault_coverage: vec![FaultCoverage {
                fault: text(),
                role: text(),
                event: text(),
                ..FaultCoverage::default()
            }],
            events: [(text(), Occurrences::default())].into(),
            warnings: vec![(text(), 1)],
            ..Campaign::default()
        });
        assert_eq!(
            (
                page.matches("<script>").count(),
                page.matches("&lt;script>").count()
            ),
            (0, 9)
        );
        assert!(
            page.contains("href=\"../a-2/index.html\"")
                && page.contains("href=\"../a-2/shrunk.txt\"")
        );
    }
}
