//! The barriers of a scope. This module decides which participants a barrier waits for, and when a
//! barrier *breaks*, which fails all waits at it.
//!
//! The origin decides when a barrier is complete, and a node only reports that it has arrived. Only
//! the origin's scope knows which nodes exist, which of them are down or paused, and what the
//! missing ones are doing.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use peer_node::api::barrier::{
    BarrierArrival, BarrierMembers, BarrierOutcome, BarrierParticipant, BrokenBarrier,
};
use peer_node::diag::error::BarrierBreakCause;
use peer_report::cause::evidence::MissedBarrier;

use super::peers::ScopePeers;
use crate::snapshot::PeerSnapshot;
use crate::state::incarnation::Incarnation;

mod table;
mod timeout_report;

use table::BarrierWaitSummary;
use table::{BarrierReplies, BarrierTable, BarrierTimer, BarrierWaiter, PendingBarrier};
use timeout_report::BarrierTimeoutReport;

/// The barriers that are not closed. The scope of a plain test lives until the process exits, so
/// closing removes them.
static OPEN_BARRIERS: Mutex<Vec<Weak<ScopeBarriers>>> = Mutex::new(Vec::new());

pub struct ScopeBarriers {
    /// The id of the scope that owns these barriers.
    scope_id: u64,
    is_test: bool,
    peers: Arc<ScopePeers>,
    table: Mutex<BarrierTable>,
    participants: Mutex<BarrierParticipants>,
    /// The last time-out of each barrier that has had one.
    missed: Mutex<Vec<MissedBarrier>>,
}

/// The participants that a barrier waits for, unless it counts arrivals with `parties`.
enum BarrierParticipants {
    NodesAndOrigin,
    Nodes,
    /// Only the named nodes, which run the body of an `everywhere` test. Once one of these nodes
    /// has finished the body, `left` holds the error that later arrivals receive.
    Ranks {
        names: Vec<String>,
        left: Option<BrokenBarrier>,
    },
}

/// The scope of a thread that arrives at another scope's barrier, such as a test at a barrier of
/// its group.
pub(crate) struct BarrierCaller {
    pub(crate) label: String,
    pub(super) scope_id: u64,
}

impl ScopeBarriers {
    pub(crate) fn new(scope: u64, is_test: bool, peers: Arc<ScopePeers>) -> Arc<Self> {
        let participants = Mutex::new(BarrierParticipants::NodesAndOrigin);
        let barriers = Arc::new(Self {
            scope_id: scope,
            is_test,
            peers,
            table: Mutex::default(),
            participants,
            missed: Mutex::default(),
        });
        let mut all = OPEN_BARRIERS.lock();
        all.retain(|barriers| barriers.strong_count() > 0);
        all.push(Arc::downgrade(&barriers));
        barriers
    }

