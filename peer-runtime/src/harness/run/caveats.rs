//! Caveats are warnings about a passing test. They mention crashes that did not fail the test, and checks that tested
//! nothing.

use std::time::Instant;

use crate::api::options::Crashes;
use crate::api::verdict::Verdict;
use crate::harness::event::{EventSink, Note};
use crate::harness::outcome::Peers;
use crate::scope::Scope;

/// The maximum number of crashes of each kind that are listed.
const CRASHES: usize = 10;
/// The maximum number of panics that are listed.
const PANICS: usize = 5;

/// Returns a line for each crash that does not fail the test, and removes those crashes from `scope`. `default` is the
/// crash policy for peers that have no policy of their own.
pub(crate) fn of_crashes(scope: &Scope, default: Crashes) -> Vec<String> {
    let excused = "; the test learned of this exit only through a failed call or wait";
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

/// Returns a line for each node panic that caused no crash and was not returned to a caller.
pub(crate) fn of_panics(scope: &Scope, peers: &Peers) -> Vec<String> {
    let mut panics = scope.unknown_panics();
    panics.retain(|panic| !peers.own.iter().any(|peer| peer.crashed_between(&panic.node, panic.at, Instant::now())));
    panics.iter().take(PANICS).map(ToString::to_string).collect()
}

/// Sends `lines` as caveats about the test or group `name`. Caveats are shown under every test runner.
pub(super) fn print(sink: &EventSink, name: &str, lines: &[String]) {
    lines.iter().for_each(|line| sink.note(name, Note::Caveat(line.clone())));
}
