//! The distinct errors that nodes have logged.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use peer_base::diag::node_id::NodeId;
use peer_base::util::{sort, truncate};
use serde::Serialize;

use crate::facts::line::{Line, LineKind};
use crate::foreign::log_lines;
use crate::foreign::printed_panic::printed_location;

/// How many of the earliest distinct errors are kept. The latest error is kept in addition.
const FIRST: usize = 2;
/// The maximum length of a message, in bytes.
const LONGEST: usize = 200;

/// Lines that report the same error, apart from times, ports and ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ErrorLine {
    /// The message of the first line.
    pub text: String,
    /// The nodes that logged the error, in the order in which they first logged it.
    pub nodes: Vec<NodeId>,
    /// How many times the error was logged, on all nodes together.
    pub count: usize,
    /// When the error was first logged, measured from the start of the attempt.
    pub first: Duration,
    pub last: Duration,
}

/// The earliest few distinct errors that the nodes logged, and the latest error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ErrorLines {
    /// The errors to show, in the order in which they were first logged.
    pub kept: Vec<ErrorLine>,
    /// How many distinct errors are omitted from `kept`.
    pub left_out: usize,
}

impl ErrorLines {
    /// Finds the errors that `nodes` printed up to `until`, the time of the failure.
    pub fn of(nodes: &[NodeId], output: &[Line], until: Duration) -> Self {
        let mut all = distinct(nodes, output, until);
        let others = all.split_off(FIRST.min(all.len()));
        let left_out = others.len().saturating_sub(1);
        all.extend(others.into_iter().max_by_key(|error| error.last));
        Self { kept: all, left_out }
    }
}

fn distinct(nodes: &[NodeId], output: &[Line], until: Duration) -> Vec<ErrorLine> {
    let nodes: HashMap<&str, &NodeId> = nodes.iter().map(|node| (&*node.name, node)).collect();
    // Skip panic messages, because the report shows panics separately. A panic's message is the line after its
    // location.
    let mut panicking = HashSet::new();
    let printed = output.iter().filter(|line| line.at <= until && line.kind == LineKind::Output).filter(|line| {
        let is_message = !panicking.is_empty() && panicking.remove(&line.node);
        panicking.extend(printed_location(&line.text).map(|_| &line.node));
        !is_message
    });
    let mut lines: Vec<(Duration, &NodeId, String)> = printed
        .filter_map(|line| Some((line.at, *nodes.get(&*line.node)?, log_lines::error_message(&line.text)?)))
        .collect();
    // Sort by time, because `output` lists the lines of a group's nodes after the lines of the test's own nodes.
    sort::by_key(&mut lines, |(at, ..)| *at);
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
