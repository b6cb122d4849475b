//! Collects the status of each peer that a failed test may have used.

use peer_report::facts::standing::Standing;
use peer_report::report::Nodes;
use peer_runtime::scope::Scope;

use super::peer_snapshots::PeerSnapshots;
use crate::context::selection::TestFilter;
use crate::context::{concurrent, runner};

/// Returns the status of `peers`, and of the `fixture_nodes` of shared functions and shared hooks.
pub(super) fn collect(
    scope: &Scope,
    peers: &PeerSnapshots,
    fixture_nodes: &Nodes,
) -> Vec<Standing> {
    let since = scope.started_at();
    let servers = scope.shared_servers().processes;
    let may_have_plain_tests =
        !TestFilter::of_this_process().is_one_test() && runner::has_libtest();
    // A peer that the test does not own counts as shared only if another test ran at the same time.
    let is_shared =
        concurrent::has_overlapped_other_test(scope.test_started_at(), may_have_plain_tests);

    let mut statuses = Vec::new();
    for peer in &peers.own {
        statuses.push(peer.node_status(since));
    }
    for peer in &peers.of_groups {
        statuses.push(Standing {
            is_shared,
            ..peer.node_status(since)
        });
    }

    // Perhaps the test does not use the peers of other tests, so their absence and their stops say
    // nothing about its failure.
    for peer in &peers.shared {
        statuses.push(Standing {
            is_shared,
            absence: None,
            stops: Vec::new(),
            ..peer.node_status(since)
        });
    }

    for (node, _) in fixture_nodes.all() {
        // For this test, a shared server is ready from the moment at which the test got it.
        let ready_at = servers
            .get(&*node.id.name)
            .map(|server| server.received_at.saturating_duration_since(since));
        statuses.push(Standing {
            // Nextest runs the other tests in other processes.
            is_shared: is_shared || runner::is_nextest(),
            ready_at: ready_at.unwrap_or_default(),
            ..Standing::of(node.id.clone())
        });
    }

    let readings = &peers.readings;
    for status in &mut statuses {
        let name = &*status.id.name;
        status.limits = readings.limits.get(name).cloned();
        status.processes = readings.processes.get(name).cloned().unwrap_or_default();
    }
    statuses
}
