//! Collects what only the bundle of a failed attempt shows.

use std::time::{Instant, SystemTime};

use peer_inspect::Connection;
use peer_report::facts::timeline::TestActivity;
use peer_report::report::Attempt;
use peer_runtime::scope::Attachment;
use peer_runtime::snapshot::Snapshot;

use super::peers::Peers;
use crate::bundle::{self, Files};

/// `attempt` must describe `peers` already.
pub(super) fn add(
    attempt: &mut Attempt,
    peers: &Peers,
    files: Option<&Files>,
    attachments: &[Attachment],
) {
    let Attempt {
        bundle: facts,
        nodes,
        took,
        ..
    } = attempt;
    let since = peers.since.unwrap_or_else(Instant::now);
    let time = |at: Instant| at.saturating_duration_since(since);
    facts.started = Some(SystemTime::now() - peers.since.map_or(*took, |since| since.elapsed()));
    (facts.stacks, facts.awaits) = (peers.stacks.nodes(), peers.awaits.clone());
    for hung in peers.all().filter_map(Snapshot::hung_stacks) {
        if facts.stacks.iter().all(|stacks| stacks.node != hung.node) {
            facts.stacks.push(hung);
        }
    }
    facts.attachments = attachments.iter().map(|(name, _)| name.clone()).collect();
    for Connection {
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
        .map(|it| (&it.entries[..], &it.cores[..]))
        .unwrap_or_default();
    facts.files = entries.to_vec();
    for (node, peer) in nodes
        .own
        .iter_mut()
        .chain(&mut nodes.of_groups)
        .chain(&mut nodes.shared)
        .zip(peers.listed())
    {
        let footprint = peer.footprint();
        (node.activities, node.is_foreign) = (peer.activities(since), !footprint.is_of_workspace);
        node.limits = peers.readings.limits.get(peer.name()).cloned();
        facts.cores.extend(bundle::cores::find(&footprint, seen));
    }
}
