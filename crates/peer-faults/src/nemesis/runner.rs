//! Runs the faults that the scheduler requests, side by side, and records them for the report.

use std::cell::Cell;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_disk::SyncHold;
use peer_node::diag::error::Error;
use tokio::sync::{mpsc, watch};

use super::coverage::{FaultCoverage, Overlaps};
use super::injection::Injection;
use super::nodes::cluster::Cluster;
use super::nodes::inject::Injector;
use super::nodes::roles::{FoundHolder, Roles};
use super::nodes::triggers::EventSource;
use super::recovery::Recovery;
use super::resolved_target::{ObservedEvent, ResolvedTarget};
use super::schedule::{Event, Step, Target, same_node_origin};
use super::scheduler::{InjectRequest, MAX_EXTENSION, Start};
use super::trial::Trial;

pub(super) struct FaultRunner<'a, 'i, 'r> {
    pub(super) steps: &'a [Step],
    pub(super) cluster: &'a Cluster,
    pub(super) roles: &'a Roles<'r>,
    pub(super) recovery: &'a Recovery,
    pub(super) trial: &'a Trial,
    pub(super) injector: &'a Injector<'i>,
    pub(super) coverage: &'a FaultCoverage<'a>,
    /// Set when the run is to end early.
    pub(super) stop: &'a watch::Sender<bool>,
}

/// A fault whose nodes are known, and that begins now.
struct ReadyFault {
    index: usize,
    opens_episode: bool,
    target: ResolvedTarget,
    overlaps: Overlaps,
    /// What the timeline of a report shows with the fault.
    remark: String,
}

