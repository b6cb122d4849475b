//! Chooses the logged errors and warnings that stand out.
//!
//! A report shows up to five groups of similar lines. It has the text of the first line of a group, and counts the
//! group's lines before the failure, among those that the test has kept in memory. Rust's panics are left to the
//! ranking of causes. A group gets points for each of these signs:
//!
//! | sign | points |
//! |---|---|
//! | It is new: no node has logged it in its first boot, and it has not been repeating since then. | 3 |
//! | It is an error. | 2 |
//! | Only one of several nodes has it. | 2 |
//! | It is not about a lost connection or a time-out. | 1 |
//! | It has appeared in the last second before the failure. | 1 |
//!
//! What healthy nodes log, too, ranks below the rest: a message that all nodes have been repeating since their boot,
//! and a lost connection during a boot or after a fault.
//!
//! A group that appears only after the test's own faults is marked, and comes last. Two of the five places are kept for
//! such groups. A line follows a fault if it comes during the fault or within 2 s of its end, or if it is about a lost
//! connection or a time-out while a node is down.
//!
//! Warnings that appear only while the nodes boot are left out, unless only one of several nodes has them, or they
//! follow a fault. A boot ends with the node's readiness condition, so a server that listens early may have warnings of
//! its start among the facts.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

use peer_base::diag::node_id::NodeId;
use serde::Serialize;

use super::addresses::{self, Address};
use super::faults::Fault;
use super::messages::Message;
use crate::facts::line::{Line, LineKind};
use crate::facts::standing::Standing;
use crate::foreign::client_errors::{is_lost_connection, mentions_timeout};
use crate::foreign::log_groups;
use crate::foreign::log_lines::Level;

#[cfg(test)]
mod tests;

/// How many messages are shown, and how many of those places are reserved for messages that follow a fault.
const SHOWN: usize = 5;
const AFTER_FAULTS: usize = 2;
/// How many of the newest messages are ranked.
const RANKED: usize = 1_000;
/// A line follows a fault if it comes within this time of the fault's end.
const AFTERMATH: Duration = Duration::from_secs(2);
/// Further words with which servers say that another node does not answer.
const LOST_PEER: [&str; 4] = ["link ", "unreachable", "peer lost", "lost peer"];
/// A message with this many lines repeats.
const REPEATS: usize = 3;

/// A message that stands out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LogFact {
    pub level: Level,
    /// The message of the first line.
    pub text: String,
    /// The nodes that logged it, in the order in which they first did.
    pub nodes: Vec<NodeId>,
    /// The number of its lines, on all nodes together.
    pub count: usize,
    pub first: Duration,
    /// The test's own fault, if the message appeared only after faults.
    pub follows: Option<Fault>,
    pub addresses: Vec<Address>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LogFacts {
    /// The most notable message comes first.
    pub shown: Vec<LogFact>,
    /// How many other messages stand out.
    pub left_out: usize,
}

/// What a message is compared with.
struct Context<'a> {
    nodes: HashMap<&'a str, &'a Standing>,
    /// How many of the nodes have printed anything.
    loggers: usize,
    faults: &'a [Fault],
    until: Duration,
}

/// The first field decides first, and the greatest rank is the most notable.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Any message before one that follows a fault.
    is_unprovoked: bool,
    /// Any message before one that healthy nodes would log, too.
    is_unusual: bool,
    points: u8,
    /// A cause comes before its consequences.
    first: Reverse<Duration>,
}

impl LogFacts {
    /// Ranks what `nodes` have logged up to `until`, the time of the failure.
    pub(super) fn of(nodes: &[Standing], output: &[Line], faults: &[Fault], until: Duration) -> Self {
        let by_name: HashMap<&str, &Standing> = nodes.iter().map(|node| (&*node.id.name, node)).collect();
        let has_logged =
            |node: &&Standing| output.iter().any(|it| it.kind == LineKind::Output && *it.node == *node.id.name);
        let context = Context { loggers: nodes.iter().filter(has_logged).count(), nodes: by_name, faults, until };
        let sorted = log_groups::sort(output.iter().map(|line| &*line.text));
        let messages = Message::all(output, &sorted, until, |line| context.nodes.contains_key(&*line.node));
        let mut ranked: Vec<_> =
            messages.iter().skip(messages.len().saturating_sub(RANKED)).filter_map(|it| context.rank(it)).collect();
        ranked.sort_by(|a, b| b.0.cmp(&a.0));
        let (all, provoked) = (ranked.len(), ranked.split_off(ranked.partition_point(|it| it.0.is_unprovoked)));
        ranked.truncate(SHOWN - provoked.len().min(AFTER_FAULTS));
        ranked.extend(provoked.into_iter().take(SHOWN - ranked.len()));
        let located = |(_, fact): (Rank, LogFact)| LogFact { addresses: addresses::find(&fact.text, nodes), ..fact };
        Self { left_out: all - ranked.len(), shown: ranked.into_iter().map(located).collect() }
    }
}

