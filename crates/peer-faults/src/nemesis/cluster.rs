//! What the faults act on, and which faults it can take.

use std::path::Path;

use peer_node::diag::error::Error;
use peer_runtime::origin::Peer;
use peer_runtime::scope::Scope;

use super::custom::Customs;
use super::damage;
use super::schedule::{Action, Step, Target};
use crate::network::{Net, NetFault};

pub(super) struct Cluster {
    pub(super) nodes: Vec<Peer>,
    pub(super) scope: Scope,
    pub(super) net: Option<Net>,
    pub(super) customs: Customs,
}

impl Cluster {
    /// Returns an error with the reason if the step cannot run on this cluster.
    pub(super) fn check(&self, Step { action, target, .. }: &Step) -> Result<(), String> {
        let size = self.nodes.len();
        let hit = match target {
            Target::Ranks(ranks) if ranks.iter().any(|rank| *rank >= size) => {
                return Err(format!("the nodes have the ranks 0 to {}", size - 1));
            }
            Target::Ranks(ranks) => ranks.len(),
            Target::All => size,
            Target::Role(_) => 1,
        };
        let omits_a_node = matches!(target, Target::Ranks(ranks) if (0..size).any(|rank| !ranks.contains(&rank)));
        Err(match action {
            Action::PowerOff | Action::TornPowerOff(_) | Action::DelaySyncs(_) if !self.has_disks() => {
                "add `disks` to `#[peer_test]`"
            }
            Action::Kill | Action::Pause | Action::PowerOff | Action::TornPowerOff(_) | Action::DelaySyncs(_) => {
                return Ok(());
            }
            Action::Custom(name) => return self.customs.named(name).map(drop),
            Action::Damage { pattern, .. } => return damage::pattern(pattern).and_then(|_| self.check_directories()),
            _ if self.net.is_none() => "add `network` to `#[peer_test]`",
            Action::Ring if ring_reach(size).is_none() => "a ring needs at least four nodes",
            Action::Ring if hit != size || omits_a_node => "a ring must list each rank once, or `all`",
            _ if size == 1 => "a network fault needs two nodes",
            Action::Isolate | Action::Partition | Action::Mute if hit == size => "this fault cannot hit all nodes",
            Action::Loss(share) if !(0.0..=1.0).contains(share) => "the share must be between 0 and 1",
            _ => return Ok(()),
        }
        .to_owned())
    }

    /// Checks that each node has a directory on this machine, in which no other node works.
    fn check_directories(&self) -> Result<(), String> {
        for node in &self.nodes {
            let name = node.handle.id().shown();
            if node.os_pid().is_none() {
                return Err(format!("`{name}` runs on another host, where the nemesis cannot damage files"));
            }
            let directory = node.handle.own_dir().ok_or_else(|| {
                format!(
                    "`{name}` has no directory of its own; add `own_dirs` to `#[peer_test]`, or `own_dir: true` to \
                     `ct_peer!`"
                )
            })?;
            let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
            let is_inside = |path: &Path| real(path).starts_with(real(directory));
            let shares =
                |other: &&Peer| !other.handle.is(&node.handle) && other.handle.working_dir().is_some_and(is_inside);
            if let Some(other) = self.nodes.iter().find(shares) {
                return Err(format!("`{name}` shares its directory with `{}`", other.handle.id().shown()));
            }
        }
        Ok(())
    }

    pub(super) fn has_disks(&self) -> bool {
        self.nodes.iter().all(|node| node.handle.has_disk())
    }

    /// Injects a network fault. The fault records its own time span on the report's timeline. Returns `None` if
    /// `action` is not a network fault.
    pub(super) async fn disturb_network(&self, action: &Action, hit: &[Peer]) -> Result<Option<NetFault>, Error> {
        let Some(net) = &self.net else { return Ok(None) };
        let others: Vec<Peer> =
            self.nodes.iter().filter(|node| !hit.iter().any(|it| it.handle.is(&node.handle))).cloned().collect();
        Ok(Some(match action {
            Action::Isolate => net.isolate(hit).await?,
            Action::Partition => net.partition([hit, &others]).await?,
            Action::Mute => net.cut(hit, &others).one_way().await?,
            Action::Ring => net.ring(hit, ring_reach(hit.len()).unwrap_or_default()).await?,
            Action::Delay(delay) => net.link(hit, &self.nodes).delay(*delay).await?,
            Action::Loss(share) => net.link(hit, &self.nodes).loss(*share).await?,
            Action::Kill | Action::Pause | Action::Custom(_) | Action::Damage { .. } => return Ok(None),
            Action::PowerOff | Action::TornPowerOff(_) | Action::DelaySyncs(_) => return Ok(None),
        }))
    }
}

/// Returns the fewest neighbours on either side with which a node of a ring reaches a majority, or `None` if it would
/// then reach all nodes.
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
            assert!(reached < nodes && 2 * reached > nodes && 2 * (reached - 2) <= nodes, "{nodes}");
        }
    }
}
