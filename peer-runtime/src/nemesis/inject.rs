//! Injects and heals a single fault.

use std::sync::Arc;

use peer_base::util::io_thread::{self, Pending};
use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;

use super::schedule::{Action, Step, Target};
use crate::diag::fault_band::FaultBand;
use crate::disk::PowerLoss;
use crate::origin::Peer;
use crate::scope::Scope;
use crate::scope::network::{Net, NetFault};

/// The nodes and the network that the faults act on.
pub(super) struct Cluster {
    pub(super) nodes: Vec<Peer>,
    pub(super) scope: Scope,
    pub(super) net: Option<Net>,
    /// What the power losses so far have found. `None` until the first power loss.
    pub(super) losses: Arc<Mutex<Option<Losses>>>,
}

/// What the power losses so far have found: whether any affected node had files, and whether any had synced.
#[derive(Clone, Copy, Default)]
pub(super) struct Losses {
    pub(super) had_files: bool,
    pub(super) had_syncs: bool,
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
        Err(match action {
            Action::PowerOff | Action::TornPowerOff(_) | Action::DelaySyncs(_) if !self.has_disks() => {
                "add `disks` to `#[peer_test]`"
            }
            Action::Kill | Action::Pause | Action::PowerOff | Action::TornPowerOff(_) | Action::DelaySyncs(_) => {
                return Ok(());
            }
            _ if self.net.is_none() => "add `network` to `#[peer_test]`",
            _ if size == 1 => "a network fault needs two nodes",
            Action::Isolate | Action::Partition | Action::Mute if hit == size => "this fault cannot hit all nodes",
            Action::Loss(share) if !(0.0..=1.0).contains(share) => "the share must be between 0 and 1",
            _ => return Ok(()),
        }
        .to_owned())
    }

    fn rank(&self, node: &Peer) -> u64 {
        self.nodes.iter().take_while(|other| !other.is(node)).count() as u64
    }

    pub(super) fn has_disks(&self) -> bool {
        self.nodes.iter().all(Peer::has_disk)
    }

    /// Injects the fault into the nodes in `hit`, waits for `lasting`, and heals the fault. Returns false if all those
    /// nodes were down.
    pub(super) async fn inject(&self, step: &Step, hit: &[Peer], lasting: impl Future) -> Result<bool, Error> {
        let Some(fault) = self.of_network(step.action, hit).await? else {
            return self.of_nodes(step, hit, lasting).await;
        };
        lasting.await;
        fault.heal().await.map(|()| true)
    }

    /// Injects a network fault. The fault records its own time span on the report's timeline. Returns `None` if
    /// `action` is not a network fault.
    async fn of_network(&self, action: Action, hit: &[Peer]) -> Result<Option<NetFault>, Error> {
        let Some(net) = &self.net else { return Ok(None) };
        let others: Vec<Peer> = self.nodes.iter().filter(|node| !hit.iter().any(|it| it.is(node))).cloned().collect();
        Ok(Some(match action {
            Action::Isolate => net.isolate(hit).await?,
            Action::Partition => net.partition([hit, &others]).await?,
            Action::Mute => net.cut(hit, &others).one_way().await?,
            Action::Delay(delay) => net.link(hit, &self.nodes).delay(delay).await?,
            Action::Loss(share) => net.link(hit, &self.nodes).loss(share).await?,
            Action::Kill | Action::Pause | Action::PowerOff | Action::TornPowerOff(_) | Action::DelaySyncs(_) => {
                return Ok(None);
            }
        }))
    }

    async fn of_nodes(
        &self,
        Step { action, target, .. }: &Step,
        hit: &[Peer],
        lasting: impl Future,
    ) -> Result<bool, Error> {
        // Skip the nodes that have exited or that the workload has stopped, so that they stay down.
        let hit: &Vec<_> = &hit.iter().filter(|node| !node.current().life.is_down()).cloned().collect();
        if hit.is_empty() {
            return Ok(false);
        }
        let names: Vec<_> = hit.iter().map(|node| node.id().name.to_string()).collect();
        let shown = hit.iter().map(|node| node.id().shown()).collect::<Vec<_>>().join(", ");
        let text = match target {
            Target::All => format!("{action} all"),
            Target::Ranks(_) => format!("{shown}: {action}"),
            Target::Role(role) => format!("{shown}: {action} {role}"),
        };
        let band = FaultBand::begin(text, names);
        // A disk fault records its own time span on the report's timeline, so only kills and pauses are added here.
        if matches!(action, Action::Kill | Action::Pause) {
            self.scope.add_band(&band);
        }
        let (struck, begun) =
            at_once(hit, |node| begin(*action, self.rank(&node), node, Arc::clone(&self.losses))).await;
        if begun.is_ok() {
            lasting.await;
        }
        let (_, ended) = at_once(&struck, |node| end(*action, node)).await;
        band.end();
        begun.and(ended).map(|()| !struck.is_empty())
    }
}

async fn begin(action: Action, rank: u64, node: Peer, losses: Arc<Mutex<Option<Losses>>>) -> Result<(), Error> {
    let record = |loss: PowerLoss| {
        let mut losses = losses.lock();
        let losses = losses.get_or_insert_default();
        losses.had_files |= loss.had_files();
        losses.had_syncs |= loss.has_synced;
    };
    match action {
        Action::Pause => node.pause().await,
        Action::PowerOff => node.power_off().await.map(record),
        Action::TornPowerOff(seed) => node.disk().power_off(Some(seed.wrapping_add(rank))).await.map(record),
        Action::DelaySyncs(delay) => node.disk().delay_syncs(delay).await,
        _ => node.kill().await,
    }
}

async fn end(action: Action, node: Peer) -> Result<(), Error> {
    match action {
        Action::Pause => node.resume().await,
        Action::DelaySyncs(_) => node.disk().heal_io().await,
        // The workload may already have restarted the node.
        _ if !node.current().life.is_down() => Ok(()),
        _ => node.restart().await,
    }
}

/// Runs `act` on all nodes concurrently, because a node may not become ready without the others. Returns the nodes on
/// which `act` succeeded, and the first error.
async fn at_once<F>(nodes: &[Peer], act: impl Fn(Peer) -> F) -> (Vec<Peer>, Result<(), Error>)
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    let start = |node: &Peer| {
        let (node, acting) = (node.clone(), act(node.clone()));
        Box::pin(async move { acting.await.map(|()| node) }) as _
    };
    let mut pending: Pending<Result<Peer, Error>> = nodes.iter().map(start).collect();
    let (mut done, mut result) = (Vec::new(), Ok(()));
    while let Some(next) = io_thread::next(&mut pending).await {
        match next {
            Ok(node) => done.push(node),
            // Ignore a node that is down. Either the workload is stopping or restarting it, or it has crashed and
            // `first_crash` reports the crash.
            Err(error) if error.is_noproc() => {}
            Err(error) => result = result.and(Err(error)),
        }
    }
    (done, result)
}
