//! The page of a campaign: its findings, its warnings, which faults met which roles and events, and
//! the rare events.

use super::html::{FILE, STYLE, escaped};
use crate::campaign::{
    Campaign, CampaignFinding, Meeting, REGRESSION_FILE, SHRUNK_FILE, Seen, State, clock, counted,
};

pub fn of_campaign(campaign: &Campaign) -> String {
    let (took, limit) = (clock(campaign.took), clock(campaign.limit));
    let unlisted = (campaign.unlisted > 0).then(|| {
        format!(
            "<p>{} had further causes.\n",
            counted(campaign.unlisted, "failure")
        )
    });
    let warnings = campaign
        .warnings
        .iter()
        .map(|(text, count)| format!("<pre class=\"warning\">{count} × {}</pre>\n", escaped(text)));
    let mut meetings: Vec<_> = campaign.meetings.iter().collect();
    meetings.sort_by_key(|it| (&it.event, &it.fault, &it.role));
    let mut events: Vec<_> = campaign.events.iter().collect();
    events.sort_by_key(|(_, seen)| seen.count);
    format!(
        include_str!("campaign.html"),
        test = escaped(&campaign.test),
        style = STYLE,
        class = if campaign.findings.is_empty() {
            "passed"
        } else {
            "failed"
        },
        brief = campaign.brief(),
        time = match campaign.state {
            State::Running => format!("unfinished after {took} of {limit}"),
            State::Over => took,
            State::Stopped => format!("stopped after {took} of {limit}"),
        },
        totals = format!(
            "{}, {}",
            counted(campaign.faults, "fault"),
            counted(campaign.operations, "operation")
        ),
        seed = campaign.seed,
        findings = section(
            "Findings",
            campaign
                .findings
                .iter()
                .map(finding)
                .chain(unlisted)
                .collect()
        ),
        warnings = section("Warnings", warnings.collect()),
        events = events.into_iter().map(event).collect::<String>(),
        meetings = meetings.into_iter().map(meeting).collect::<String>(),
    )
}

fn section(heading: &str, body: String) -> String {
    if body.is_empty() {
        body
    } else {
        format!("<h2>{heading}</h2>\n{body}")
    }
}

fn finding(
    finding @ CampaignFinding {
        headline,
        count,
        round,
        after,
        is_shrinking,
        ..
    }: &CampaignFinding,
) -> String {
    // The path needs no escaping: the names of bundles contain no characters that are special in a
    // URL.
    let link = |file, text| {
        finding
            .directory()
            .map(|it| format!("<a href=\"{it}/{file}\">{text}</a>"))
            .unwrap_or_default()
    };
    let shrunk = finding.settled().map_or_else(
        || {
            format!(
                "<p class=\"dim\">not shrunk{}",
                if *is_shrinking { " yet" } else { "" }
            )
        },
        |it| {
            format!(
                "<p class=\"row\"><span>{}</span>{}{}<pre>{}</pre>",
                it.summary(),
                link(SHRUNK_FILE, SHRUNK_FILE),
                link(REGRESSION_FILE, REGRESSION_FILE),
                escaped(&it.schedule)
            )
        },
    );
    format!(
        "<div class=\"card blamed finding\"><pre class=\"failed\">{}</pre>\
        <p class=\"row\"><span>{}, first in round {round} after {}</span>{}{shrunk}</div>\n",
        escaped(headline),
        counted(*count, "failure"),
        clock(*after),
        link(FILE, "report"),
    )
}

fn meeting(
    Meeting {
        fault,
        role,
        event,
        count,
        rounds,
        failed,
    }: &Meeting,
) -> String {
    let [fault, role, event] = [fault, role, event].map(|text| escaped(text));
    let class = if *failed > 0 { "failed" } else { "dim" };
    format!(
        "<tr><td>{fault}<td>{role}<td><code>{event}</code><td>{count}<td>{rounds}<td \
         class=\"{class}\">{failed}\n"
    )
}

fn event((event, Seen { count, rounds }): (&String, &Seen)) -> String {
    format!(
        "<tr><td><code>{}</code><td>{count}<td>{rounds}\n",
        escaped(event)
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
            events: [(text(), Seen::default())].into(),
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
