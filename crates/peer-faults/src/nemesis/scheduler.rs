//! Decides when each fault of a schedule begins and ends, and which nodes it hits.
//!
//! The scheduler injects nothing itself. To begin a fault, it adds that fault to the [`Board`], and
//! sends an [`InjectRequest`] to the runner. To end the fault, it marks it as released on the
//! board. The runner then heals the fault, and removes it from the board when its nodes are back.
//!
//! ```text
//! schedule            scheduler                                 runner
//! wait 1s             waits 1 s, and for the clients' progress
//! start mute 0 ..     adds step 0, sends a request              mutes node 0
//! wait 2s             sleeps 2 s
//! kill leader for 1s  finds the leader, adds step 1, sends      kills that node
//!                     sleeps 1 s, releases step 1               restarts it, removes step 1
//!                     sleeps, releases step 0                   heals the link, removes step 0
//! end                 waits for an empty board, and for progress
//! ```
//!
//! The time of the schedule stands still while the scheduler waits, for example for a restart or a
//! role. The faults in effect then last longer, and so the overlaps stay as the schedule has them.
//! But those faults may be the very reason for the wait. So each such wait has a limit, after which
//! the scheduler goes on or lets the faults end.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_runtime::Peer;
use tokio::sync::mpsc;

use super::coverage::Overlaps;
use super::drawing::round_events::RoundLog;
use super::nodes::board::Board;
use super::nodes::cluster::Cluster;
use super::nodes::evidence::FaultEvidence;
use super::nodes::roles::{self, Roles};
use super::nodes::triggers::{self, ArmedSteps, EventSource, NodeEvent};
use super::outages::{Gap, OutageWatch};
use super::partial_outages::PartialOutageWatch;
use super::recovery::{DEFAULT_PROGRESS, Recovery, Stall};
use super::resolved_target::{ResolvedTarget, holders_by_rank};
use super::schedule::{Event, RoleHolder, Schedule, Step, Target};
use super::timeline::{self, Transition};
use crate::history::ClientTiming;

/// How long the schedule stands still during a fault for a restart, or for the function `begin` of
/// a custom fault. After that it goes on beside them.
const MAX_SETTLING_TIME: Duration = Duration::from_secs(2);
/// How long the faults in effect are extended for a fault that cannot begin yet, for example
/// because its role is vacant.
pub(super) const MAX_EXTENSION: Duration = Duration::from_secs(5);

/// Asks the runner to inject a fault that is now on the board.
pub(super) struct InjectRequest {
    /// The index of the step.
    pub(super) index: usize,
    /// Whether the fault is the first of an episode.
    pub(super) opens_episode: bool,
    pub(super) start: Start,
}

pub(super) enum Start {
    /// The step is timed, and its time has come.
    Now {
        target: ResolvedTarget,
        overlaps: Overlaps,
    },
    /// The event of the step's trigger has occurred. For a sync, `event` has the actual path in
    /// place of the pattern.
    AfterEvent { source: EventSource, event: Event },
}

pub(super) struct Scheduler<'a, 'r, 'e> {
    pub(super) schedule: &'a Schedule,
    pub(super) cluster: &'a Cluster,
    pub(super) roles: &'a Roles<'r>,
    pub(super) recovery: &'a Recovery,
    pub(super) outages: OutageWatch<'a>,
    pub(super) partial_outages: PartialOutageWatch<'a>,
    pub(super) board: &'a Board,
    pub(super) evidence: &'a RefCell<FaultEvidence<'e>>,
    /// The runner ends when this sender has been dropped and all faults are healed.
    pub(super) requests: mpsc::UnboundedSender<InjectRequest>,
    /// After this time, no further fault begins.
    pub(super) deadline: Cell<Deadline>,
    /// In a round of a campaign, the log that gets each line and each sync of the nodes.
    pub(super) round_log: Option<&'a Mutex<RoundLog>>,
    /// Decides whether another pass follows, given the number of completed passes.
    pub(super) needs_another_pass: &'a dyn Fn(u32) -> bool,
    /// The time since the last fault, once the clients have made progress in it.
    pub(super) recovered_gap: RefCell<Option<Gap>>,
    /// The nodes of the last timed fault, for which `same node` stands.
    pub(super) last_hit: RefCell<Vec<Peer>>,
}

