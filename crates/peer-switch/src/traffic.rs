//! Formats a network's traffic statistics for reports.

use std::fmt::Display;

use crate::protocol::{Counts, Setup, Traffic};

/// The name of the bundle file that lists the traffic of all member pairs.
pub const FILE: &str = "network.txt";
/// The maximum number of member pairs in a report. It is enough for all pairs among five nodes and
/// the test.
const PAIRS: usize = 30;

/// A function that returns the display name of a member.
type Shown<'a> = &'a dyn Fn(u8) -> String;

pub fn summary(
    traffic: &Traffic,
    Setup { subnet, seed, .. }: Setup,
    is_own: bool,
    shown: Shown<'_>,
) -> String {
    let since = if is_own { "" } else { " since its group began" };
    if traffic.pairs.is_empty() {
        return format!("the network {subnet} carried no frames{since}");
    }
    format!(
        "frames in the network {subnet}{since} (PEER_SEED={seed}):\n{}",
        table(traffic, PAIRS, shown).trim_end()
    )
}

/// Formats a table of up to `most` member pairs. If there are more, pairs that have lost frames are
/// preferred.
pub fn table(traffic: &Traffic, most: usize, shown: Shown<'_>) -> String {
    let members = traffic
        .pairs
        .keys()
        .flat_map(|(from, to)| [from, to])
        .chain(traffic.unread.keys());
    let width = members
        .map(|member| shown(*member).chars().count())
        .fold(5, usize::max);
    let row = |from: &str, to: &str, [passed, dropped, overload]: [&dyn Display; 3]| {
        format!("  {from:<width$} {to:<width$} {passed:>9} {dropped:>9} {overload:>9}\n")
    };
    let mut pairs: Vec<_> = traffic.pairs.iter().collect();
    pairs.sort_by_key(|(_, counts)| counts.dropped + counts.overload == 0);
    pairs.truncate(most);
    pairs.sort_by_key(|(pair, _)| **pair);
    let mut text = row("from", "to", [&"passed", &"dropped", &"overload"]);
    for (
        (from, to),
        Counts {
            passed,
            dropped,
            overload,
        },
    ) in pairs
    {
        text += &row(&shown(*from), &shown(*to), [passed, dropped, overload]);
    }
    for (from, frames) in &traffic.unread {
        text += &row(&shown(*from), "any", [&"", &"", frames]);
    }
    if traffic.pairs.len() > most {
        text += &format!(
            "  {FILE} in the bundle has all {} pairs\n",
            traffic.pairs.len()
        );
    }
    text
}
