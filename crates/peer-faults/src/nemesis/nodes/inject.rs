//! Injects and heals faults. Each fault runs as its own future, so that faults can overlap.
//!
//! A fault shows its [`Stage`] on the board. For `kill 0 for 2s`:
//!
//! ```text
//! Beginning   kill the node
//! InEffect    wait until 2 s have passed and the board has released the fault, or the run stops
//! Ending      a network, clock or custom fault is undone in this stage
//! Restoring   restart the node, unless another fault still holds it
//! ```
//!
//! This file has what all faults share, and the faults of the network. The other kinds of fault
//! have a module each.

mod built_in;
mod clocks;
mod custom;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_node::diag::error::{DetailedKind, Error};
use peer_runtime::Peer;
use peer_runtime::facade::faults::FaultBand;
use tokio::sync::watch;

use super::board::{Board, Stage};
use super::cluster::Cluster;
use super::controller::{NodeController, NotHealed};
use super::evidence::{FaultEvidence, nemesis_error};
use crate::nemesis::schedule::{Action, Schedule, Step, Target, list_faults};
use crate::network::NetFault;

pub(crate) struct Injector<'a> {
    cluster: &'a Cluster,
    steps: &'a [Step],
    /// Whether the schedule has faults that overlap.
    has_overlaps: bool,
    /// Whether any fault may have no effect, because a later pass or round can make up for that, or
    /// because the schedule allows it.
    tolerates_idle_faults: bool,
    /// The limit that `Nemesis::recovery` sets.
    recovery: Duration,
    stop: &'a watch::Sender<bool>,
    /// The controller of each node, by rank.
    controllers: Vec<NodeController>,
    /// The steps that have been on the board together with another one.
    overlapped: RefCell<BTreeSet<usize>>,
    pub(crate) board: Board,
    pub(crate) evidence: RefCell<FaultEvidence<'a>>,
}

/// Whether a fault has found anything to act on.
#[derive(Clone, Copy, PartialEq)]
enum Impact {
    Effective,
    Idle,
}

impl<'a> Injector<'a> {
    /// Once `stop` is set, all faults end at once.
    pub(crate) fn new(
        cluster: &'a Cluster,
        schedule: &'a Schedule,
        tolerates_idle_faults: bool,
        recovery: Duration,
        stop: &'a watch::Sender<bool>,
    ) -> Self {
        let controllers = (0..)
            .zip(&cluster.nodes)
            .map(|(rank, node)| NodeController::new(node.clone(), rank, &cluster.nodes, recovery))
            .collect();

        Self {
            cluster,
            steps: &schedule.steps,
            has_overlaps: schedule.has_overlaps(),
            tolerates_idle_faults,
            recovery,
            stop,
            controllers,
            overlapped: RefCell::default(),
            board: Board::default(),
            evidence: RefCell::new(FaultEvidence::new(&schedule.steps)),
        }
    }

    /// Injects the fault of a step that is on the board into the nodes in `hit`, and heals it when
    /// the board releases it. Calls `took_effect`, unless the fault finds nothing to act on. The
    /// timeline shows `remark` with the fault.
    pub(crate) async fn run(
        &self,
        index: usize,
        hit: &[Peer],
        remark: &str,
        took_effect: impl FnOnce(),
    ) -> Result<(), Error> {
        self.record_overlaps();

        let action = &self.steps[index].action;
        if let Action::Clock(fault) = action {
            return self
                .run_clock_fault(index, *fault, hit, remark, took_effect)
                .await;
        }

        let network_fault = self
            .while_hindering(self.cluster.begin_network_fault(action, hit))
            .await
            .map_err(|error| self.injection_error(index, error))?;
        match network_fault {
            Some(fault) => {
                self.run_network_fault(index, &fault, remark, took_effect)
                    .await
            }
            None => self.run_node_fault(index, hit, remark, took_effect).await,
        }
    }

