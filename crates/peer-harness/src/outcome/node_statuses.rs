//! Collects the status of each peer that a failed test may have used.

use peer_base::diag::node_id::NodeId;
use peer_report::cause::evidence::{Evidence, PeerRelation};
use peer_report::facts::node_status::{NodeFailure, NodeStatus};
use peer_report::report::AttemptPeers;
use peer_runtime::facade::scope::Scope;

use super::peer_snapshots::PeerSnapshots;
use crate::context::selection::TestFilter;
use crate::context::{concurrent, runner};

/// Returns the status of `peers`, and of the `shared_nodes` of shared functions and shared hooks.
pub(super) fn collect(
    scope: &Scope,
    peers: &PeerSnapshots,
    shared_nodes: &AttemptPeers,
    evidence: &Evidence,
) -> Vec<NodeStatus> {
    let since = scope.started_at();
    let servers = scope.shared_servers().processes;
    // A peer that the test does not own counts as shared only if another test ran at the same time.
    let is_shared = has_company(scope);

    let mut statuses = Vec::new();
    for peer in &peers.own {
        statuses.push(peer.node_status(since));
    }
    for peer in &peers.of_groups {
        statuses.push(NodeStatus {
            is_shared,
            ..peer.node_status(since)
        });
    }

    // Perhaps the test does not use the peers of other tests, so their absence and their stops say
    // nothing about its failure.
    for peer in &peers.shared {
        statuses.push(NodeStatus {
            is_shared,
            absence: None,
            stop_times: Vec::new(),
            ..peer.node_status(since)
        });
    }

    for node in shared_nodes.all() {
        // For this test, a shared server is ready from the moment at which the test got it.
        let ready_at = servers
            .get(&*node.id.name)
            .map(|server| server.received_at.saturating_duration_since(since));
        statuses.push(NodeStatus {
            // Nextest runs the other tests in other processes.
            is_shared: is_shared || runner::is_nextest(),
            ready_at: ready_at.unwrap_or_default(),
            failure: (!node.has_started).then_some(NodeFailure::FailedStart),
            ..NodeStatus::new(node.id.clone())
        });
    }

    let readings = &peers.readings;
    for status in &mut statuses {
        let name = &*status.id.name;
        status.limits = readings.limits.get(name).cloned();
        status.processes = readings.processes.get(name).cloned().unwrap_or_default();
        status.failure = status.failure.or_else(|| find_node_failure(name, evidence));
    }
    statuses
}

/// Marks the peers as failed whose crashes the test has not noticed.
pub(super) fn mark_crashed(
    statuses: &mut [NodeStatus],
    scope: &Scope,
    shared_nodes: &AttemptPeers,
) {
    let exits = scope.incidents().linked_exits();
    let own = exits.iter().filter(|exit| exit.is_unobserved_crash());
    let shared = shared_nodes.all().filter(|node| node.crash.is_some());

    let mut crashed_names: Vec<&str> = own.map(|exit| &*exit.node).collect();
    crashed_names.extend(shared.map(|node| &*node.id.name));
    for status in statuses {
        if crashed_names.contains(&&*status.id.name) {
            status.failure.get_or_insert(NodeFailure::Exit);
        }
    }
}

/// Whether another test of this process has run at the same time as that of `scope`.
fn has_company(scope: &Scope) -> bool {
    let may_have_plain_tests =
        !TestFilter::of_this_process().is_one_test() && runner::has_libtest();
    concurrent::has_overlapped_other_test(scope.test_started_at(), may_have_plain_tests)
}

fn find_node_failure(name: &str, evidence: &Evidence) -> Option<NodeFailure> {
    let is_node = |node: &NodeId| *node.name == *name;
    let symptom = &evidence.symptom;
    if symptom.failed_starts.iter().any(is_node) {
        return Some(NodeFailure::FailedStart);
    }

    // `exits` lacks an exit that the test has received as the error with which it fails.
    let is_in_failure = symptom.down_node.as_ref().is_some_and(is_node);
    let has_exited = evidence
        .exits
        .iter()
        .any(|exit| exit.relation != PeerRelation::Expected && is_node(&exit.node));
    (is_in_failure || has_exited).then_some(NodeFailure::Exit)
}
