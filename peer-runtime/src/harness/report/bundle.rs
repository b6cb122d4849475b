//! Turns a failure into its bundle.

use std::path::PathBuf;

use super::json;
use super::render::nodes::{PastActivity, local, seconds};
use super::render::palette::Palette;
use super::render::result::Rendered;
use crate::bundle::Bundle;
use crate::harness::event::Finished;
use crate::harness::outcome::{Peers, Verdict};
use crate::origin::{Activity, Description, Snapshot};
use crate::scope::Line;
use crate::truncate;

/// How much output a bundle has at most, in bytes: the newest lines.
const OUTPUT: usize = 4 << 20;
/// The longest headline in a list of failed tests, in bytes.
const HEADLINE: usize = 500;

/// Renders a result. If the test or hook failed, also writes its bundle, and adds the page to the report.
pub(super) fn rendered(finished: &Finished) -> Rendered<'_> {
    let mut result = Rendered::of(finished);
    if finished.verdict.fails() && finished.verdict != Verdict::Interrupted {
        let output = result.details.output;
        (result.details.output, result.details.repeats) = (newest(output), true);
        result.details.activities = finished.attempts.last().map(|last| activities(&last.peers)).unwrap_or_default();
        let written = write(&result);
        (result.details.output, result.details.repeats) = (output, false);
        result.details.activities.clear();
        match written {
            Ok(page) => result.details.bundle = page,
            Err(error) => result.details.comments.push(error),
        }
    }
    result
}

/// What the peers did during the attempt, in the order in which it began.
fn activities(Peers { since, own, of_groups, .. }: &Peers) -> Vec<PastActivity> {
    let Some(since) = *since else { return Vec::new() };
    let of_node = |peer: &Snapshot| {
        let node = peer.name().to_owned();
        peer.activities(since).into_iter().map(move |activity| (node.clone(), activity))
    };
    let mut all: Vec<_> = own.iter().chain(of_groups).flat_map(of_node).collect();
    all.sort_by_key(|(_, activity)| activity.since);
    let shown = |(node, activity): (String, Activity)| PastActivity {
        node,
        at: activity.since.saturating_duration_since(since),
        took: activity.took,
        text: activity.to_string(),
    };
    all.into_iter().map(shown).collect()
}

/// The last lines that have room in a bundle.
fn newest(output: &[Line]) -> &[Line] {
    let mut room = OUTPUT;
    let fits = |line: &&Line| room.checked_sub(line.bytes()).map(|rest| room = rest).is_some();
    &output[output.len() - output.iter().rev().take_while(fits).count()..]
}

fn write(result: &Rendered<'_>) -> Result<Option<PathBuf>, String> {
    let (details, attempts) = (&result.details, &result.finished.attempts);
    let bundle = Bundle {
        name: &result.finished.name,
        headline: &Palette::Plain.sanitize(truncate::start(&result.headline, HEADLINE)),
        report: Palette::Plain.sanitize(&result.failure(Palette::Plain)).into_owned(),
        json: json::result(result),
        stacks: attempts.last().map(|attempt| attempt.peers.places()).unwrap_or_default(),
        crash_dumps: details.nodes.all().filter_map(|(node, _)| crash_dump(node, details.output)).collect(),
    };
    bundle.write()
}

/// The name of a node that crashed, and everything that is known about it.
fn crash_dump(node: &Description, output: &[Line]) -> Option<(String, String)> {
    let (why, name) = (node.crash.as_ref()?, local(&node.node));
    let lines = output.iter().filter(|line| local(&line.node) == name);
    let lines: String = lines.map(|line| format!("{:>9} {}\n", seconds(line.at), line.text)).collect();
    // A node of a group may have printed nothing during this test. The description has its last lines.
    let rest = if lines.is_empty() { node.to_string() } else { format!("{}\noutput:\n{lines}", node.head()) };
    let text = format!("{name} went down: {why}\n\n{rest}\n{}", node.crash_details);
    Some((name.to_owned(), Palette::Plain.sanitize(&text).into_owned()))
}