impl Scheduler<'_, '_, '_> {
    /// Plays the schedule to its end.
    pub(super) async fn run(self) -> Result<(), Stall> {
        let steps = &self.schedule.steps;
        let armed = RefCell::new(ArmedSteps::new(steps));

        let has_sync_triggers = steps
            .iter()
            .any(|step| matches!(step.event(), Some(Event::Sync(..))));
        let needs_syncs = self.round_log.is_some() || has_sync_triggers;
        let needs_events = self.round_log.is_some() || self.schedule.has_triggers();
        let syncs_to_hold = needs_syncs.then(|| armed.borrow().wanted.clone());
        let listening =
            triggers::listen(&self.cluster.nodes, syncs_to_hold, |node_event, source| {
                self.handle_event(&armed, node_event, source);
            });

        let mut result = tokio::select! {
            biased;
            never = listening, if needs_events => match never {},
            result = self.play_passes(&armed) => result,
        };

        if let Err(stall) = &mut result {
            stall.earlier_outage = self.outages.describe_unended();
        }
        result
    }

    /// Logs a line or a sync of a node, and fires the first armed step that waits for it.
    fn handle_event(
        &self,
        armed: &RefCell<ArmedSteps<'_>>,
        node_event: NodeEvent<'_>,
        mut source: EventSource,
    ) {
        if let Some(log) = self.round_log {
            let started_at = self.cluster.scope.started_at();
            let at = source.at.saturating_duration_since(started_at);
            log.lock().add(node_event, source.rank, at);
        }

        let fired = self.board.read(|faults| {
            let can_fire = |step: &Step| self.can_fire(step, &source);
            armed
                .borrow_mut()
                .fire(node_event, source.rank, faults, can_fire)
        });
        let Some(index) = fired else {
            return;
        };
        if self.is_past_deadline() {
            return;
        }

        let step = &self.schedule.steps[index];
        let Some(awaited_event) = step.event() else {
            return;
        };
        let event = match node_event {
            NodeEvent::Sync(moment, path) => Event::Sync(moment, path.display().to_string()),
            NodeEvent::Line(_) => awaited_event.clone(),
        };
        if !step.holds_sync() {
            // The sync was held for another armed step, so let it go on.
            source.hold = None;
        }
        self.request_injection(index, Start::AfterEvent { source, event });
    }

    /// Whether an armed step can use an event from this source.
    fn can_fire(&self, step: &Step, source: &EventSource) -> bool {
        // A sync that began just before the step was armed is not held.
        if step.holds_sync() && source.hold.is_none() {
            return false;
        }
        // The node of the event may lack what the fault needs, such as a disk.
        step.target != Target::Source || self.can_hit(step, vec![source.rank])
    }

    fn can_hit(&self, step: &Step, ranks: Vec<usize>) -> bool {
        let on_ranks = step.aimed_at(Target::Ranks(ranks));
        self.cluster.check(&on_ranks).is_ok()
    }

    /// Adds a fault to the board, and asks the runner to inject it.
    fn request_injection(&self, index: usize, start: Start) {
        // An episode is a run of faults that overlap, so a fault that overlaps none opens one.
        let opens_episode = match &start {
            Start::Now { overlaps, .. } => {
                overlaps.planned.is_empty() && overlaps.actual.is_empty()
            }
            Start::AfterEvent { .. } => self.board.read(|faults| faults.is_empty()),
        };
        let source_rank = match &start {
            Start::Now { .. } => None,
            Start::AfterEvent { source, .. } => Some(source.rank),
        };

        self.recovered_gap.replace(None);
        let is_custom = self.schedule.steps[index].action.is_custom();
        self.board.add(index, is_custom, source_rank);
        // The send cannot fail, because the runner receives until the scheduler is dropped.
        let _ = self.requests.send(InjectRequest {
            index,
            opens_episode,
            start,
        });
    }

    /// Plays all passes, and then warns of the clients that have not recovered.
    async fn play_passes(&self, armed: &RefCell<ArmedSteps<'_>>) -> Result<(), Stall> {
        self.recovery.set_client_timing(self.schedule.clients);
        let mut healed_at = self.play_pass(armed).await?;
        let mut passes = 1;
        while (self.needs_another_pass)(passes) {
            healed_at = self.play_pass(armed).await?;
            passes += 1;
        }

        // A patient client would look like one that has not recovered.
        self.recovery.set_client_timing(ClientTiming::default());
        let last_faults = self.evidence.borrow().describe_episode();
        if let Some(faults) = last_faults {
            self.recovery
                .warn_of_silent_clients(healed_at, &faults)
                .await;
        }

        // A silent client has got its warning, and needs no note.
        if !self.recovery.has_silent_clients(healed_at) {
            self.wait_out_partial_outages().await;
        }
        Ok(())
    }

    /// Goes through the transitions of the schedule once, and returns when the last fault was
    /// healed. A stall can occur only while no fault is on the board.
    async fn play_pass(&self, armed: &RefCell<ArmedSteps<'_>>) -> Result<Instant, Stall> {
        let has_overlaps = self.schedule.has_overlaps();
        // The steps that have begun and not ended, according to the schedule.
        let mut active = BTreeSet::new();

        for (wait, transition) in timeline::transitions(self.schedule) {
            if self.is_past_deadline() && active.is_empty() {
                break;
            }

            let arms_at_once = matches!(transition, Transition::Arm(_)) && wait.is_zero();
            if !arms_at_once {
                if active.is_empty() {
                    self.wait_in_gap(wait, transition).await?;
                } else if has_overlaps {
                    // Without overlaps, no sleep is needed. The only fault times itself, and the
                    // next gap begins when it has left the board.
                    io_thread::sleep(wait).await;
                }
            }

            match transition {
                Transition::End(index) => {
                    active.remove(&index);
                    self.board.change(index, |entry| entry.is_released = true);
                }
                // After the deadline, the active faults still end, but nothing new begins.
                _ if self.is_past_deadline() => {}
                Transition::Arm(index) => armed.borrow_mut().arm(index),
                Transition::Begin(index) => {
                    self.begin_step(index, &active).await?;
                    active.insert(index);
                }
            }
        }

        let healed_at = self.wait_at_end_of_pass().await?;
        armed.borrow_mut().disarm();
        Ok(healed_at)
    }

    /// Waits before a transition while the schedule has no fault in effect.
    async fn wait_in_gap(&self, wait: Duration, next: Transition) -> Result<(), Stall> {
        let hits_same_node = match next {
            Transition::Begin(index) => self.schedule.steps[index].target == Target::Same,
            Transition::End(_) | Transition::Arm(_) => false,
        };

        if hits_same_node {
            // A second fault on a node is meant to find that node still recovering, so it requires
            // no progress of the clients.
            self.wait_for_recovery(wait, 0).await?;
            self.recovered_gap.replace(None);
        } else {
            self.wait_for_recovery(wait, self.recovery.operations)
                .await?;
        }
        Ok(())
    }

    /// Waits for the rest of the schedule. This always requires progress of the clients, even if
    /// the test requires none between its faults. Returns the time at which the last fault was
    /// healed.
    async fn wait_at_end_of_pass(&self) -> Result<Instant, Stall> {
        self.recovered_gap.replace(None);
        let operations = if self.recovery.operations == 0 {
            DEFAULT_PROGRESS
        } else {
            self.recovery.operations
        };

        loop {
            let healed_at = self
                .wait_for_recovery(self.schedule.rest, operations)
                .await?;
            self.wait_out_outages().await?;

            // Otherwise a trigger has fired meanwhile.
            if self.has_recovered() {
                return Ok(healed_at);
            }
        }
    }

    /// Waits for `time` without a fault, and for so many successful operations. Begins again if a
    /// trigger fires meanwhile. Returns the time at which the last fault was healed.
    async fn wait_for_recovery(&self, time: Duration, operations: usize) -> Result<Instant, Stall> {
        loop {
            self.board.until_empty().await;
            let healed_at = Instant::now();

            // Each step that arms a trigger divides a gap into two waits. Only the first wait of a
            // gap needs progress.
            let operations = if self.has_recovered() { 0 } else { operations };
            let waiting = self.recovery.wait_for_progress(time, operations);
            if let Some(result) = self.board.while_empty(waiting).await {
                self.recovered_gap.borrow_mut().get_or_insert_with(|| Gap {
                    began: healed_at,
                    last_faults: self.evidence.borrow().describe_episode(),
                });
                return result.map(|()| healed_at);
            }
        }
    }

    fn has_recovered(&self) -> bool {
        self.recovered_gap.borrow().is_some()
    }

    /// If the clients have stopped succeeding since their recovery, waits until they succeed again
    /// or a trigger fires. Returns whether it has waited.
    async fn wait_out_outages(&self) -> Result<bool, Stall> {
        let Some(gap) = self.recovered_gap.borrow().clone() else {
            return Ok(false);
        };
        let waiting = self.outages.wait_for_end(&gap);
        self.board.while_empty(waiting).await.unwrap_or(Ok(true))
    }

    /// If the reads or some clients have no success, waits a little for one. Returns whether it has
    /// waited.
    async fn wait_out_partial_outages(&self) -> bool {
        let Some(gap) = self.recovered_gap.borrow().clone() else {
            return false;
        };
        if !self.outages.is_worth_waiting() {
            return false;
        }

        // A healthy system can cause this wait, and must not get fewer faults because of it.
        let time_for_faults = self.deadline.get().remaining();
        let has_waited = self.partial_outages.wait_for_end(&gap).await;
        self.deadline.set(Deadline::after(time_for_faults));
        has_waited
    }

    /// Waits for the end of each kind of outage before a fault. Returns whether it has waited.
    async fn wait_until_clients_succeed(&self) -> Result<bool, Stall> {
        // An outage of all clients would also look like a partial one, so it comes first.
        let has_waited = self.wait_out_outages().await?;
        if !self.wait_out_partial_outages().await {
            return Ok(has_waited);
        }

        // The whole cluster may have begun to hang meanwhile.
        self.wait_out_outages().await?;
        Ok(true)
    }

    /// Begins a timed step, and waits until its fault is in effect. `active` are the steps that it
    /// is meant to overlap.
    async fn begin_step(&self, index: usize, active: &BTreeSet<usize>) -> Result<(), Stall> {
        let step = &self.schedule.steps[index];
        self.wait_for_ended_faults(active).await;
        let mut target = self.resolve_target_or_end_faults(step, active).await?;

        // The search for a role can take seconds, so the check for an outage follows it. After an
        // outage, other nodes may have the roles.
        if self.recovery.operations > 0 {
            let has_waited = self.wait_until_clients_succeed().await?;
            if has_waited {
                target = self.resolve_target_or_end_faults(step, active).await?;
            }
        }

        // A role may return a peer that is not among the nodes. Other faults must spare that peer.
        let own_nodes = target
            .nodes
            .iter()
            .filter(|node| self.cluster.rank_of(node).is_some());
        self.last_hit.replace(own_nodes.cloned().collect());
        // So `same node` may stand for no node at all.
        if target.nodes.is_empty() {
            return Ok(());
        }

        let overlaps = Overlaps {
            planned: active.clone(),
            actual: self.board.read(|faults| faults.in_effect()),
        };
        self.request_injection(index, Start::Now { target, overlaps });

        // The function `begin` of a custom fault may be unable to finish until another fault ends.
        let deadline = if step.action.is_custom() && !active.is_empty() {
            self.deadline_for_wait(MAX_SETTLING_TIME)
        } else {
            Deadline::at(None)
        };
        io_thread::within(deadline, self.board.until_begun(index)).await;
        Ok(())
    }

    /// Waits a little for the faults that the schedule has ended to leave the board. Those that
    /// stay are marked as overdue, so that no later step waits for them again.
    async fn wait_for_ended_faults(&self, active: &BTreeSet<usize>) {
        let settled = self
            .board
            .until(|faults| faults.lingering(active).all(|entry| entry.is_overdue));
        io_thread::within(self.deadline_for_wait(MAX_SETTLING_TIME), settled).await;
        self.board
            .change_all(|index, entry| entry.is_overdue = !active.contains(&index));
    }

    /// Finds the nodes of a step. If that takes long, it ends the faults in effect, because they
    /// may be what keeps the step from beginning.
    async fn resolve_target_or_end_faults(
        &self,
        step: &Step,
        active: &BTreeSet<usize>,
    ) -> Result<ResolvedTarget, Stall> {
        let mut resolving = pin!(self.resolve_target_when_admitted(step, active));
        let deadline = self.deadline_for_wait(MAX_EXTENSION);
        if let Some(result) = io_thread::within(deadline, &mut resolving).await {
            return result;
        }

        self.board.change_all(|_, entry| entry.is_released = true);
        resolving.await
    }

    /// Waits until the faults on the board allow a step to begin, and finds its nodes.
    async fn resolve_target_when_admitted(
        &self,
        step: &Step,
        active: &BTreeSet<usize>,
    ) -> Result<ResolvedTarget, Stall> {
        let is_custom = step.action.is_custom();
        loop {
            self.board
                .until(|faults| faults.may_begin_next(active, is_custom))
                .await;
            let result = self.resolve_target(step).await;

            // A trigger may have fired a custom fault meanwhile, for which a custom step must wait.
            if !is_custom
                || self
                    .board
                    .read(|faults| faults.may_begin_next(active, is_custom))
            {
                return result;
            }
        }
    }

    async fn resolve_target(&self, step: &Step) -> Result<ResolvedTarget, Stall> {
        let target = match &step.target {
            Target::Ranks(ranks) => self.resolve_ranks(step, ranks, &step.holders).await,
            Target::Role(role) => self.resolve_role(role).await?,
            Target::Same => ResolvedTarget::without_roles(self.last_hit.borrow().clone()),
            // Only a trigger has the target `Source`, and the runner resolves those.
            Target::All | Target::Source => {
                ResolvedTarget::without_roles(self.cluster.nodes.clone())
            }
        };
        Ok(target)
    }

    /// Finds the nodes with these ranks, and follows each assumed role to its current node.
    async fn resolve_ranks(
        &self,
        step: &Step,
        ranks: &[usize],
        assumed: &[RoleHolder],
    ) -> ResolvedTarget {
        let nodes = &self.cluster.nodes;
        let holders = self.roles.look_up_holders(None, assumed).await;
        let actual = holders_by_rank(self.cluster, &holders);
        let followed_ranks = roles::translate_ranks(ranks, nodes.len(), assumed, &actual);

        // The new holder of a role may lack what the fault needs, such as a disk.
        let ranks = if self.can_hit(step, followed_ranks.clone()) {
            &followed_ranks
        } else {
            ranks
        };
        ResolvedTarget {
            nodes: ranks.iter().map(|&rank| nodes[rank].clone()).collect(),
            holders,
        }
    }

    /// Waits for a node to have `role`, and then also looks up the other roles for the record.
    async fn resolve_role(&self, role: &str) -> Result<ResolvedTarget, Stall> {
        let node = self
            .roles
            .wait_for_holder(role, self.board, self.recovery.limit)
            .await
            .map_err(|last_attempt| Stall::vacant_role(role, last_attempt))?;

        let mut holders = vec![roles::FoundHolder {
            role: role.to_owned(),
            node: node.clone(),
        }];
        holders.extend(self.roles.look_up_holders(Some(role), &[]).await);
        Ok(ResolvedTarget {
            nodes: vec![node],
            holders,
        })
    }

    fn is_past_deadline(&self) -> bool {
        self.deadline.get().remaining().is_zero()
    }

    /// Returns the end of a wait of `limit`, or of the test's recovery time if that is shorter.
    fn deadline_for_wait(&self, limit: Duration) -> Deadline {
        Deadline::after(limit.min(self.recovery.limit))
    }
}