    pub(super) fn origin_label(&self) -> &'static str {
        if self.is_test {
            "the test"
        } else {
            "the origin"
        }
    }

    fn waits_for_origin(&self) -> bool {
        matches!(
            *self.participants.lock(),
            BarrierParticipants::NodesAndOrigin
        )
    }

    fn participating_nodes(&self) -> Vec<Arc<Incarnation>> {
        let mut nodes = self.peers.running_nodes();
        if let BarrierParticipants::Ranks { names, .. } = &*self.participants.lock() {
            nodes.retain(|node| names.iter().any(|name| **name == *node.identity.name));
        }
        nodes
    }

    /// Records an arrival. `caller` is set if a thread of another scope arrives.
    pub(super) fn arrive(
        self: &Arc<Self>,
        who: BarrierParticipant,
        caller: Option<BarrierCaller>,
        arrival: BarrierArrival,
        is_for_test: bool,
    ) {
        let mut table = self.table.lock();
        let answers = self.record_arrival(&mut table, who, caller, arrival, is_for_test);
        drop(table);
        deliver_outcomes(answers);
    }

    fn record_arrival(
        self: &Arc<Self>,
        table: &mut BarrierTable,
        who: BarrierParticipant,
        caller: Option<BarrierCaller>,
        mut arrival: BarrierArrival,
        is_for_test: bool,
    ) -> BarrierReplies {
        if arrival.members == BarrierMembers::All && !self.waits_for_origin() {
            arrival.members = BarrierMembers::Nodes;
        }
        let nodes = self.participating_nodes();
        let (label, by) = match (&who, caller) {
            (BarrierParticipant::Node(name), _) => {
                let node = nodes.iter().find(|node| node.identity.name == *name);
                (
                    format!(
                        "`{}`",
                        node.map_or_else(|| name.to_string(), |node| node.identity.node())
                    ),
                    None,
                )
            }
            (BarrierParticipant::Origin, Some(caller)) => (caller.label, Some(caller.scope_id)),
            (BarrierParticipant::Origin, None) => {
                (self.origin_label().to_owned(), Some(self.scope_id))
            }
        };
        // Decide whether the test would receive the error if this wait failed. If a node is
        // waiting, its error can reach the test only as the result of a remote call, so a call to
        // that node must be in flight.
        let is_called = |node: &Arc<Incarnation>| {
            who.is_node(&node.identity.name) && node.link.has_waiting_caller()
        };
        let is_for_test =
            is_for_test && (who == BarrierParticipant::Origin || nodes.iter().any(is_called));
        let names: Vec<&str> = nodes.iter().map(|node| &*node.identity.name).collect();
        let BarrierArrival {
            id,
            name,
            members,
            timeout,
            on_outcome: answer,
        } = arrival;
        if let BarrierParticipants::Ranks {
            left: Some(broken), ..
        } = &*self.participants.lock()
            && !matches!(members, BarrierMembers::Count(_))
        {
            return vec![(answer, BarrierOutcome::Broken(broken.clone()))];
        }
        if who == BarrierParticipant::Origin
            && members == BarrierMembers::All
            && names.is_empty()
            && table.close_reason.is_none()
        {
            return vec![(answer, BarrierOutcome::Broken(self.no_nodes_error()))];
        }
        let one = BarrierWaiter {
            id,
            who: who.clone(),
            label,
            scope_id: by,
            arrived_at: Instant::now(),
            error_reaches_test: is_for_test,
            answer,
            timer: None,
        };
        let answers = table.arrive(&name, members, one, &names);
        if answers.is_empty() {
            let timer = self.start_timer(name.clone(), who.clone(), id, timeout);
            table.set_timer(&name, &who, id, timer);
        }
        answers
    }

    /// Returns the error for an origin that arrives at a barrier while its scope has no nodes.
    /// Without this error, the origin would pass the barrier at once, and nodes that start later
    /// would wait for it in vain.
    fn no_nodes_error(&self) -> BrokenBarrier {
        let what = "no other participant exists: this scope has no running node";
        BrokenBarrier::new(BarrierBreakCause::Refused, what).with_hint(if self.is_test {
            "to wait for nodes that the tests of a group share, use `Peer::barrier`"
        } else {
            "this process is not a node, so there is also no parent process (origin) that could \
             arrive at the barrier"
        })
    }

    fn start_timer(
        self: &Arc<Self>,
        name: String,
        who: BarrierParticipant,
        id: u64,
        limit: Duration,
    ) -> Option<BarrierTimer> {
        let (barriers, deadline) = (
            Arc::downgrade(self),
            Deadline::after_unless_debugging(limit),
        );
        deadline.instant()?;
        let task = io_thread::spawn(async move {
            deadline.wait().await;
            if let Some(barriers) = barriers.upgrade() {
                barriers.time_out(&name, &who, id, limit);
            }
        });
        Some(BarrierTimer(task.abort_handle()))
    }

    fn time_out(&self, name: &str, who: &BarrierParticipant, id: u64, limit: Duration) {
        let mut table = self.table.lock();
        let Some(meeting) = table.take_if_waiting(name, who, id) else {
            return;
        };
        let waits = table.waits(|_| true);
        drop(table);
        let nodes: Vec<PeerSnapshot> = self
            .participating_nodes()
            .iter()
            .map(PeerSnapshot::capture)
            .collect();
        let mut missing: Vec<_> = nodes
            .iter()
            .filter(|node| !meeting.has_node(node.name()))
            .map(PeerSnapshot::id)
            .collect();
        // If not all of them were needed, it is unknown which ones were meant to arrive.
        if matches!(meeting.members, BarrierMembers::Count(parties) if meeting.waiters.len() + missing.len() > parties as usize)
        {
            missing.clear();
        }
        let mut missed = self.missed.lock();
        missed.retain(|earlier| earlier.name != name);
        missed.push(MissedBarrier {
            name: name.to_owned(),
            missing,
        });
        drop(missed);
        let whose = meeting
            .waiters
            .iter()
            .find(|one| one.id == id && one.who == *who);
        let whose = whose.map_or("a participant", |one| one.label.as_str());
        let origin = self.waits_for_origin().then(|| self.origin_label());
        let broken = BarrierTimeoutReport {
            timed_out_label: whose,
            limit,
            origin_label: origin,
        }
        .build_error(&meeting, &nodes, &waits);
        break_all([meeting], &broken);
    }

    pub(super) fn withdraw(&self, who: &BarrierParticipant, id: u64) {
        self.table.lock().withdraw(who, id);
    }

    /// Breaks the barriers that wait for a node that went down. If one of the resulting errors will
    /// reach the test, first calls `observe`, which records that the test has observed the node's
    /// exit.
    pub(super) fn on_node_down(
        &self,
        name: &str,
        node: &str,
        reason: &Reason,
        output: &str,
        observe: impl FnOnce(),
    ) {
        let meetings = self.table.lock().take_dependent_on(name);
        let broken = BrokenBarrier {
            node: Some(node.to_owned()),
            output: output.to_owned(),
            ..BrokenBarrier::new(
                BarrierBreakCause::Down(reason.clone()),
                format!("the node went down: {reason}"),
            )
        };
        if meetings
            .iter()
            .flat_map(|meeting| &meeting.waiters)
            .any(|one| one.error_reaches_test)
        {
            observe();
        }
        break_all(meetings, &broken);
    }
}