impl FaultRunner<'_, '_, '_> {
    /// Runs a fault for each request, until no more requests can come and all faults are healed.
    /// Returns the first error.
    pub(super) async fn run(
        &self,
        mut requests: mpsc::UnboundedReceiver<InjectRequest>,
    ) -> Result<(), Error> {
        let mut running: Vec<Pin<Box<_>>> = Vec::new();
        let mut result = Ok(());
        loop {
            tokio::select! {
                Some(request) = requests.recv() => running.push(Box::pin(self.run_fault(request))),
                Some(ended) = io_thread::next_completed(&mut running) => result = result.and(ended),
                else => return result,
            }
        }
    }

    /// Runs one fault until it is healed, and then removes it from the board.
    async fn run_fault(&self, request: InjectRequest) -> Result<(), Error> {
        let InjectRequest {
            index,
            opens_episode,
            start,
        } = request;

        let result = match start {
            Start::Now { target, overlaps } => {
                let remark = target.remark(&self.steps[index], None);
                let fault = ReadyFault {
                    index,
                    opens_episode,
                    target,
                    overlaps,
                    remark,
                };
                self.inject(fault).await
            }
            Start::AfterEvent { source, event } => {
                self.run_triggered(index, opens_episode, source, &event)
                    .await
            }
        };
        self.injector.board.remove(index);
        result
    }

    /// Injects a triggered fault when its delay is over, unless the run stops first or its role
    /// stays vacant.
    async fn run_triggered(
        &self,
        index: usize,
        opens_episode: bool,
        source: EventSource,
        event: &Event,
    ) -> Result<(), Error> {
        let step = &self.steps[index];
        let EventSource { rank, at, hold } = source;
        let delay = step
            .trigger
            .as_ref()
            .map_or(Duration::ZERO, |trigger| trigger.delay);
        let mut stop = self.stop.subscribe();

        // The roles are only for the record, so the fault does not wait for them. They are looked
        // up during its delay, and recorded only if they were found in time.
        let holders = Cell::new(Vec::new());
        let looking_up_roles = async {
            if !delay.is_zero() && matches!(step.target, Target::Source | Target::Ranks(_)) {
                holders.set(self.roles.look_up_holders(None, &[]).await);
            }
        };

        let injecting = async {
            let resolving = async {
                sleep_for_rest_of(delay, at).await;
                self.resolve_triggered_target(step, rank, &holders).await
            };
            let target = tokio::select! {
                biased;
                () = io_thread::wait_until_set(&mut stop) => None,
                target = resolving => target,
            };
            let Some(target) = target else {
                return Ok(());
            };

            let node = &self.cluster.nodes[rank];
            let remark = target.remark(step, Some(ObservedEvent { node, event }));
            let fault = ReadyFault {
                index,
                opens_episode,
                target,
                overlaps: Overlaps::default(),
                remark,
            };
            self.inject_and_release_sync(fault, hold).await
        };

        let (result, ()) = tokio::join!(injecting, looking_up_roles);
        result
    }

    /// Finds the nodes of a step whose event has occurred on `source_rank`. Returns `None` if the
    /// step aims at a role that stays vacant. `holders` has the roles that are known by now.
    async fn resolve_triggered_target(
        &self,
        step: &Step,
        source_rank: usize,
        holders: &Cell<Vec<FoundHolder>>,
    ) -> Option<ResolvedTarget> {
        let all_nodes = &self.cluster.nodes;
        let nodes = match &step.target {
            Target::All => all_nodes.clone(),
            Target::Ranks(ranks) => ranks.iter().map(|&rank| all_nodes[rank].clone()).collect(),
            Target::Source | Target::Same => vec![all_nodes[source_rank].clone()],
            Target::Role(role) => {
                let node = self.roles.holder_within(role, MAX_EXTENSION).await?;
                holders.set(vec![FoundHolder {
                    role: role.clone(),
                    node: node.clone(),
                }]);
                vec![node]
            }
        };
        Some(ResolvedTarget {
            nodes,
            holders: holders.take(),
        })
    }

    /// Like [`inject`](Self::inject), but lets a held sync go on once the fault is in effect.
    async fn inject_and_release_sync(
        &self,
        fault: ReadyFault,
        held_sync: Option<Arc<SyncHold>>,
    ) -> Result<(), Error> {
        let index = fault.index;
        let mut injecting = pin!(self.inject(fault));
        tokio::select! {
            biased;
            result = &mut injecting => return result,
            () = self.injector.board.until_begun(index) => drop(held_sync),
        }
        injecting.await
    }

    /// Injects a fault, lets it last and heals it. An error stops the run.
    async fn inject(&self, fault: ReadyFault) -> Result<(), Error> {
        let index = fault.index;
        self.record_begin(&fault);

        let record_effect = || {
            self.coverage.record_effect(index, &fault.overlaps);
            self.trial
                .update_injection(index, |injection| injection.took_effect = true);
        };
        let result = self
            .injector
            .run(index, &fault.target.nodes, &fault.remark, record_effect)
            .await;
        if result.is_err() {
            self.stop.send_replace(true);
        }

        self.trial.update_injection(index, |injection| {
            injection.healed = Some(self.time_since_start());
        });
        self.recovery.notify_fault_ended();
        self.trial.notify_cluster_changed();
        result
    }

    fn record_begin(&self, fault: &ReadyFault) {
        let index = fault.index;
        let target = &fault.target;
        let played = target.played_step(&self.steps[index], self.cluster);
        self.injector.evidence.borrow_mut().record_begin(
            index,
            played.clone(),
            fault.opens_episode,
        );

        let injection = Injection {
            index,
            played,
            roles: target
                .hit_roles()
                .map(|holder| holder.role.clone())
                .collect(),
            ranks: target.ranks(self.cluster),
            targets_all: self.targets_all_nodes(index),
            took_effect: false,
            began: self.time_since_start(),
            healed: None,
        };
        self.trial.injected.lock().push(injection);
        self.coverage.record_begin(index);
    }

    /// Whether a step aims at all nodes, either directly or through `same node`.
    fn targets_all_nodes(&self, index: usize) -> bool {
        match self.steps[index].target {
            Target::All => true,
            Target::Same => same_node_origin(&self.steps[..index])
                .is_some_and(|origin| origin.target == Target::All),
            _ => false,
        }
    }

    fn time_since_start(&self) -> Duration {
        self.cluster.scope.started_at().elapsed()
    }
}

/// Sleeps until `delay` has passed since `start`. Does not yield if it has passed already.
async fn sleep_for_rest_of(delay: Duration, start: Instant) {
    if let Some(rest) = delay.checked_sub(start.elapsed()) {
        io_thread::sleep(rest).await;
    }
}
