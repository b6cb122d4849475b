//! Tracks the arrivals at a scope's barriers, and decides when a barrier is complete. Pure logic,
//! without I/O.

use std::time::{Duration, Instant};

use peer_base::util::io_thread::AbortOnDrop;
use peer_node::api::barrier::{
    BarrierCallback, BarrierMembers, BarrierOutcome, BarrierParticipant, BrokenBarrier,
};
use peer_node::diag::error::BarrierBreakCause;

/// The maximum number of participants that may wait at the barriers of one scope.
const MAX_WAITERS: usize = 65_536;

/// The outcomes to deliver to waiting participants, each with its callback. The caller delivers
/// them after it has released its locks.
pub(super) type BarrierReplies = Vec<(BarrierCallback, BarrierOutcome)>;

/// The barriers of a scope that have at least one waiting participant.
#[derive(Default)]
pub(super) struct BarrierTable {
    /// Sorted by name.
    pending: Vec<PendingBarrier>,
    /// Why arrivals are refused, once the scope has ended.
    pub(super) close_reason: Option<String>,
}

/// The participants that wait at one barrier.
pub(super) struct PendingBarrier {
    pub(super) name: String,
    pub(super) members: BarrierMembers,
    pub(super) waiters: Vec<BarrierWaiter>,
}

/// Identifies one arrival at a barrier.
#[derive(Clone, PartialEq)]
pub(super) struct ArrivalId {
    /// Unique within the arriving process.
    pub(super) number: u64,
    pub(super) participant: BarrierParticipant,
}

pub(super) struct BarrierWaiter {
    pub(super) id: ArrivalId,
    /// The name of the participant in messages.
    pub(super) label: String,
    /// The scope of the thread that arrived; `None` for a node.
    pub(super) scope_id: Option<u64>,
    pub(super) arrived_at: Instant,
    /// Whether the test would receive the error if this wait failed.
    pub(super) error_reaches_test: bool,
    pub(super) on_outcome: BarrierCallback,
    /// The task that times out the wait.
    pub(super) timer: Option<AbortOnDrop>,
}

impl BarrierWaiter {
    pub(super) fn is_node(&self, node: &str) -> bool {
        self.id.participant.is_node(node)
    }
}

pub(super) struct BarrierWaitSummary {
    pub(super) participant: BarrierParticipant,
    /// The name of the barrier.
    pub(super) name: String,
    pub waited: Duration,
}

impl PendingBarrier {
    pub(super) fn into_replies(self, outcome: &BarrierOutcome) -> BarrierReplies {
        self.waiters
            .into_iter()
            .map(|waiter| (waiter.on_outcome, outcome.clone()))
            .collect()
    }

    pub(super) fn has_participant(&self, participant: &BarrierParticipant) -> bool {
        self.waiters
            .iter()
            .any(|waiter| waiter.id.participant == *participant)
    }

    pub(super) fn find_waiter(&self, id: &ArrivalId) -> Option<&BarrierWaiter> {
        self.waiters.iter().find(|waiter| waiter.id == *id)
    }

    pub(super) fn has_node(&self, node: &str) -> bool {
        self.waiters.iter().any(|waiter| waiter.is_node(node))
    }

    /// Whether everyone for whom the barrier waits has arrived. `nodes` are the participating
    /// nodes.
    fn is_complete(&self, nodes: &[&str]) -> bool {
        match self.members {
            BarrierMembers::Count(parties) => self.waiters.len() >= parties as usize,
            BarrierMembers::All if !self.has_participant(&BarrierParticipant::Origin) => false,
            BarrierMembers::All | BarrierMembers::Nodes => {
                nodes.iter().all(|node| self.has_node(node))
            }
        }
    }
}

impl BarrierTable {
    /// Records that `waiter` has arrived at the barrier `name`. `nodes` lists all participating
    /// nodes. Returns the outcomes to deliver, or an empty list while the barrier is still waiting.
    pub(super) fn arrive(
        &mut self,
        name: &str,
        members: BarrierMembers,
        waiter: BarrierWaiter,
        nodes: &[&str],
    ) -> BarrierReplies {
        if let Some(refused) = self.refusal(&waiter.id.participant, name, members) {
            return vec![(waiter.on_outcome, BarrierOutcome::Broken(refused))];
        }

        let index = self.find_or_insert(name, members);
        let barrier = &mut self.pending[index];
        let disagreement = (barrier.members != members)
            .then(|| disagreement_error(barrier, &waiter.label, members));
        barrier.waiters.push(waiter);

        let outcome = match disagreement {
            Some(error) => BarrierOutcome::Broken(error),
            None if barrier.is_complete(nodes) => BarrierOutcome::Passed,
            None => return Vec::new(),
        };
        self.pending.remove(index).into_replies(&outcome)
    }

    /// The index of the barrier, or the index at which to insert it.
    fn find(&self, name: &str) -> Result<usize, usize> {
        self.pending
            .binary_search_by(|barrier| barrier.name.as_str().cmp(name))
    }

    /// Returns the index of the barrier. The first arrival creates it, and decides its `members`.
    fn find_or_insert(&mut self, name: &str, members: BarrierMembers) -> usize {
        match self.find(name) {
            Ok(index) => index,
            Err(index) => {
                let barrier = PendingBarrier {
                    name: name.to_owned(),
                    members,
                    waiters: Vec::new(),
                };
                self.pending.insert(index, barrier);
                index
            }
        }
    }

    fn get(&self, name: &str) -> Option<&PendingBarrier> {
        let index = self.find(name).ok()?;
        Some(&self.pending[index])
    }

