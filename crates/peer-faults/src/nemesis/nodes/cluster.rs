//! What the faults act on, and which faults it can take.

use std::cmp::Reverse;
use std::path::Path;

use peer_node::diag::error::Error;
use peer_runtime::control::peer::Peer;
use peer_runtime::scope::Scope;

use super::{damage, triggers};
use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::custom::Customs;
use crate::nemesis::schedule::{Action, Event, Step, Target};
use crate::network::{Net, NetFault};

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Peer>,
    pub(crate) scope: Scope,
    pub(crate) net: Option<Net>,
    pub(in crate::nemesis) customs: Customs,
}

impl Cluster {
    /// Returns an error with the reason if the step cannot run on this cluster.
    pub(crate) fn check(
        &self,
        step @ Step {
            action,
            target,
            holders,
            ..
        }: &Step,
    ) -> Result<(), BadFault> {
        let size = self.nodes.len();
        let ranks = if let Target::Ranks(ranks) = target {
            &ranks[..]
        } else {
            &[]
        };
        if ranks
            .iter()
            .chain(holders.iter().map(|holder| &holder.rank))
            .any(|rank| *rank >= size)
        {
            return Err(BadFault::Rank { highest: size - 1 });
        }
        step.event()
            .map_or(Ok(()), |event| self.check_event(event))?;
        let hit = if *target == Target::All {
            size
        } else {
            ranks.len().max(1)
        };
        let omits_a_node = !ranks.is_empty() && (0..size).any(|rank| !ranks.contains(&rank));
        let addresses = by_address(&self.nodes).len();
        Err(BadFault::Rule(match action {
            Action::PowerOff | Action::TornPowerOff(_) | Action::DelaySyncs(_) => {
                return self.check_disks(target);
            }
            Action::Clock(fault) => {
                fault.check().map_err(BadFault::Clock)?;
                return self.check_devices(target, "clock", |node| node.handle.has_clock());
            }
            Action::Slow(share) if !(*share > 0.0 && *share < 1.0) => {
                "the share must be above 0 and below 1"
            }
            Action::Kill | Action::Pause | Action::Slow(_) => return Ok(()),
            Action::Custom(name) => return self.customs.named(name).map(drop),
            Action::Damage { pattern, .. } => {
                return damage::pattern(pattern).and_then(|_| self.check_directories());
            }
            _ if self.net.is_none() => "add `network` to `#[peer_test]`",
            Action::Ring if ring_reach(addresses).is_none() => {
                "a ring needs at least four nodes with different addresses"
            }
            Action::Ring if hit != size || omits_a_node => {
                "a ring must list each rank once, or `all`"
            }
            _ if size == 1 => "a network fault needs two nodes",
            Action::Partition | Action::Mute if addresses == 1 => {
                "this fault needs two nodes with different addresses"
            }
            Action::Isolate | Action::Partition | Action::Mute if hit == size => {
                "this fault cannot hit all nodes"
            }
            Action::Loss(share) if !(0.0..=1.0).contains(share) => {
                "the share must be between 0 and 1"
            }
            _ => return Ok(()),
        }))
    }

    fn check_event(&self, event: &Event) -> Result<(), BadFault> {
        match event {
            Event::Line(text) if text.trim().is_empty() || text.contains(['\n', '\r']) => {
                Err(BadFault::TriggerText(text.clone()))
            }
            Event::Line(_) => Ok(()),
            Event::Sync(_, pattern) => {
                triggers::pattern(pattern).and_then(|_| self.check_disks(&Target::Source))
            }
        }
    }

    fn check_disks(&self, target: &Target) -> Result<(), BadFault> {
        self.check_devices(target, "disk", |node| node.handle.has_disk())
    }

    /// Checks that the target's nodes have the start option `device`. A role or an event may select
    /// any node, so one such node is enough for them.
    fn check_devices(
        &self,
        target: &Target,
        device: &'static str,
        has_it: fn(&Peer) -> bool,
    ) -> Result<(), BadFault> {
        if !self.nodes.iter().any(has_it) {
            return Err(BadFault::NoDevices { device });
        }
        let is_hit = |rank| {
            *target == Target::All
                || matches!(target, Target::Ranks(ranks) if ranks.contains(&rank))
        };
        match self
            .nodes
            .iter()
            .enumerate()
            .find(|(rank, node)| is_hit(*rank) && !has_it(node))
        {
            Some((rank, node)) => Err(BadFault::NoDevice {
                node: name(node),
                rank,
                device,
            }),
            None => Ok(()),
        }
    }

    pub(crate) fn rank_of(&self, node: &Peer) -> Option<usize> {
        self.nodes
            .iter()
            .position(|known| known.handle.is_same_peer(&node.handle))
    }

