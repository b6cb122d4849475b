//! Notable facts about the nodes of a failed test, whatever program they run: resource limits that they are close to,
//! and errors that they have logged. These facts do not blame any node.

mod error_lines;
mod pressure;

use std::collections::HashMap;
use std::time::Duration;

use peer_base::diag::node_id::NodeId;
use peer_base::util::sort;
use serde::Serialize;

pub use self::error_lines::{ErrorLine, ErrorLines};
pub use self::pressure::Pressure;
use crate::facts::limits::Limits;
use crate::facts::line::Line;

/// The resource usage and the limits of each node that ran on this machine, keyed by node name.
pub type Readings = HashMap<String, Limits>;

/// The notable facts about the nodes of a test. Healthy nodes have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct NodeFacts {
    /// Each kind of resource pressure, with the nodes that are under it. Pressures that have reached a limit come
    /// first.
    pub pressures: Vec<(Pressure, Vec<NodeId>)>,
    pub errors: ErrorLines,
}

impl NodeFacts {
    /// Finds the facts about `nodes` in their resource readings and in their output up to `until`, the time of the
    /// failure.
    pub fn of(readings: &Readings, nodes: &[NodeId], output: &[Line], until: Duration) -> Self {
        let mut pressures: Vec<(Pressure, Vec<NodeId>)> = Vec::new();
        for node in nodes {
            let Some(pressure) = readings.get(&*node.name).and_then(Pressure::of) else { continue };
            match pressures.iter_mut().find(|(other, _)| *other == pressure) {
                Some((_, nodes)) => nodes.push(node.clone()),
                None => pressures.push((pressure, vec![node.clone()])),
            }
        }
        sort::by_key(&mut pressures, |(pressure, _)| !pressure.is_at_limit());
        Self { pressures, errors: ErrorLines::of(nodes, output, until) }
    }

    pub fn is_empty(&self) -> bool {
        self.pressures.is_empty() && self.errors.kept.is_empty()
    }

    /// The first node that has run out of file descriptors, or has reached one of its own memory limits.
    pub fn has_exhausted(&self) -> Option<&NodeId> {
        self.pressures.iter().find(|(pressure, _)| pressure.is_at_limit())?.1.first()
    }
}
