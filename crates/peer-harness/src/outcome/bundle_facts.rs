//! Collects what only the bundle of a failed attempt shows.

use std::time::{Instant, SystemTime};

use peer_inspect::ObservedConnection;
use peer_report::facts::timeline::TestActivity;
use peer_report::report::Attempt;
use peer_runtime::scope::BundleAttachment;
use peer_runtime::snapshot::PeerSnapshot;

use super::peer_snapshots::PeerSnapshots;
use crate::bundle::{self, StagedNodeFiles};

/// `attempt` must describe `peers` already.
pub(super) fn add(
    attempt: &mut Attempt,
    peers: &PeerSnapshots,
    files: Option<&StagedNodeFiles>,
    attachments: &[BundleAttachment],
) {
    let Attempt {
        bundle: facts,
        nodes,
        took,
        ..
    } = attempt;
    let since = peers.attempt_started_at.unwrap_or_else(Instant::now);
    let time = |at: Instant| at.saturating_duration_since(since);
    facts.started = Some(
        SystemTime::now()
            - peers
                .attempt_started_at
                .map_or(*took, |since| since.elapsed()),
    );
    (facts.stacks, facts.awaits) = (peers.stacks.nodes(), peers.suspended_functions.clone());
    for hung in peers
        .own_and_group_peers()
        .filter_map(PeerSnapshot::hung_stacks)
    {
        if facts.stacks.iter().all(|stacks| stacks.node != hung.node) {
            facts.stacks.push(hung);
        }
    }
    facts.attachments = attachments.iter().map(|(name, _)| name.clone()).collect();
    for ObservedConnection {
        node,
        port,
        seen: [first, last],
        unanswered_since,
    } in peers.stacks.connections()
    {
        let (at, unanswered) = (
            time(unanswered_since.map_or(*first, |sent| sent.min(*first))),
            unanswered_since.map(time),
        );
        let (node, took) = (node.clone(), time(*last).saturating_sub(at));
        facts
            .test
            .extend((*last >= since).then_some(TestActivity::Connection {
                at,
                took,
                node,
                port: *port,
                unanswered,
            }));
    }
    let (entries, seen) = files
        .map(|it| (&it.entries[..], &it.core_files[..]))
        .unwrap_or_default();
    facts.files = entries.to_vec();
    for (node, peer) in nodes
        .own
        .iter_mut()
        .chain(&mut nodes.of_groups)
        .chain(&mut nodes.shared)
        .zip(peers.all_in_report_order())
    {
        let footprint = peer.file_search_info();
        (node.activities, node.is_foreign) = (peer.activities(since), !footprint.is_from_workspace);
        node.limits = peers.readings.limits.get(peer.name()).cloned();
        facts
            .cores
            .extend(bundle::core_files::find(&footprint, seen));
    }
}
