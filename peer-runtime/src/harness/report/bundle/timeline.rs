//! `timeline.jsonl`: what the nodes printed and did, in one order. `docs/src/formats.md` documents the fields.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use crate::harness::bundle::sources;
use crate::harness::outcome::AttemptOutcome;
use crate::harness::report::object::Object;
use crate::harness::report::render::nodes::local;
use crate::harness::report::render::result::Rendered;
use crate::origin::Footprint;
use crate::util::sanitize;

/// The version of both JSON files of a bundle. New fields and kinds do not change it.
pub(super) const VERSION: u32 = 1;

/// The note of an injected fault names its function.
const FAULTS: [&str; 5] = ["by `kill`", "by `pause`", "by `resume`", "by `restart`", "`signal` sent"];

pub(super) struct Timeline<'a> {
    /// Like all times, counted from the start of the attempt.
    pub(super) failed_at: Duration,
    events: Vec<Event<'a>>,
}

struct Event<'a> {
    at: Duration,
    took: Option<Duration>,
    node: &'a str,
    /// The nodes of a band.
    nodes: Option<&'a [String]>,
    kind: &'static str,
    text: Cow<'a, str>,
}

impl<'a> Timeline<'a> {
    pub(super) fn of(result: &'a Rendered<'_>, last: &'a AttemptOutcome, nodes: &[Footprint]) -> Self {
        let since = last.peers.since.unwrap_or_else(Instant::now);
        // A time-out is dated after the stacks were taken, and the snapshots before.
        let failed_at = nodes.iter().map(|node| node.at).chain(last.failed_at).min();
        let failed_at = failed_at.map_or(last.took, |at| at.saturating_duration_since(since));
        let mut events = Vec::new();
        for (peer, (node, _)) in last.peers.listed().zip(result.details.nodes.all()) {
            let activities = peer.activities(since);
            let last_end = activities.iter().rposition(|activity| activity.to_string().starts_with("down"));
            for (number, activity) in activities.into_iter().enumerate() {
                let text = activity.to_string();
                let kind = ["boot", "call", "cast", "barrier", "crash", "down"]
                    .into_iter()
                    .find(|kind| text.starts_with(kind));
                let (kind, text) = match (kind, &node.crash) {
                    (_, Some(why)) if last_end == Some(number) => ("crash", format!("crashed: {why}")),
                    (kind, _) => (kind.unwrap_or("note"), text),
                };
                let took = matches!(kind, "boot" | "call" | "barrier").then_some(activity.took);
                let at = activity.since.saturating_duration_since(since);
                events.push(Event { at, took, node: peer.name(), nodes: None, kind, text: text.into() });
            }
        }
        let mark = |at, kind, text| Event { at, took: None, node: "", nodes: None, kind, text };
        for band in &last.peers.bands {
            let begin = mark(band.at, "band", band.text.as_str().into());
            events.push(Event { took: Some(band.took), nodes: Some(&band.nodes), ..begin });
            if band.is_healed {
                events.push(mark(band.at + band.took, "healed", format!("healed: {}", band.text).into()));
            }
        }
        let dropped = last.output.len() - result.details.output.len();
        if dropped > 0 {
            events.push(mark(Duration::ZERO, "note", format!("[peer] the first {dropped} lines are left out").into()));
        }
        // The report does not name panics that were caught or expected.
        let is_reported_panic = |line: &str| {
            let location = line.split_once("panicked at ").and_then(|(_, rest)| sources::locations(rest).next());
            let mut reported = result.cause.iter().chain(&result.details.comments);
            location.is_some_and(|location| reported.any(|text| text.contains(location)))
        };
        for line in result.details.output {
            let kind = match line.text.strip_prefix("[peer] ") {
                Some(note) if FAULTS.iter().any(|fault| note.contains(fault)) => "fault",
                _ if is_reported_panic(&line.text) => "panic",
                Some(_) => "note",
                None => "output",
            };
            events.push(Event { node: local(&line.node), ..mark(line.at, kind, line.text.as_str().into()) });
        }
        events.push(mark(failed_at, "failure", result.headline.as_str().into()));
        events.sort_by_key(|event| event.at);
        Self { failed_at, events }
    }

    pub(super) fn json(&self) -> String {
        let line = |Event { at, took, node, nodes, kind, text }: &Event<'_>| {
            Object::default()
                .with("version", VERSION)
                .with("at", at.as_secs_f64())
                .with("kind", *kind)
                .with("node", *node)
                .with("text", &*sanitize::text(text))
                .with_some("took", took.map(|took| took.as_secs_f64()))
                .with_some("nodes", *nodes)
                .line()
        };
        self.events.iter().map(line).collect()
    }
}
