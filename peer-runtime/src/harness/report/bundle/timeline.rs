//! `timeline.jsonl`: the output and the activities of the test and its nodes, sorted by time. `docs/src/formats.md`
//! documents the fields.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use peer_base::diag::location::Location;
use peer_base::util::sanitize;
use peer_inspect::Connection;

use crate::diag::foreign::client_errors::mentions;
use crate::diag::foreign::{log_lines, places};
use crate::diag::labels::Labels;
use crate::harness::outcome::{AttemptOutcome, Finding};
use crate::harness::report::object::Object;
use crate::harness::report::render::nodes::{is_error, seconds};
use crate::harness::report::render::result::Rendered;
use crate::harness::report::render::short_names::local;
use crate::origin::{ActivityKind, Footprint, Snapshot};
use crate::scope::lane::{Attempts, LaneEntry};
use crate::scope::{Line, LineKind};

/// The format version of `summary.json` and `timeline.jsonl`. Adding fields or event kinds does not change the version.
pub(super) const VERSION: u32 = 1;

pub(super) struct Timeline<'a> {
    /// The time of the failure. Like all times in the timeline, it is measured from the start of the attempt.
    pub(super) failed_at: Duration,
    events: Vec<Event<'a>>,
}

struct Event<'a> {
    at: Duration,
    took: Option<Duration>,
    node: &'a str,
    /// For a band (a long-lasting fault), the nodes that it affects.
    nodes: Option<&'a [String]>,
    kind: &'static str,
    text: Cow<'a, str>,
    /// Whether a line of output reports an error.
    is_error: bool,
}

impl<'a> Event<'a> {
    /// Creates an event that belongs to the test itself, not to a node.
    fn new(at: Duration, kind: &'static str, text: impl Into<Cow<'a, str>>) -> Self {
        Self { at, took: None, node: "", nodes: None, kind, text: text.into(), is_error: false }
    }
}

impl<'a> Timeline<'a> {
    pub(super) fn of(result: &'a Rendered<'_>, last: &'a AttemptOutcome, nodes: &[Footprint]) -> Self {
        let since = last.peers.since.unwrap_or_else(Instant::now);
        // Use the earliest of the recorded failure time and the times of the peer snapshots. After a timeout, the
        // recorded failure time is too late, because it is taken after the stacks have been captured. The snapshots are
        // taken before the stacks.
        let failed_at = nodes.iter().map(|node| node.at).chain(last.failed_at).min();
        let failed_at = failed_at.map_or(last.took, |at| at.saturating_duration_since(since));
        let mut events = Vec::new();
        for (peer, (node, _)) in last.peers.listed().zip(result.details.nodes.all()) {
            events.extend(activities(peer, node.crash.as_deref(), since));
        }
        for band in &last.peers.bands {
            events.push(Event {
                took: Some(band.took),
                nodes: Some(&band.nodes),
                ..Event::new(band.at, "band", &band.text)
            });
            if band.is_healed {
                events.push(Event::new(band.at + band.took, "healed", format!("healed: {}", band.text)));
            }
        }
        let dropped = last.output.len() - result.details.output.len();
        if dropped > 0 {
            events.push(Event::new(Duration::ZERO, "note", format!("[peer] the first {dropped} lines are left out")));
        }
        events.extend(result.details.output.iter().map(|line| output(line, result, last)));
        events.extend(last.lane.iter().map(|entry| of_test(entry, since, &last.labels)));
        let connections = last.peers.stacks.connections().iter().filter(|connection| connection.seen[1] >= since);
        events.extend(connections.map(|it| connection(it, since)));
        events.push(Event::new(failed_at, "failure", &result.headline));
        events.sort_by_key(|event| event.at);
        Self { failed_at, events }
    }

    pub(super) fn json(&self) -> String {
        let line = |Event { at, took, node, nodes, kind, text, is_error }: &Event<'_>| {
            Object::default()
                .with("version", VERSION)
                .with("at", at.as_secs_f64())
                .with("kind", *kind)
                .with("node", *node)
                .with("text", &*sanitize::text(text))
                .with_some("took", took.map(|took| took.as_secs_f64()))
                .with_some("nodes", *nodes)
                .with_some("error", is_error.then_some(true))
                .line()
        };
        self.events.iter().map(line).collect()
    }
}