    fn record_overlaps(&self) {
        let on_board: Vec<usize> = self
            .board
            .read(|faults| faults.by_step.keys().copied().collect());
        if on_board.len() > 1 {
            self.overlapped.borrow_mut().extend(on_board);
        }
    }

    fn has_overlapped(&self, index: usize) -> bool {
        self.overlapped.borrow().contains(&index)
    }

    /// Whether it is acceptable that a fault has no effect this time. Another fault may have
    /// silenced the nodes, and a trigger may fire at a quiet moment. That is worth a warning only
    /// if the fault never has an effect.
    fn may_be_idle(&self, index: usize) -> bool {
        self.tolerates_idle_faults
            || self.has_overlapped(index)
            || self.steps[index].trigger.is_some()
    }

    /// Keeps a network fault that has begun in effect, and heals it.
    async fn run_network_fault(
        &self,
        index: usize,
        fault: &NetFault,
        remark: &str,
        took_effect: impl FnOnce(),
    ) -> Result<(), Error> {
        if let Some(band) = &fault.band {
            band.set_detail(remark);
        }
        self.wait_until_due(index, Impact::Effective).await;

        let healing_error = |error| self.healing_error(&[index], error);
        if self.may_be_idle(index) {
            let has_met_traffic = fault.heal_without_warning().await.map_err(healing_error)?;
            if has_met_traffic {
                took_effect();
            }
        } else {
            // The network itself warns if the fault has met no traffic. A second warning is
            // needless, so the fault counts as effective.
            fault.heal().await.map_err(healing_error)?;
            took_effect();
        }
        Ok(())
    }

    /// Runs a fault that acts on each of its nodes through the node's controller.
    async fn run_node_fault(
        &self,
        index: usize,
        hit: &[Peer],
        remark: &str,
        took_effect: impl FnOnce(),
    ) -> Result<(), Error> {
        let outsiders = self.controllers_for_outsiders(hit);
        let targets = self.available_targets(hit, &outsiders).await;
        if targets.is_empty() {
            // A fault that can overlap others still takes its time on the board.
            if self.has_overlaps {
                self.wait_until_due(index, Impact::Idle).await;
            }
            return Ok(());
        }

        let step = &self.steps[index];
        let band = self.begin_band_of_step(step, &targets, remark);
        let result = match &step.action {
            Action::Custom(name) => {
                let custom = self.cluster.custom_faults.named(name);
                let custom = custom
                    .map_err(|why| nemesis_error(DetailedKind::BadOption, why.to_string()))?;
                self.run_custom(index, custom, &targets, took_effect).await
            }
            Action::Slow(share) => self.run_slow(index, *share, &targets, took_effect).await,
            _ => {
                self.run_built_in(index, &targets, remark, took_effect)
                    .await
            }
        };

        if let Some(band) = band {
            band.end();
        }
        result
    }

    /// Creates controllers for the peers in `hit` that are not among the nodes of the nemesis. A
    /// role may return such a peer.
    fn controllers_for_outsiders(&self, hit: &[Peer]) -> Vec<NodeController> {
        let rank = self.controllers.len() as u64;
        hit.iter()
            .filter(|node| self.cluster.rank_of(node).is_none())
            .map(|node| NodeController::new(node.clone(), rank, &self.cluster.nodes, self.recovery))
            .collect()
    }

