//! Tracks the arrivals at a scope's barriers, and decides when a barrier is complete. Pure logic,
//! without I/O.

use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_node::api::barrier::{
    BarrierCallback, BarrierMembers, BarrierOutcome, BarrierParticipant, BrokenBarrier,
};
use peer_node::diag::error::BarrierBreakCause;
use tokio::task::AbortHandle;

/// The maximum number of participants that may wait at the barriers of one scope.
const MAX_WAITERS: usize = 65_536;

/// The outcomes to deliver to waiting participants, each with its callback. The caller delivers
/// them after it has released its locks.
pub(super) type BarrierReplies = Vec<(BarrierCallback, BarrierOutcome)>;

/// The barriers of a scope that have at least one waiting participant.
#[derive(Default)]
pub(super) struct BarrierTable {
    /// The barriers with their names, sorted by name.
    pending: Vec<(String, PendingBarrier)>,
    /// Why arrivals are refused, once the scope has ended.
    pub(super) close_reason: Option<String>,
}

/// The participants that wait at one barrier.
pub(super) struct PendingBarrier {
    pub(super) members: BarrierMembers,
    pub(super) waiters: Vec<BarrierWaiter>,
}

pub(super) struct BarrierWaiter {
    pub(super) id: u64,
    pub(super) who: BarrierParticipant,
    /// The name of the participant in messages.
    pub(super) label: String,
    /// The scope of the thread that arrived; `None` for a node.
    pub(super) scope_id: Option<u64>,
    pub(super) arrived_at: Instant,
    /// Whether the test would receive the error if this wait failed.
    pub(super) error_reaches_test: bool,
    pub(super) answer: BarrierCallback,
    pub(super) timer: Option<BarrierTimer>,
}

pub(super) struct BarrierWaitSummary {
    pub(super) who: BarrierParticipant,
    pub(super) name: String,
    pub waited: Duration,
}

/// Times out a wait. Dropping the timer cancels it.
pub(super) struct BarrierTimer(pub(super) AbortHandle);

impl Drop for BarrierTimer {
    fn drop(&mut self) {
        io_thread::abort(&self.0);
    }
}

impl PendingBarrier {
    pub(super) fn into_replies(self, verdict: &BarrierOutcome) -> BarrierReplies {
        self.waiters
            .into_iter()
            .map(|waiting| (waiting.answer, verdict.clone()))
            .collect()
    }

    pub(super) fn has_participant(&self, who: &BarrierParticipant) -> bool {
        self.waiters.iter().any(|waiting| waiting.who == *who)
    }

    pub(super) fn has_node(&self, node: &str) -> bool {
        self.waiters.iter().any(|waiting| waiting.who.is_node(node))
    }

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
    /// Records that the participant `one` has arrived at the barrier `name`. `nodes` lists all
    /// participating nodes. Returns the outcomes to deliver, or an empty list while the barrier is
    /// still waiting.
    pub(super) fn arrive(
        &mut self,
        name: &str,
        members: BarrierMembers,
        one: BarrierWaiter,
        nodes: &[&str],
    ) -> BarrierReplies {
        if let Some(refused) = self.refusal(&one.who, name, members) {
            return vec![(one.answer, BarrierOutcome::Broken(refused))];
        }
        let at = self.find(name).unwrap_or_else(|at| {
            self.pending.insert(
                at,
                (
                    name.to_owned(),
                    PendingBarrier {
                        members,
                        waiters: Vec::new(),
                    },
                ),
            );
            at
        });
        let meeting = &mut self.pending[at].1;
        let disagreement =
            (meeting.members != members).then(|| disagreement_error(meeting, &one.label, members));
        meeting.waiters.push(one);
        if disagreement.is_none() && !meeting.is_complete(nodes) {
            return Vec::new();
        }
        let verdict = disagreement.map_or(BarrierOutcome::Passed, BarrierOutcome::Broken);
        self.pending.remove(at).1.into_replies(&verdict)
    }

    /// The index of the barrier, or the index at which to insert it.
    fn find(&self, name: &str) -> Result<usize, usize> {
        self.pending
            .binary_search_by(|(other, _)| other.as_str().cmp(name))
    }

