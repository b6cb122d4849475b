//! `timeline.jsonl`: the output and the activities of the test and its nodes, sorted by time.
//! `docs/src/formats.md` documents the fields.

use std::fmt::Write;
use std::time::Duration;

use peer_base::diag::location::Location;
use peer_base::text::sanitize;
use peer_base::util::sort;
use serde::{Serialize, Serializer};

use crate::cause::first_cause::Finding;
use crate::facts::description::PeerDescription;
use crate::facts::labels::Labels;
use crate::facts::line::{Line, LineKind};
use crate::facts::timeline::{ActivityKind, BandSpan, TestActivity};
use crate::foreign::locations;
use crate::foreign::log_groups::LineClass;
use crate::foreign::log_lines::{LogLevel, ParsedLine, parse_structured};
use crate::json::object::to_json_line;
use crate::phrases::format_seconds;
use crate::render::result::RenderedReport;
use crate::render::short_names::without_host;

/// The format version of `summary.json` and `timeline.jsonl`. Adding fields or event kinds does not
/// change the version.
pub(super) const FORMAT_VERSION: u32 = 1;

/// One line of the file.
#[derive(Default, Serialize)]
struct Event<'a> {
    version: u32,
    #[serde(serialize_with = "serialize_as_seconds")]
    at: Duration,
    kind: &'static str,
    /// The name of the node, or an empty string for the test itself.
    node: &'a str,
    text: String,
    /// The level and the message of a structured log line.
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    /// For an event that lasts, its duration in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    took: Option<f64>,
    /// For a band (a long-lasting fault), the nodes that it affects.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<&'a [String]>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    error: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    warning: bool,
    /// For a node's line of output, a number that similar lines share.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<usize>,
}

impl Event<'_> {
    /// Creates an event that belongs to the test itself, not to a node.
    fn new(at: Duration, kind: &'static str, text: impl AsRef<str>) -> Self {
        let text = text.as_ref();
        let message = parse_structured(text)
            .map(|(level, message)| sanitize::text(&format!("{level} {message}")).into_owned());
        Self {
            version: FORMAT_VERSION,
            at,
            kind,
            text: sanitize::text(text).into_owned(),
            message,
            ..Self::default()
        }
    }

    fn with_duration(self, duration: Duration) -> Self {
        Self {
            took: Some(duration.as_secs_f64()),
            ..self
        }
    }

    fn with_level(self, level: LogLevel) -> Self {
        Self {
            error: level == LogLevel::Error,
            warning: level == LogLevel::Warning,
            ..self
        }
    }
}

fn serialize_as_seconds<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(time.as_secs_f64())
}

/// Renders the file. `line_classes` has an entry for each line of the output that fits into the
/// bundle.
pub(super) fn render_timeline(result: &RenderedReport<'_>, line_classes: &[LineClass]) -> String {
    let attempt = result.last_attempt;

    // The sort is stable, so this is the order of events that have the same time.
    let mut events = Vec::new();
    for node in attempt.nodes.all() {
        events.extend(node_events(node));
    }
    for band in &attempt.bands {
        events.extend(band_events(band));
    }
    events.extend(output_events(result, line_classes));
    for activity in &attempt.bundle.test_activities {
        events.push(test_event(activity, &attempt.labels));
    }
    events.push(Event::new(
        attempt.bundle.snapshot_at,
        "failure",
        &result.headline,
    ));

    sort::by_key(&mut events, |event| event.at);
    events.iter().map(to_json_line).collect()
}

/// Returns the events for a peer's activities.
fn node_events(node: &PeerDescription) -> Vec<Event<'_>> {
    // A peer that was restarted has several ends. Its crash is the last of them.
    let last_end = node
        .activities
        .iter()
        .rposition(|activity| activity.kind == ActivityKind::End);

    let mut events = Vec::new();
    for (index, activity) in node.activities.iter().enumerate() {
        let mut event = match &node.crash {
            Some(reason) if last_end == Some(index) => {
                Event::new(activity.at, "crash", format!("crashed: {reason}"))
            }
            _ => Event::new(
                activity.at,
                activity_name(activity.kind),
                activity.to_string(),
            ),
        };
        event.node = &node.id.name;
        if has_duration(activity.kind) {
            event = event.with_duration(activity.took);
        }
        events.push(event);
    }
    events
}

fn activity_name(kind: ActivityKind) -> &'static str {
    match kind {
        ActivityKind::Boot => "boot",
        ActivityKind::Call => "call",
        ActivityKind::Barrier => "barrier",
        ActivityKind::Cast => "cast",
        ActivityKind::Crash => "crash",
        ActivityKind::End => "down",
    }
}

fn has_duration(kind: ActivityKind) -> bool {
    match kind {
        ActivityKind::Boot | ActivityKind::Call | ActivityKind::Barrier => true,
        ActivityKind::Cast | ActivityKind::Crash | ActivityKind::End => false,
    }
}

