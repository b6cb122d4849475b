//! The distinct errors that nodes have logged.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use crate::diag::foreign::log_lines;
use crate::diag::foreign::printed_panic::printed_location;
use crate::diag::node_id::NodeId;
use crate::scope::Line;
use crate::util::truncate;

/// How many of the first errors are kept, besides the last one.
const FIRST: usize = 2;
/// The longest message, in bytes.
const LONGEST: usize = 200;

/// Lines that report the same error, apart from times, ports and ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ErrorLine {
    /// The message of the first line.
    pub(crate) text: String,
    /// In the order of their first lines.
    pub(crate) nodes: Vec<NodeId>,
    /// The lines of all these nodes.
    pub(crate) count: usize,
    /// Since the attempt began.
    pub(crate) first: Duration,
    pub(crate) last: Duration,
}

/// The first errors and the last one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ErrorLines {
    /// In the order of their first lines.
    pub(crate) kept: Vec<ErrorLine>,
    /// How many other distinct errors there are.
    pub(crate) left_out: usize,
}

impl ErrorLines {
    /// Finds the errors that `nodes` have printed `until` the failure.
    pub(crate) fn of(nodes: &[NodeId], output: &[Line], until: Duration) -> Self {
        let mut all = distinct(nodes, output, until);
        let others = all.split_off(FIRST.min(all.len()));
        let left_out = others.len().saturating_sub(1);
        all.extend(others.into_iter().max_by_key(|error| error.last));
        Self { kept: all, left_out }
    }
}

fn distinct(nodes: &[NodeId], output: &[Line], until: Duration) -> Vec<ErrorLine> {
    let nodes: HashMap<&str, &NodeId> = nodes.iter().map(|node| (&*node.name, node)).collect();
    // A report has the panics elsewhere. Their message is the line after their location.
    let mut panicking = HashSet::new();
    let printed = output.iter().filter(|line| line.at <= until && !line.is_note()).filter(|line| {
        let is_message = !panicking.is_empty() && panicking.remove(&line.node);
        panicking.extend(printed_location(&line.text).map(|_| &line.node));
        !is_message
    });
    let mut lines: Vec<(Duration, &NodeId, String)> = printed
        .filter_map(|line| Some((line.at, *nodes.get(&*line.node)?, log_lines::error_message(&line.text)?)))
        .collect();
    // The lines of a group's nodes follow those of the test's own.
    lines.sort_by_key(|(at, ..)| *at);
    let (mut errors, mut positions) = (Vec::new(), HashMap::new());
    for (at, node, message) in lines {
        let position = *positions.entry(log_lines::pattern(&message)).or_insert_with(|| {
            errors.push(ErrorLine { text: shortened(&message), nodes: Vec::new(), count: 0, first: at, last: at });
            errors.len() - 1
        });
        let error = &mut errors[position];
        (error.count, error.last) = (error.count + 1, at);
        if !error.nodes.contains(node) {
            error.nodes.push(node.clone());
        }
    }
    errors
}

fn shortened(message: &str) -> String {
    let start = truncate::start(message, LONGEST);
    if start.len() < message.len() { format!("{start} ..") } else { start.to_owned() }
}
