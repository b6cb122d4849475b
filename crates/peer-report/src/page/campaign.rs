//! The page of a campaign: its findings, its warnings, which faults met which roles and events, and
//! the rare events.

use std::fmt::Write;

use super::html::{FILE, STYLE, escaped};
use crate::campaign::{
    Campaign, CampaignFinding, Meeting, Occurrences, REGRESSION_FILE, SHRUNK_FILE, State,
    format_whole_seconds,
};
use crate::render::phrases::counted;

/// Renders the page of a campaign, which may still be running.
pub fn of_campaign(campaign: &Campaign) -> String {
    let class = if campaign.findings.is_empty() {
        "passed"
    } else {
        "failed"
    };
    let totals = format!(
        "{}, {}",
        counted(campaign.faults, "fault"),
        counted(campaign.operations, "operation")
    );

    format!(
        include_str!("campaign.html"),
        test = escaped(&campaign.test),
        style = STYLE,
        class = class,
        brief = campaign.brief(),
        time = describe_time(campaign),
        totals = totals,
        seed = campaign.seed,
        findings = render_section("Findings", &render_findings(campaign)),
        warnings = render_section("Warnings", &render_warnings(campaign)),
        events = render_event_rows(campaign),
        meetings = render_meeting_rows(campaign),
    )
}

fn describe_time(campaign: &Campaign) -> String {
    let took = format_whole_seconds(campaign.took);
    let limit = format_whole_seconds(campaign.limit);
    match campaign.state {
        State::Running => format!("unfinished after {took} of {limit}"),
        State::Over => took,
        State::Stopped => format!("stopped after {took} of {limit}"),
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
    if campaign.unlisted > 0 {
        let failures = counted(campaign.unlisted, "failure");
        let _ = writeln!(html, "<p>{failures} had further causes.");
    }
    html
}

fn render_finding(finding: &CampaignFinding) -> String {
    let headline = escaped(&finding.headline);
    let failures = counted(finding.count, "failure");
    let round = finding.round;
    let after = format_whole_seconds(finding.after);
    let report_link = link_into_bundle(finding, FILE, "report");
    let shrunk = render_shrunk_schedule(finding);
    format!(
        "<div class=\"card blamed finding\"><pre class=\"failed\">{headline}</pre>\
         <p class=\"row\"><span>{failures}, first in round {round} after {after}</span>\
         {report_link}{shrunk}</div>\n"
    )
}

fn render_shrunk_schedule(finding: &CampaignFinding) -> String {
    match finding.settled() {
        Some(shrunk) => format!(
            "<p class=\"row\"><span>{}</span>{}{}<pre>{}</pre>",
            shrunk.summary(),
            link_into_bundle(finding, SHRUNK_FILE, SHRUNK_FILE),
            link_into_bundle(finding, REGRESSION_FILE, REGRESSION_FILE),
            escaped(&shrunk.schedule)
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
        let text = escaped(text);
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
        let event = escaped(event);
        let _ = writeln!(html, "<tr><td><code>{event}</code><td>{count}<td>{rounds}");
    }
    html
}

fn render_meeting_rows(campaign: &Campaign) -> String {
    let mut meetings: Vec<_> = campaign.meetings.iter().collect();
    meetings.sort_by_key(|meeting| (&meeting.event, &meeting.fault, &meeting.role));
    meetings.into_iter().map(render_meeting_row).collect()
}

fn render_meeting_row(meeting: &Meeting) -> String {
    let class = if meeting.failed > 0 { "failed" } else { "dim" };
    format!(
        "<tr><td>{}<td>{}<td><code>{}</code><td>{}<td>{}<td class=\"{class}\">{}\n",
        escaped(&meeting.fault),
        escaped(&meeting.role),
        escaped(&meeting.event),
        meeting.count,
        meeting.rounds,
        meeting.failed
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Shrunk;

    #[test]
    fn the_texts_of_a_test_stay_text() {
        let text = || "<script>".to_owned();
        let shrunk = Some(Shrunk {
            schedule: text(),
            ..Shrunk::default()
        });
        let page = of_campaign(&Campaign {
            test: text(),
            findings: vec![CampaignFinding {
                headline: text(),
                shrunk,
                bundle: Some("/run/a-2/index.html".into()),
                ..CampaignFinding::default()
            }],
            meetings: vec![Meeting {
                fault: text(),
                role: text(),
                event: text(),
                ..Meeting::default()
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