/// Returns the event for a lasting fault, and one for its end if it was healed.
fn band_events(band: &BandSpan) -> Vec<Event<'_>> {
    let mut events = vec![Event {
        nodes: Some(&band.nodes),
        ..Event::new(band.at, "band", &band.text).with_duration(band.took)
    }];
    if band.is_healed {
        let text = format!("healed: {}", band.text);
        events.push(Event::new(band.at + band.took, "healed", text));
    }
    events
}

/// Returns the events for the console output that fits into the bundle.
fn output_events<'a>(result: &RenderedReport<'a>, line_classes: &[LineClass]) -> Vec<Event<'a>> {
    let reported_panics = reported_panic_locations(result);
    let lines = result.details.output.iter().zip(line_classes);
    lines
        .map(|(line, class)| line_event(line, *class, &reported_panics))
        .collect()
}

fn line_event<'a>(line: &'a Line, class: LineClass, reported_panics: &[Location]) -> Event<'a> {
    let kind = match line.kind {
        LineKind::Fault => "fault",
        _ if announces_panic_at(line, reported_panics) => "panic",
        LineKind::Note | LineKind::Gap(_) => "note",
        LineKind::Output => "output",
    };
    let mut event = Event::new(line.at, kind, &line.text);
    event.node = without_host(&line.node);

    // Our own notes have no level and no group.
    if line.kind == LineKind::Output {
        event = event.with_level(class.level);
        event.group = Some(class.group);
    }
    event
}

fn announces_panic_at(line: &Line, locations: &[Location]) -> bool {
    locations::find_panic_location(&line.text).is_some_and(|location| locations.contains(&location))
}

/// The locations of the panics that are reported as a finding, a failure or the reason for a crash.
/// Any other panic was caught or expected.
fn reported_panic_locations(result: &RenderedReport<'_>) -> Vec<Location> {
    let attempt = result.last_attempt;
    let diagnosis = &result.diagnosis;
    let mut locations = Vec::new();

    let proofs = diagnosis.cause.iter().flat_map(|cause| &cause.proofs);
    for merged in proofs.chain(&diagnosis.bystanders).chain(&diagnosis.asides) {
        if matches!(merged.finding, Finding::Panic(_) | Finding::Exit(_)) {
            for (_, location) in merged.finding.all_locations() {
                locations.push(location.clone());
            }
        }
    }

    for node in attempt.nodes.all() {
        if let Some(location) = &node.crash_location {
            locations.push(location.clone());
        }
    }

    if let Some(problem) = &attempt.problem {
        locations.extend(problem.locations());
    }
    for failure in &attempt.cleanup_failures {
        locations.extend(failure.problem.locations());
    }
    locations
}

/// Returns the event for something that the test itself did.
fn test_event<'a>(activity: &'a TestActivity, labels: &Labels) -> Event<'a> {
    match activity {
        TestActivity::Line { at, text } => {
            Event::new(*at, "output", text).with_level(ParsedLine::parse(text).level)
        }
        TestActivity::Dropped { at, lines } => {
            let text = format!("[peer] the first {lines} lines of the test are left out");
            Event::new(*at, "note", text)
        }
        TestActivity::Attempts {
            at,
            took,
            location,
            first,
            last,
            failure,
        } => {
            let attempts = if first == last {
                format!("attempt {first}")
            } else {
                format!("attempts {first} to {last}")
            };
            let outcome = match failure {
                Some(reason) => format!("failed: {}", labels.replace_names(reason)),
                None => "succeeded".to_owned(),
            };
            let text = format!("`eventually` at {location}, {attempts} {outcome}");
            Event::new(*at, "eventually", text).with_duration(*took)
        }
        TestActivity::Connection {
            at,
            took,
            node,
            port,
            unanswered,
        } => {
            let mut text = format!("a connection to {node} (port {port})");
            // Connections are only sampled, so the answer may have come after the last sample.
            if let Some(sent) = unanswered {
                let _ = write!(
                    text,
                    "; a request sent at {} was still waiting when it was last sampled",
                    format_seconds(*sent)
                );
            }
            Event::new(*at, "connection", labels.replace_names(&text)).with_duration(*took)
        }
    }
}

#[cfg(test)]
mod tests {
    use peer_base::diag::node_id::NodeId;

    use super::*;

    #[test]
    fn a_sampled_request_is_not_said_to_have_got_no_answer() {
        let sent = Duration::from_millis(1500);
        let connection = TestActivity::Connection {
            at: Duration::ZERO,
            took: Duration::from_secs(2),
            node: NodeId {
                name: "kv".into(),
                label: None,
            },
            port: 80,
            unanswered: Some(sent),
        };

        let text = test_event(&connection, &Labels::default()).text;
        let expected = "a request sent at 1.500s was still waiting when it was last sampled";
        assert!(text.ends_with(expected), "{text}");
    }
}