/// Returns the events for a peer's activities. `crash` is the reason why the peer's last process crashed, if it did.
fn activities<'a>(peer: &'a Snapshot, crash: Option<&str>, since: Instant) -> Vec<Event<'a>> {
    let activities = peer.activities(since);
    let last_end = activities.iter().rposition(|activity| activity.kind == ActivityKind::End);
    let mut events = Vec::new();
    for (number, activity) in activities.iter().enumerate() {
        let (kind, lasts) = match activity.kind {
            ActivityKind::Boot => ("boot", true),
            ActivityKind::Call => ("call", true),
            ActivityKind::Barrier => ("barrier", true),
            ActivityKind::Cast => ("cast", false),
            ActivityKind::Crash => ("crash", false),
            ActivityKind::End => ("down", false),
        };
        let at = activity.since.saturating_duration_since(since);
        let event = match crash.filter(|_| last_end == Some(number)) {
            Some(why) => Event::new(at, "crash", format!("crashed: {why}")),
            None => Event::new(at, kind, activity.to_string()),
        };
        events.push(Event { took: lasts.then_some(activity.took), node: peer.name(), ..event });
    }
    events
}

/// Returns the event for a line of console output.
fn output<'a>(line: &'a Line, result: &Rendered<'_>, last: &AttemptOutcome) -> Event<'a> {
    let kind = match line.kind {
        LineKind::Fault => "fault",
        _ if places::of_panic(&line.text).is_some_and(|at| is_reported(at, result, last)) => "panic",
        LineKind::Note => "note",
        LineKind::Output => "output",
    };
    Event { node: local(&line.node), is_error: is_error(line), ..Event::new(line.at, kind, &line.text) }
}

/// Whether the panic at the location `at` is reported as a finding, a failure or the reason for a crash. Any other
/// panic was caught or expected.
fn is_reported(at: &str, result: &Rendered<'_>, last: &AttemptOutcome) -> bool {
    let findings = last.first_cause.iter().flat_map(|cause| &cause.proofs).chain(&last.asides);
    let mut found = findings.flat_map(|it| match &it.finding {
        Finding::Panic(panic) => [Some(&panic.location), panic.raised_at.as_ref()],
        Finding::Exit(exit) => [exit.location.as_ref(), None],
        _ => [None; 2],
    });
    let (location, mut problems) = (Location::parse(at), last.problem.iter().chain(last.later.iter().map(|it| &it.1)));
    found.any(|it| it.is_some() && it == location.as_ref())
        || problems.any(|problem| problem.location().as_deref() == Some(at) || mentions(&problem.to_string(), at))
        || result.details.nodes.all().any(|(node, _)| node.crash.as_ref().is_some_and(|why| mentions(why, at)))
}

/// Returns the event for a line that the test itself printed, or for its attempts in `eventually`.
fn of_test<'a>(entry: &'a LaneEntry, since: Instant, labels: &Labels) -> Event<'a> {
    let time = |at: &Instant| at.saturating_duration_since(since);
    match entry {
        LaneEntry::Line { at, text } => {
            Event { is_error: log_lines::is_error(&sanitize::text(text)), ..Event::new(time(at), "output", text) }
        }
        LaneEntry::Dropped { at, lines } => {
            Event::new(time(at), "note", format!("[peer] the first {lines} lines of the test are left out"))
        }
        LaneEntry::Attempts(Attempts { location, first, last, begun, ended, failure, .. }) => {
            let which = if first == last { format!("attempt {first}") } else { format!("attempts {first} to {last}") };
            let result =
                failure.as_ref().map_or_else(|| "succeeded".to_owned(), |why| format!("failed: {}", labels.apply(why)));
            let text = format!("`eventually` at {location}, {which} {result}");
            Event { took: Some(*ended - *begun), ..Event::new(time(begun), "eventually", text) }
        }
    }
}

/// Returns the event for a connection from the test to a node.
fn connection<'a>(Connection { node, port, seen, unanswered_since }: &Connection, since: Instant) -> Event<'a> {
    let time = |at: Instant| at.saturating_duration_since(since);
    let first = time(unanswered_since.map_or(seen[0], |sent| sent.min(seen[0])));
    let request = unanswered_since.map(|sent| format!(", with no answer to a request sent at {}", seconds(time(sent))));
    let text = format!("a connection to {node} (port {port}){}", request.unwrap_or_default());
    Event { took: Some(time(seen[1]).saturating_sub(first)), ..Event::new(first, "connection", text) }
}