    /// Returns the error for an arrival that may not wait. The other waiters are not affected.
    fn refusal(
        &self,
        participant: &BarrierParticipant,
        name: &str,
        members: BarrierMembers,
    ) -> Option<BrokenBarrier> {
        let refused = |text: &str| BrokenBarrier::new(BarrierBreakCause::Refused, text);
        if let Some(why) = &self.close_reason {
            return Some(BrokenBarrier::new(BarrierBreakCause::Ended, why));
        }

        let waiter_counts = self.pending.iter().map(|barrier| barrier.waiters.len());
        if waiter_counts.sum::<usize>() >= MAX_WAITERS {
            let text = "the scope has reached its limit of 65,536 concurrent waits at barriers";
            return Some(refused(text));
        }

        if *participant == BarrierParticipant::Origin && members == BarrierMembers::Nodes {
            let text = "the origin takes no part in a barrier among nodes: with `.among_nodes()`, \
                        the process that started the nodes cannot wait there";
            let hint = "to wait for a fixed number of participants instead, use `.parties(n)` here \
                        and in the nodes";
            return Some(refused(text).with_hint(hint));
        }

        let counts_each_arrival = matches!(members, BarrierMembers::Count(_));
        // An arrival with other `members` is not refused here, because it must break the barrier.
        let is_already_waiting = |barrier: &PendingBarrier| {
            barrier.members == members && barrier.has_participant(participant)
        };
        if !counts_each_arrival && self.get(name).is_some_and(is_already_waiting) {
            let text = "this participant is already waiting at this barrier, and counts only once";
            let hint = "to count each arrival separately, use `.parties(n)`";
            return Some(refused(text).with_hint(hint));
        }
        None
    }

    /// Stores `timer` in the waiter `id`, so that the timer is cancelled when the wait ends.
    pub(super) fn set_timer(&mut self, name: &str, id: &ArrivalId, timer: Option<AbortOnDrop>) {
        let Ok(index) = self.find(name) else { return };
        let waiters = &mut self.pending[index].waiters;
        if let Some(waiter) = waiters.iter_mut().find(|waiter| waiter.id == *id) {
            waiter.timer = timer;
        }
    }

    /// Removes an arrival without answering it.
    pub(super) fn withdraw(&mut self, participant: &BarrierParticipant, number: u64) {
        let is_withdrawn = |id: &ArrivalId| id.number == number && id.participant == *participant;
        for barrier in &mut self.pending {
            barrier.waiters.retain(|waiter| !is_withdrawn(&waiter.id));
        }
        self.pending.retain(|barrier| !barrier.waiters.is_empty());
    }

    /// Removes and returns the barrier `name`, if the arrival `id` is still waiting there.
    pub(super) fn take_if_waiting(&mut self, name: &str, id: &ArrivalId) -> Option<PendingBarrier> {
        let index = self.find(name).ok()?;
        if self.pending[index].find_waiter(id).is_some() {
            Some(self.pending.remove(index))
        } else {
            None
        }
    }

    /// Removes the barriers that cannot be passed without this node.
    pub(super) fn take_dependent_on(&mut self, node: &str) -> Vec<PendingBarrier> {
        let needs_node = |barrier: &mut PendingBarrier| match barrier.members {
            BarrierMembers::All | BarrierMembers::Nodes => true,
            // Any participant can fill the count, so only a node that has arrived is known to be
            // needed.
            BarrierMembers::Count(_) => barrier.has_node(node),
        };
        self.pending.extract_if(.., needs_node).collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<PendingBarrier> {
        std::mem::take(&mut self.pending)
    }

    /// Whether the node waits at the barrier `name`.
    pub(super) fn has_arrived(&self, node: &str, name: &str) -> bool {
        self.get(name).is_some_and(|barrier| barrier.has_node(node))
    }

    pub(super) fn all_waits(&self) -> Vec<BarrierWaitSummary> {
        self.waits(|_| true)
    }

    /// Summarizes the waits of the selected waiters, at all barriers.
    pub(super) fn waits(
        &self,
        is_selected: impl Fn(&BarrierWaiter) -> bool,
    ) -> Vec<BarrierWaitSummary> {
        let mut waits = Vec::new();
        for barrier in &self.pending {
            for waiter in barrier.waiters.iter().filter(|waiter| is_selected(waiter)) {
                waits.push(BarrierWaitSummary {
                    participant: waiter.id.participant.clone(),
                    name: barrier.name.clone(),
                    waited: waiter.arrived_at.elapsed(),
                });
            }
        }
        waits
    }
}

/// The error for when the participant `label` arrives with other `members` than `barrier` has.
fn disagreement_error(
    barrier: &PendingBarrier,
    label: &str,
    members: BarrierMembers,
) -> BrokenBarrier {
    let mut lines: Vec<String> = barrier
        .waiters
        .iter()
        .map(|waiter| {
            format!(
                "{} says {}",
                waiter.label,
                describe_members(barrier.members)
            )
        })
        .collect();
    lines.push(format!("{label} says {}", describe_members(members)));

    let text = format!(
        "the participants disagree on who takes part:\n{}",
        lines.join("\n")
    );
    BrokenBarrier::new(BarrierBreakCause::Refused, text)
        .with_hint("use the same barrier options in all participants")
}

fn describe_members(members: BarrierMembers) -> String {
    match members {
        BarrierMembers::All => "all nodes and the origin".to_owned(),
        BarrierMembers::Nodes => "all nodes".to_owned(),
        BarrierMembers::Count(parties) => format!("`.parties({parties})`"),
    }
}