    /// Returns the controllers of the nodes in `hit`, except of those that are down for another
    /// reason than a fault.
    async fn available_targets<'c>(
        &'c self,
        hit: &[Peer],
        outsiders: &'c [NodeController],
    ) -> Vec<&'c NodeController> {
        let mut targets = Vec::new();
        for controller in self.controllers.iter().chain(outsiders) {
            let handle = &controller.node.handle;
            let is_hit = hit.iter().any(|node| node.handle.is_same_peer(handle));
            if !is_hit {
                continue;
            }

            let accepts_faults = controller.lock_for_fault().await.is_some();
            if accepts_faults {
                targets.push(controller);
            }
        }
        targets
    }

    /// Begins the band of a fault on the report's timeline. Returns `None` for a fault of a disk or
    /// a file, which has its own band for each node.
    fn begin_band_of_step(
        &self,
        step: &Step,
        targets: &[&NodeController],
        remark: &str,
    ) -> Option<FaultBand> {
        let label = match &step.action {
            Action::Custom(name) => name.clone(),
            Action::Kill | Action::Pause | Action::Slow(_) => step.action.to_string(),
            _ => return None,
        };
        let text = if step.target == Target::All {
            format!("{label} all")
        } else {
            let names: Vec<_> = targets
                .iter()
                .map(|target| target.node.handle.id().display_name())
                .collect();
            format!("{}: {label}", names.join(", "))
        };

        let band = self.begin_band(text, targets);
        band.set_detail(remark);
        Some(band)
    }

    fn begin_band(&self, text: String, targets: &[&NodeController]) -> FaultBand {
        let names = targets
            .iter()
            .map(|target| target.node.handle.id().name.to_string())
            .collect();

        let band = FaultBand::begin(text, names);
        self.cluster.scope.faults().add_band(&band);
        band
    }

    /// Runs `work`, and meanwhile marks all nodes as hindered: this fault may keep them from
    /// booting, and the test's functions from succeeding. The time limits of overlapping faults
    /// count only while a node is not hindered.
    async fn while_hindering<T>(&self, work: impl Future<Output = T>) -> T {
        let mut disruptions = Vec::new();
        if self.has_overlaps {
            for node in &self.cluster.nodes {
                disruptions.push(node.handle.allowances().begin_disruption());
            }
        }
        work.await
    }

    /// Waits until a fault is due to end: it has lasted for its duration and the board has released
    /// it, or the run stops. The fault is in the stage `InEffect` meanwhile, and then in `Ending`.
    async fn wait_until_due(&self, index: usize, impact: Impact) {
        self.board.change(index, |entry| {
            entry.stage = Stage::InEffect;
            entry.is_idle = impact == Impact::Idle;
        });

        let due = async {
            let duration = io_thread::sleep(self.steps[index].lasting);
            tokio::join!(duration, self.board.until_released(index));
        };
        let mut stop = self.stop.subscribe();
        tokio::select! {
            () = io_thread::wait_until_set(&mut stop) => {}
            () = self.while_hindering(due) => {}
        }

        self.board.set_stage(index, Stage::Ending);
    }

    /// Ends the schedule and all faults.
    fn stop_run(&self) {
        self.stop.send_replace(true);
    }

    async fn release(&self, index: usize, target: &NodeController) -> Result<(), Error> {
        let released = target.release(index).await;
        released.map_err(|NotHealed { steps, error }| self.healing_error(&steps, error))
    }

    fn injection_error(&self, index: usize, error: Error) -> Error {
        let step = &self.steps[index];
        error.context(format!("the nemesis could not inject `{step}`"))
    }

    /// Adds the faults that could not be healed to `error`. `indexes` has the steps whose effect
    /// remains.
    fn healing_error(&self, indexes: &[usize], error: Error) -> Error {
        let steps = list_faults(indexes.iter().map(|index| &self.steps[*index]));
        error.context(format!("the nemesis could not heal {steps}"))
    }
}

/// Runs `action` on all items concurrently, because a node may not become ready without the others.
/// Waits for all of them, even after an error, and returns the first error.
async fn run_concurrently<I, T>(
    items: &[I],
    action: impl AsyncFn(&I) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let mut pending: Vec<_> = items.iter().map(|item| Box::pin(action(item))).collect();

    let mut values = Vec::new();
    let mut first_error = None;
    while let Some(result) = io_thread::next_completed(&mut pending).await {
        match result {
            Ok(value) => values.push(value),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }

    match first_error {
        Some(error) => Err(error),
        None => Ok(values),
    }
}