// Methods for the test harness, which chooses the participants, closes the barriers, and reports
// who is waiting.
impl ScopeBarriers {
    /// Breaks all barriers, and refuses later arrivals.
    pub(super) fn close(&self, why: &str) {
        let mut table = self.table.lock();
        table.close_reason.get_or_insert_with(|| why.to_owned());
        let meetings = table.take_all();
        drop(table);
        OPEN_BARRIERS
            .lock()
            .retain(|other| !std::ptr::eq(other.as_ptr(), self));
        break_all(meetings, &BrokenBarrier::new(BarrierBreakCause::Ended, why));
    }

    /// Excludes the origin from all barriers, except those that wait for a fixed number of
    /// participants with `parties`.
    pub fn restrict_to_nodes(&self) {
        *self.participants.lock() = BarrierParticipants::Nodes;
    }

    /// Restricts the participants to the nodes with these names; `None` lifts the restriction.
    pub fn restrict_to_ranks(&self, ranks: Option<Vec<String>>) {
        *self.participants.lock() = ranks.map_or(BarrierParticipants::NodesAndOrigin, |names| {
            BarrierParticipants::Ranks { names, left: None }
        });
    }

    /// Called when the node `name` has finished the body of an `everywhere` test. Breaks all
    /// current and future barriers that wait for that node.
    pub fn on_rank_finished(&self, name: &str, node: &str) {
        let text = "the node has finished its test body and will not arrive";
        let broken = BrokenBarrier {
            node: Some(node.to_owned()),
            ..BrokenBarrier::new(BarrierBreakCause::Ended, text)
        };
        let mut table = self.table.lock();
        if let BarrierParticipants::Ranks { left, .. } = &mut *self.participants.lock() {
            left.get_or_insert_with(|| broken.clone());
        }
        let meetings = table.take_dependent_on(name);
        drop(table);
        break_all(meetings, &broken);
    }

    /// Returns the barriers that have timed out.
    pub fn missed(&self) -> Vec<MissedBarrier> {
        self.missed.lock().clone()
    }

    /// Returns the barriers at which `node` is waiting, each with the time waited so far.
    pub(super) fn waits_of_node(&self, node: &str) -> Vec<(String, Duration)> {
        let waits = self.table.lock().waits(|one| one.who.is_node(node));
        waits
            .into_iter()
            .map(|wait| (wait.name, wait.waited))
            .collect()
    }

    /// Describes each barrier, in any scope, at which a thread of this scope is waiting: its name,
    /// the time waited, and the missing nodes.
    pub fn describe_own_waits(&self) -> Vec<String> {
        let all: Vec<_> = OPEN_BARRIERS
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .collect();
        all.iter()
            .flat_map(|other| other.describe_waits_of_scope(self.scope_id))
            .collect()
    }

    /// Describes each barrier of this scope at which a thread of the scope with id `scope` is
    /// waiting.
    fn describe_waits_of_scope(&self, scope: u64) -> Vec<String> {
        let nodes = self.participating_nodes();
        let table = self.table.lock();
        let waits = table.waits(|one| one.scope_id == Some(scope));
        let describe = |wait: BarrierWaitSummary| {
            let missing = nodes
                .iter()
                .filter(|node| !table.has_arrived(&node.identity.name, &wait.name));
            let missing: Vec<String> = missing
                .map(|node| format!("`{}`", node.identity.node()))
                .collect();
            let missing = if missing.is_empty() {
                String::new()
            } else {
                format!("; missing: {}", missing.join(", "))
            };
            format!(
                "`{}`, for {}{missing}",
                wait.name,
                timeouts::format_tenths(wait.waited)
            )
        };
        waits.into_iter().map(describe).collect()
    }
}

/// Fails all waits at these barriers with `why`. The caller must not hold a lock.
fn break_all(meetings: impl IntoIterator<Item = PendingBarrier>, why: &BrokenBarrier) {
    deliver_outcomes(
        meetings
            .into_iter()
            .flat_map(|meeting| meeting.into_replies(&BarrierOutcome::Broken(why.clone())))
            .collect(),
    );
}

/// Delivers the verdicts to the waiting participants. The caller must not hold a lock.
fn deliver_outcomes(answers: BarrierReplies) {
    for (answer, verdict) in answers {
        answer(verdict);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_tests_do_not_visit_the_barriers_of_an_ended_scope() {
        let barriers = ScopeBarriers::new(0, true, Arc::default());
        let is_listed = || {
            OPEN_BARRIERS
                .lock()
                .iter()
                .any(|listed| listed.as_ptr() == Arc::as_ptr(&barriers))
        };
        assert!(is_listed());
        barriers.close("the test ended");
        assert!(!is_listed());
    }
}