    /// Checks that each node has a directory on this machine, in which no other node works.
    fn check_directories(&self) -> Result<(), BadFault> {
        for node in &self.nodes {
            if node.os_pid().is_none() {
                return Err(BadFault::OtherHost { node: name(node) });
            }
            let directory = node
                .handle
                .own_dir()
                .ok_or_else(|| BadFault::NoDirectory { node: name(node) })?;
            let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
            let is_inside = |path: &Path| real(path).starts_with(real(directory));
            let shares = |other: &&Peer| {
                !other.handle.is_same_peer(&node.handle)
                    && other.handle.working_dir().is_some_and(is_inside)
            };
            if let Some(other) = self.nodes.iter().find(shares) {
                return Err(BadFault::SharedDirectory {
                    node: name(node),
                    other: name(other),
                });
            }
        }
        Ok(())
    }

    pub(crate) fn has_disks(&self) -> bool {
        self.nodes.iter().all(|node| node.handle.has_disk())
    }

    /// Injects a network fault. The fault records its own time span on the report's timeline.
    /// Returns `None` if `action` is not a network fault.
    pub(super) async fn disturb_network(
        &self,
        action: &Action,
        hit: &[Peer],
    ) -> Result<Option<NetFault>, Error> {
        let Some(net) = &self.net else {
            return Ok(None);
        };
        let sides = || self.sides(hit);
        Ok(Some(match action {
            Action::Isolate => net.isolate(hit).await?,
            Action::Partition => net.partition(sides()).await?,
            Action::Mute => {
                let [muted, others] = sides();
                net.cut(muted, others).one_way().await?
            }
            Action::Ring => {
                let ring: Vec<Peer> = by_address(hit)
                    .into_iter()
                    .map(|nodes| nodes[0].clone())
                    .collect();
                net.ring(&ring, ring_reach(ring.len()).unwrap_or_default())
                    .await?
            }
            Action::Delay(delay) => net.link(hit, &self.nodes).delay(*delay).await?,
            Action::Loss(share) => net.link(hit, &self.nodes).loss(*share).await?,
            Action::Kill
            | Action::Pause
            | Action::Slow(_)
            | Action::Custom(_)
            | Action::Damage { .. } => {
                return Ok(None);
            }
            Action::PowerOff
            | Action::TornPowerOff(_)
            | Action::DelaySyncs(_)
            | Action::Clock(_) => return Ok(None),
        }))
    }

    /// Returns the nodes in `hit`, and the others. The network cannot separate nodes that share an
    /// address. If `hit` would, its side takes whole addresses, those with most of its nodes first,
    /// and at most half of all addresses.
    fn sides(&self, hit: &[Peer]) -> [Vec<Peer>; 2] {
        let outsiders = hit.iter().filter(|node| self.rank_of(node).is_none());
        let all: Vec<Peer> = self.nodes.iter().chain(outsiders).cloned().collect();
        let is_hit = |node: &&&Peer| hit.iter().any(|it| it.handle.is_same_peer(&node.handle));
        let mut addresses: Vec<_> = by_address(&all)
            .into_iter()
            .map(|it| (it.iter().filter(is_hit).count(), it))
            .collect();
        addresses.sort_by_key(|(count, _)| Reverse(*count));
        let mut size = addresses.iter().filter(|(count, _)| *count > 0).count();
        if addresses[..size]
            .iter()
            .any(|(count, nodes)| *count < nodes.len())
        {
            size = size.min(addresses.len() / 2);
        }
        let side = |addresses: &[(usize, Vec<&Peer>)]| {
            addresses
                .iter()
                .flat_map(|it| &it.1)
                .copied()
                .cloned()
                .collect()
        };
        [side(&addresses[..size]), side(&addresses[size..])]
    }
}

fn name(node: &Peer) -> String {
    node.handle.id().display_name().to_owned()
}

/// Groups the nodes that share an address, in the order of their first node.
fn by_address(nodes: &[Peer]) -> Vec<Vec<&Peer>> {
    let mut groups: Vec<Vec<&Peer>> = Vec::new();
    for node in nodes {
        let endpoint = node.options().endpoint();
        match groups
            .iter_mut()
            .find(|group| endpoint.is_some() && group[0].options().endpoint() == endpoint)
        {
            Some(group) => group.push(node),
            None => groups.push(vec![node]),
        }
    }
    groups
}

/// Returns the fewest neighbours on either side with which a node of a ring reaches a majority, or
/// `None` if it would then reach all nodes.
fn ring_reach(nodes: usize) -> Option<usize> {
    let reach = (nodes / 2).div_ceil(2);
    (2 * reach + 1 < nodes && reach > 0).then_some(reach)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_of_a_ring_reaches_a_bare_majority() {
        assert_eq!([1, 2, 3].map(ring_reach), [None; 3]);
        for nodes in 4..100 {
            let reached = 2 * ring_reach(nodes).unwrap() + 1;
            assert!(
                reached < nodes && 2 * reached > nodes && 2 * (reached - 2) <= nodes,
                "{nodes}"
            );
        }
    }
}
