//! Collects the standing of each peer that a failed test may have used.

use peer_report::facts::standing::Standing;
use peer_report::report::Nodes;
use peer_runtime::scope::Scope;

use super::peer_snapshots::PeerSnapshots;
use crate::context::selection::TestFilter;
use crate::context::{concurrent, runner};

/// `hosted` has the peers of shared functions and shared hooks.
pub(super) fn collect(scope: &Scope, peers: &PeerSnapshots, hosted: &Nodes) -> Vec<Standing> {
    let (since, servers) = (scope.started_at(), scope.shared_servers().processes);
    let is_shared = concurrent::has_overlapped_other_test(
        scope.test_started_at(),
        !TestFilter::of_this_process().is_one_test() && runner::has_libtest(),
    );
    let own = peers.own.iter().map(|peer| peer.node_status(since));
    let of_groups = peers.of_groups.iter().map(|peer| Standing {
        is_shared,
        ..peer.node_status(since)
    });
    // The test may not use the peers of other tests, so their absence and their stops say nothing.
    let of_others = peers.shared.iter().map(|peer| Standing {
        is_shared,
        absence: None,
        stops: Vec::new(),
        ..peer.node_status(since)
    });
    let hosted = hosted.all().map(|(node, _)| Standing {
        // Nextest runs the other tests in other processes.
        is_shared: is_shared || runner::is_nextest(),
        ready_at: servers
            .get(&*node.id.name)
            .map(|(_, at)| at.saturating_duration_since(since))
            .unwrap_or_default(),
        ..Standing::of(node.id.clone())
    });
    let with_readings = |node: Standing| Standing {
        limits: peers.readings.limits.get(&*node.id.name).cloned(),
        processes: peers
            .readings
            .processes
            .get(&*node.id.name)
            .cloned()
            .unwrap_or_default(),
        ..node
    };
    own.chain(of_groups)
        .chain(of_others)
        .chain(hosted)
        .map(with_readings)
        .collect()
}
