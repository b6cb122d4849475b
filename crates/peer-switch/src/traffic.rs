//! Formats a network's traffic statistics for reports.

use std::cmp::Reverse;
use std::fmt::Display;

use crate::protocol::{Setup, Traffic};

/// The name of the bundle file that lists the traffic of all member pairs.
pub const TRAFFIC_FILE: &str = "network.txt";

/// The maximum number of member pairs in a report. It is enough for all pairs among five nodes and
/// the test.
const MAX_REPORTED_PAIRS: usize = 30;

/// The minimum width of the two columns with names.
const MIN_NAME_WIDTH: usize = 5;

/// A function that returns the display name of a member.
type NameOf<'a> = &'a dyn Fn(u8) -> String;

/// To whom a network belongs, as seen from the scope that reports its traffic.
#[derive(Clone, Copy, Debug)]
pub enum NetworkOwner {
    ThisScope,
    /// The counts then include the frames of the group's other tests.
    EnclosingGroup,
}

/// Formats the traffic for the report of a scope.
pub fn format_summary(
    traffic: &Traffic,
    setup: Setup,
    owner: NetworkOwner,
    name_of: NameOf<'_>,
) -> String {
    let Setup { subnet, seed, .. } = setup;
    let since = match owner {
        NetworkOwner::ThisScope => "",
        NetworkOwner::EnclosingGroup => " since its group began",
    };

    if traffic.pairs.is_empty() {
        return format!("the network {subnet} carried no frames{since}");
    }
    format!(
        "frames in the network {subnet}{since} (PEER_SEED={seed}):\n{}",
        format_table(traffic, MAX_REPORTED_PAIRS, name_of).trim_end()
    )
}

/// Formats a table of up to `max_pairs` member pairs. If there are more, pairs that have lost
/// frames are preferred.
pub fn format_table(traffic: &Traffic, max_pairs: usize, name_of: NameOf<'_>) -> String {
    let width = name_width(traffic, name_of);
    let row = |from: &str, to: &str, [passed, dropped, overload]: [&dyn Display; 3]| {
        format!("  {from:<width$} {to:<width$} {passed:>9} {dropped:>9} {overload:>9}\n")
    };

    let mut pairs: Vec<_> = traffic.pairs.iter().collect();
    pairs.sort_by_key(|(_, counts)| {
        let has_lost_frames = counts.dropped + counts.overload > 0;
        Reverse(has_lost_frames)
    });
    pairs.truncate(max_pairs);
    pairs.sort_by_key(|(pair, _)| **pair);

    let mut text = row("from", "to", [&"passed", &"dropped", &"overload"]);
    for (&(from, to), counts) in pairs {
        let cells: [&dyn Display; 3] = [&counts.passed, &counts.dropped, &counts.overload];
        text += &row(&name_of(from), &name_of(to), cells);
    }
    // The switch never saw these frames, so their receivers are unknown.
    for (&from, frames) in &traffic.unread {
        text += &row(&name_of(from), "any", [&"", &"", frames]);
    }

    let pair_count = traffic.pairs.len();
    if pair_count > max_pairs {
        text += &format!("  {TRAFFIC_FILE} in the bundle has all {pair_count} pairs\n");
    }
    text
}

/// Returns the width of a column that fits the name of each member with traffic.
fn name_width(traffic: &Traffic, name_of: NameOf<'_>) -> usize {
    traffic
        .pairs
        .keys()
        .flat_map(|(from, to)| [from, to])
        .chain(traffic.unread.keys())
        .map(|member| name_of(*member).chars().count())
        .fold(MIN_NAME_WIDTH, usize::max)
}