impl Context<'_> {
    /// Returns `None` for a message that does not stand out.
    fn rank(&self, message: &Message<'_>) -> Option<(Rank, LogFact)> {
        let (text, lines, mut seen) = (message.text(), &message.lines, HashSet::new());
        let nodes: Vec<&Standing> =
            lines.iter().filter(|it| seen.insert(&it.node)).map(|it| self.nodes[&*it.node]).collect();
        // Nodes lose their connections to a node that is down, for as long as it is down.
        let is_echo =
            is_lost_connection(&text) || mentions_timeout(&text) || LOST_PEER.iter().any(|words| text.contains(words));
        let is_of_boot = |line: &Line| {
            let boots = |node: &Standing| node.boots.iter().any(|boot| line.at <= boot.end && line.at >= boot.start);
            boots(self.nodes[&*line.node]) || is_echo && self.nodes.values().any(|node| boots(node))
        };
        let mut later = lines.iter().filter(|line| !is_of_boot(line)).peekable();
        let (first_later, is_alone) = (later.peek().map(|line| line.at), nodes.len() == 1 && self.loggers > 1);
        let follows = match first_later {
            Some(at) if later.all(|line| self.fault_before(line.at, is_echo).is_some()) => {
                self.fault_before(at, is_echo)
            }
            Some(_) => None,
            None => self.fault_before(message.first(), is_echo),
        };
        if first_later.is_none() && message.level < Level::Error && !is_alone && follows.is_none() {
            return None;
        }
        let repeaters = nodes.iter().filter(|node| repeats_since_boot(node, lines)).count();
        let is_old = lines.len() >= REPEATS && repeaters > 0;
        let is_of_restart = first_later.is_none() && follows.is_some();
        let is_new = is_of_restart || first_later == Some(message.first()) && !is_old;
        let is_recent = first_later.is_some() && message.last() + AFTERMATH / 2 >= self.until;
        let signs = [(is_new, 3), (message.level == Level::Error, 2), (is_alone, 2), (!is_echo, 1), (is_recent, 1)];
        let points = signs.iter().filter(|(holds, _)| *holds).map(|(_, points)| points).sum();
        // Healthy servers also repeat warnings, but they do so from their start, and on all nodes.
        let is_routine = repeaters == self.loggers && self.loggers > 1;
        let is_expected = is_echo && (follows.is_some() || first_later.is_none());
        let (is_unprovoked, is_unusual) = (follows.is_none(), !is_routine && !is_expected);
        let rank = Rank { is_unprovoked, is_unusual, points, first: Reverse(message.first()) };
        let (nodes, follows) = (nodes.iter().map(|node| node.id.clone()).collect(), follows.cloned());
        let (level, count, first) = (message.level, lines.len(), message.first());
        Some((rank, LogFact { level, text, nodes, count, first, follows, addresses: Vec::new() }))
    }

    /// The latest fault that a line at this time follows.
    fn fault_before(&self, at: Duration, is_echo: bool) -> Option<&Fault> {
        let earlier = &self.faults[..self.faults.partition_point(|fault| fault.at <= at)];
        earlier.iter().rfind(|fault| at <= if is_echo { fault.back_at } else { fault.end } + AFTERMATH)
    }
}

/// Whether a node has logged these lines since its first boot: it waited hardly longer for the first than for a later one.
fn repeats_since_boot(node: &Standing, lines: &[&Line]) -> bool {
    let times: Vec<Duration> = lines.iter().filter(|line| *line.node == *node.id.name).map(|line| line.at).collect();
    let booted = node.boots.first().map_or(Duration::ZERO, |boot| boot.end);
    times.windows(2).any(|pair| times[0].saturating_sub(booted) <= (pair[1] - pair[0]) * 5 / 4)
}
