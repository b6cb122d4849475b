//! The lines that qualify a pass: crashes that did not fail it, and whatever tested nothing.

use std::time::Instant;

use crate::api::options::Crashes;
use crate::api::verdict::Verdict;
use crate::harness::event::{EventSink, Note};
use crate::harness::outcome::Peers;
use crate::scope::Scope;

/// How many crashes of one kind get a line.
const CRASHES: usize = 10;
/// How many panics get a line.
const PANICS: usize = 5;

/// Takes the lines about the crashes in `scope`. Peers without a policy of their own have `default`.
pub(crate) fn of_crashes(scope: &Scope, default: Crashes) -> Vec<String> {
    let excused = "; only a failed call or wait showed this to the test";
    let mut lines = Vec::new();
    for (verdict, why) in [(Verdict::Reported, ""), (Verdict::Excused, excused)] {
        let exits = scope.incidents().take(verdict, default);
        lines.extend(exits.iter().take(CRASHES).map(|exit| format!("{exit}{why}")));
        if exits.len() > CRASHES {
            lines.push(format!("{} more crashes like these are left out", exits.len() - CRASHES));
        }
    }
    lines
}

/// The lines about the panics that no crash has followed, and that no caller received.
pub(crate) fn of_panics(scope: &Scope, peers: &Peers) -> Vec<String> {
    let mut panics = scope.unknown_panics();
    panics.retain(|panic| !peers.own.iter().any(|peer| peer.crashed_between(&panic.node, panic.at, Instant::now())));
    panics.iter().take(PANICS).map(ToString::to_string).collect()
}

/// Prints the lines of the test or group `name`, under every harness.
pub(super) fn print(sink: &EventSink, name: &str, lines: &[String]) {
    lines.iter().for_each(|line| sink.note(name, Note::Caveat(line.clone())));
}