    fn refusal(
        &self,
        who: &BarrierParticipant,
        name: &str,
        members: BarrierMembers,
    ) -> Option<BrokenBarrier> {
        let refused = |text: &str| BrokenBarrier::new(BarrierBreakCause::Refused, text);
        if let Some(why) = &self.close_reason {
            return Some(BrokenBarrier::new(BarrierBreakCause::Ended, why));
        }
        if self
            .pending
            .iter()
            .map(|(_, meeting)| meeting.waiters.len())
            .sum::<usize>()
            >= MAX_WAITERS
        {
            return Some(refused(
                "the scope has reached its limit of 65,536 concurrent waits at barriers",
            ));
        }
        let counted = matches!(members, BarrierMembers::Count(_));
        if *who == BarrierParticipant::Origin && members == BarrierMembers::Nodes {
            let hint = "to wait for a fixed number of participants instead, use `.parties(n)` here \
                        and in the nodes";
            return Some(
                refused(
                    "the origin takes no part in a barrier among nodes: with `.among_nodes()`, the \
                     process that started the nodes cannot wait there",
                )
                .with_hint(hint),
            );
        }
        let is_there = |at: usize| {
            self.pending[at].1.members == members && self.pending[at].1.has_participant(who)
        };
        if !counted && self.find(name).is_ok_and(is_there) {
            let hint = "to count each arrival separately, use `.parties(n)`";
            return Some(
                refused(
                    "this participant is already waiting at this barrier, and counts only once",
                )
                .with_hint(hint),
            );
        }
        None
    }

    pub(super) fn set_timer(
        &mut self,
        name: &str,
        who: &BarrierParticipant,
        id: u64,
        timer: Option<BarrierTimer>,
    ) {
        let Ok(at) = self.find(name) else { return };
        if let Some(waiting) = self.pending[at]
            .1
            .waiters
            .iter_mut()
            .find(|one| one.id == id && one.who == *who)
        {
            waiting.timer = timer;
        }
    }

    pub(super) fn withdraw(&mut self, who: &BarrierParticipant, id: u64) {
        for (_, meeting) in &mut self.pending {
            meeting
                .waiters
                .retain(|waiting| waiting.id != id || waiting.who != *who);
        }
        self.pending
            .retain(|(_, meeting)| !meeting.waiters.is_empty());
    }

    /// Removes and returns the barrier `name`, if the participant `who` is still waiting there with
    /// the arrival `id`.
    pub(super) fn take_if_waiting(
        &mut self,
        name: &str,
        who: &BarrierParticipant,
        id: u64,
    ) -> Option<PendingBarrier> {
        let at = self.find(name).ok()?;
        let waits = self.pending[at]
            .1
            .waiters
            .iter()
            .any(|waiting| waiting.id == id && waiting.who == *who);
        waits.then(|| self.pending.remove(at).1)
    }

    /// Removes the barriers that cannot be passed without this node.
    pub(super) fn take_dependent_on(&mut self, node: &str) -> Vec<PendingBarrier> {
        let is_concerned = |meeting: &PendingBarrier| match meeting.members {
            BarrierMembers::All | BarrierMembers::Nodes => true,
            BarrierMembers::Count(_) => meeting.has_node(node),
        };
        self.pending
            .extract_if(.., |(_, meeting)| is_concerned(meeting))
            .map(|(_, meeting)| meeting)
            .collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<PendingBarrier> {
        self.pending.drain(..).map(|(_, meeting)| meeting).collect()
    }

    /// Whether the node waits at the barrier `name`.
    pub(super) fn has_arrived(&self, node: &str, name: &str) -> bool {
        self.find(name)
            .is_ok_and(|at| self.pending[at].1.has_node(node))
    }

    pub(super) fn waits(
        &self,
        matches: impl Fn(&BarrierWaiter) -> bool,
    ) -> Vec<BarrierWaitSummary> {
        let all = self
            .pending
            .iter()
            .flat_map(|(name, meeting)| meeting.waiters.iter().map(move |one| (name, one)));
        let wait = |(name, one): (&String, &BarrierWaiter)| BarrierWaitSummary {
            who: one.who.clone(),
            name: name.clone(),
            waited: one.arrived_at.elapsed(),
        };
        all.filter(|(_, one)| matches(one)).map(wait).collect()
    }
}

fn disagreement_error(
    meeting: &PendingBarrier,
    label: &str,
    members: BarrierMembers,
) -> BrokenBarrier {
    let mut said: Vec<String> = meeting
        .waiters
        .iter()
        .map(|one| format!("{} says {}", one.label, describe_members(meeting.members)))
        .collect();
    said.push(format!("{label} says {}", describe_members(members)));
    let text = format!(
        "the participants disagree on who takes part:\n{}",
        said.join("\n")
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
