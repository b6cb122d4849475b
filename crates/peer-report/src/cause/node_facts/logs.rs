//! Chooses the logged errors and warnings that stand out.
//!
//! The set-up of a test is the control: it lasts until the test's last peer is first ready, and a
//! message that a program has logged by then is background. So is one that all of several nodes
//! with the same program keep repeating. The other messages are listed by their [`Kind`], and then
//! in the order in which they appeared, since a cause comes before its consequences. Rust's panics
//! are left to the ranking of causes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use peer_base::diag::node_id::NodeId;
use serde::Serialize;

use super::addresses::{self, Address};
use super::faults::Fault;
use super::messages::Message;
use super::sessions::{Sessions, has_mark};
use crate::facts::line::Line;
use crate::facts::standing::Standing;
use crate::foreign::log_groups;
use crate::foreign::log_lines::Level;

#[cfg(test)]
mod tests;

/// How many messages are shown.
const SHOWN: usize = 5;
/// A line follows a fault if it comes within this time of the fault's end.
const AFTERMATH: Duration = Duration::from_secs(2);

/// Why a message is listed. Only the first three kinds may begin a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Kind {
    New,
    /// It first appeared during a fault of the test, or just after it. The messages of the latest
    /// fault come first.
    AfterFault,
    /// It has been repeating since the set-up. That may be a harmless timer, or the retries of the
    /// first request.
    PeriodicError,
    PeriodicWarning,
    /// It is from the set-up, but most nodes with the same program lack it.
    Deviant,
    /// It is from a shared node, and does not show which test has caused it.
    OfAnyTest,
}

/// A message that stands out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LogFact {
    pub kind: Kind,
    pub level: Level,
    /// The message of the first line.
    pub text: String,
    /// The nodes that logged it, in the order in which they first did.
    pub nodes: Vec<NodeId>,
    /// The number of its lines, on all nodes together.
    pub count: usize,
    pub first: Duration,
    /// The time of the test's own fault that the first line follows.
    pub follows: Option<Duration>,
    pub addresses: Vec<Address>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LogFacts {
    pub shown: Vec<LogFact>,
    /// How many other messages stand out.
    pub left_out: usize,
}

impl LogFacts {
    /// Lists what the nodes have logged up to `until`, the time of the failure.
    pub(super) fn of(
        sessions: Sessions<'_>,
        output: &[Line],
        faults: &[Fault],
        until: Duration,
    ) -> Self {
        let nodes: HashMap<_, _> = sessions
            .nodes
            .iter()
            .map(|it| (&*it.id.name, (it, sessions.marks(it))))
            .collect();
        let set_up = sessions
            .nodes
            .iter()
            .filter(|node| !node.is_shared)
            .map(|node| node.ready_at)
            .max();
        let (sorted, mut all) = (
            log_groups::sort(output.iter().map(|line| &*line.text)),
            Vec::new(),
        );
        for Message { level, lines } in Message::all(output, &sorted, until, |line| {
            nodes.contains_key(&*line.node)
        }) {
            let mut parts = BTreeMap::<_, Vec<&Line>>::new();
            for line in lines {
                let (node, marks) = &nodes[&*line.node];
                let is_own = !node.is_shared || marks.iter().any(|mark| has_mark(&line.text, mark));
                parts.entry((&node.role, is_own)).or_default().push(line);
            }
            for ((role, is_own), lines) in parts {
                let (message, mut seen) = (Message { level, lines }, HashSet::new());
                let distinct = message.lines.iter().filter(|line| seen.insert(&line.node));
                let loggers = Vec::from_iter(distinct.map(|line| nodes[&*line.node].0));
                let (first, ready_at) = (
                    message.first(),
                    set_up.unwrap_or_default().max(loggers[0].ready_at),
                );
                let equal = nodes
                    .values()
                    .filter(|(node, _)| node.role == *role)
                    .count();
                let repeaters = loggers
                    .iter()
                    .filter(|node| repeats(node, &message, ready_at, until))
                    .count();
                let follows = faults
                    .iter()
                    .rfind(|it| (it.at..=it.back_at + AFTERMATH).contains(&first))
                    .map(|it| it.at);
                let kind = match () {
                    () if first < ready_at && is_own && loggers.len() * 2 < equal => Kind::Deviant,
                    () if first < ready_at || equal > 1 && repeaters == equal => continue,
                    () if !is_own => Kind::OfAnyTest,
                    () if repeaters > 0 && level == Level::Error => Kind::PeriodicError,
                    () if repeaters > 0 => Kind::PeriodicWarning,
                    () if follows.is_some() => Kind::AfterFault,
                    () => Kind::New,
                };
                let (nodes, count) = (
                    loggers.iter().map(|node| node.id.clone()).collect(),
                    message.lines.len(),
                );
                let text = message.with_fields();
                all.push(LogFact {
                    kind,
                    level,
                    text,
                    nodes,
                    count,
                    first,
                    follows,
                    addresses: Vec::new(),
                });
            }
        }
        all.sort_by_key(|it| {
            (
                it.kind,
                Reverse(it.follows.filter(|_| it.kind == Kind::AfterFault)),
                it.first,
            )
        });
        let left_out = all.drain(SHOWN.min(all.len())..).count();
        all.iter_mut()
            .for_each(|fact| fact.addresses = addresses::find(&fact.text, sessions.nodes));
        Self {
            shown: all,
            left_out,
        }
    }
}

/// Whether a node has logged a message at a steady pace for the whole time between `from` and
/// `until`.
fn repeats(node: &Standing, message: &Message<'_>, from: Duration, until: Duration) -> bool {
    let times = Vec::from_iter(
        message
            .lines
            .iter()
            .filter(|line| *line.node == *node.id.name)
            .map(|line| line.at),
    );
    let [first, .., last] = times[..] else {
        return false;
    };
    // A timer may log several lines at once. Retries with a back-off have most of their lines at
    // the beginning.
    let period = times
        .windows(2)
        .map(|pair| pair[1].abs_diff(pair[0]))
        .max()
        .unwrap_or_default();
    let is_steady = times.partition_point(|at| *at < (first + last) / 2) * 3 <= times.len() * 2;
    is_steady && first <= from + period * 5 / 4 && until <= last + period * 2
}
