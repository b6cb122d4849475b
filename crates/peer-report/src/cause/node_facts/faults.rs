//! What the test has done to its nodes: stops, kills, restarts, signals, and faults of networks,
//! disks and clocks.

use std::time::Duration;

use peer_base::diag::node_id::NodeId;
use peer_base::util::sort;
use serde::Serialize;

use crate::facts::line::{Line, LineKind};
use crate::facts::node_status::NodeStatus;
use crate::facts::timeline::BandSpan;

/// A fault that the test has injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FaultFact {
    /// `None` if `text` names the nodes.
    pub node: Option<NodeId>,
    pub text: String,
    /// When the fault began, measured from the start of the attempt.
    pub at: Duration,
}

/// Returns the faults that began up to `failed_at`, oldest first.
pub(super) fn find_all(
    nodes: &[NodeStatus],
    output: &[Line],
    bands: &[BandSpan],
    failed_at: Duration,
) -> Vec<FaultFact> {
    let mut faults = Vec::new();

    for line in output.iter().filter(|line| line.kind == LineKind::Fault) {
        if let Some(node) = nodes.iter().find(|node| *node.id.name == *line.node) {
            faults.push(FaultFact {
                node: Some(node.id.clone()),
                text: line.note_text().to_owned(),
                at: line.at,
            });
        }
    }

    for node in nodes {
        for &stopped_at in &node.stop_times {
            faults.push(FaultFact {
                node: Some(node.id.clone()),
                text: "stopped".to_owned(),
                at: stopped_at,
            });
        }
    }

    for band in bands {
        faults.push(FaultFact {
            node: None,
            text: band.text.clone(),
            at: band.at,
        });
    }

    faults.retain(|fault| fault.at <= failed_at);
    sort::by_key(&mut faults, |fault| fault.at);
    faults
}
