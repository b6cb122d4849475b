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
use peer_node::api::barrier::{Arrival, BarrierOutcome, Broken, Members, Who};
use peer_node::diag::error::Break;
use peer_report::cause::evidence::MissedBarrier;

use super::peers::Peers;
use crate::snapshot::Snapshot;
use crate::state::incarnation::Incarnation;

mod table;
mod timeout_report;

use table::Wait;
use table::{Answers, Meeting, Table, Timer, Waiting};
use timeout_report::TimeoutReport;

/// The barriers that are not closed. The scope of a plain test lives until the process exits, so
/// closing removes them.
static OPEN: Mutex<Vec<Weak<Barriers>>> = Mutex::new(Vec::new());

pub struct Barriers {
    /// The id of the scope that owns these barriers.
    scope: u64,
    is_test: bool,
    peers: Arc<Peers>,
    table: Mutex<Table>,
    participants: Mutex<Participants>,
    /// The last time-out of each barrier that has had one.
    missed: Mutex<Vec<MissedBarrier>>,
}

/// The participants that a barrier waits for, unless it counts arrivals with `parties`.
enum Participants {
    NodesAndOrigin,
    Nodes,
    /// Only the named nodes, which run the body of an `everywhere` test. Once one of these nodes
    /// has finished the body, `left` holds the error that later arrivals receive.
    Ranks {
        names: Vec<String>,
        left: Option<Broken>,
    },
}

/// The scope of a thread that arrives at another scope's barrier, such as a test at a barrier of
/// its group.
pub(crate) struct Caller {
    pub(crate) label: String,
    pub(super) scope: u64,
}

impl Barriers {
    pub(crate) fn new(scope: u64, is_test: bool, peers: Arc<Peers>) -> Arc<Self> {
        let participants = Mutex::new(Participants::NodesAndOrigin);
        let barriers = Arc::new(Self {
            scope,
            is_test,
            peers,
            table: Mutex::default(),
            participants,
            missed: Mutex::default(),
        });
        let mut all = OPEN.lock();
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
        matches!(*self.participants.lock(), Participants::NodesAndOrigin)
    }

    fn nodes(&self) -> Vec<Arc<Incarnation>> {
        let mut nodes = self.peers.nodes();
        if let Participants::Ranks { names, .. } = &*self.participants.lock() {
            nodes.retain(|node| names.iter().any(|name| **name == *node.identity.name));
        }
        nodes
    }

    /// Records an arrival. `caller` is set if a thread of another scope arrives.
    pub(super) fn arrive(
        self: &Arc<Self>,
        who: Who,
        caller: Option<Caller>,
        arrival: Arrival,
        is_for_test: bool,
    ) {
        let mut table = self.table.lock();
        let answers = self.arrived(&mut table, who, caller, arrival, is_for_test);
        drop(table);
        answer(answers);
    }

    fn arrived(
        self: &Arc<Self>,
        table: &mut Table,
        who: Who,
        caller: Option<Caller>,
        mut arrival: Arrival,
        is_for_test: bool,
    ) -> Answers {
        if arrival.members == Members::All && !self.waits_for_origin() {
            arrival.members = Members::Nodes;
        }
        let nodes = self.nodes();
        let (label, by) = match (&who, caller) {
            (Who::Node(name), _) => {
                let node = nodes.iter().find(|node| node.identity.name == *name);
                (
                    format!(
                        "`{}`",
                        node.map_or_else(|| name.to_string(), |node| node.identity.node())
                    ),
                    None,
                )
            }
            (Who::Origin, Some(caller)) => (caller.label, Some(caller.scope)),
            (Who::Origin, None) => (self.origin_label().to_owned(), Some(self.scope)),
        };
        // Decide whether the test would receive the error if this wait failed. If a node is
        // waiting, its error can reach the test only as the result of a remote call, so a call to
        // that node must be in flight.
        let is_called =
            |node: &Arc<Incarnation>| who.is_node(&node.identity.name) && node.link.is_called();
        let is_for_test = is_for_test && (who == Who::Origin || nodes.iter().any(is_called));
        let names: Vec<&str> = nodes.iter().map(|node| &*node.identity.name).collect();
        let Arrival {
            id,
            name,
            members,
            timeout,
            answer,
        } = arrival;
        if let Participants::Ranks {
            left: Some(broken), ..
        } = &*self.participants.lock()
            && !matches!(members, Members::Count(_))
        {
            return vec![(answer, BarrierOutcome::Broken(broken.clone()))];
        }
        if who == Who::Origin
            && members == Members::All
            && names.is_empty()
            && table.closed.is_none()
        {
            return vec![(answer, BarrierOutcome::Broken(self.without_nodes()))];
        }
        let one = Waiting {
            id,
            who: who.clone(),
            label,
            by,
            since: Instant::now(),
            is_for_test,
            answer,
            timer: None,
        };
        let answers = table.arrive(&name, members, one, &names);
        if answers.is_empty() {
            let timer = self.timer(name.clone(), who.clone(), id, timeout);
            table.set_timer(&name, &who, id, timer);
        }
        answers
    }

    /// Returns the error for an origin that arrives at a barrier while its scope has no nodes.
    /// Without this error, the origin would pass the barrier at once, and nodes that start later
    /// would wait for it in vain.
    fn without_nodes(&self) -> Broken {
        let what = "no other participant exists: this scope has no running node";
        Broken::new(Break::Refused, what).hint(if self.is_test {
            "to wait for nodes that the tests of a group share, use `Peer::barrier`"
        } else {
            "this process is not a node, so there is also no parent process (origin) that could \
             arrive at the barrier"
        })
    }

    fn timer(self: &Arc<Self>, name: String, who: Who, id: u64, limit: Duration) -> Option<Timer> {
        let (barriers, deadline) = (Arc::downgrade(self), Deadline::of_user(limit));
        deadline.instant()?;
        let task = io_thread::spawn(async move {
            deadline.passed().await;
            if let Some(barriers) = barriers.upgrade() {
                barriers.time_out(&name, &who, id, limit);
            }
        });
        Some(Timer(task.abort_handle()))
    }

    fn time_out(&self, name: &str, who: &Who, id: u64, limit: Duration) {
        let mut table = self.table.lock();
        let Some(meeting) = table.take_with(name, who, id) else {
            return;
        };
        let waits = table.waits(|_| true);
        drop(table);
        let nodes: Vec<Snapshot> = self.nodes().iter().map(Snapshot::of).collect();
        let mut missing: Vec<_> = nodes
            .iter()
            .filter(|node| !meeting.has_node(node.name()))
            .map(Snapshot::id)
            .collect();
        // If not all of them were needed, it is unknown which ones were meant to arrive.
        if matches!(meeting.members, Members::Count(parties) if meeting.waiting.len() + missing.len() > parties as usize)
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
            .waiting
            .iter()
            .find(|one| one.id == id && one.who == *who);
        let whose = whose.map_or("a participant", |one| one.label.as_str());
        let origin = self.waits_for_origin().then(|| self.origin_label());
        let broken = TimeoutReport {
            whose,
            limit,
            origin,
        }
        .broken(&meeting, &nodes, &waits);
        break_all([meeting], &broken);
    }

    pub(super) fn withdraw(&self, who: &Who, id: u64) {
        self.table.lock().withdraw(who, id);
    }

    /// Breaks the barriers that wait for a node that went down. If one of the resulting errors will
    /// reach the test, first calls `observe`, which records that the test has observed the node's
    /// exit.
    pub(super) fn node_is_down(
        &self,
        name: &str,
        node: &str,
        reason: &Reason,
        output: &str,
        observe: impl FnOnce(),
    ) {
        let meetings = self.table.lock().take_concerned(name);
        let broken = Broken {
            node: Some(node.to_owned()),
            output: output.to_owned(),
            ..Broken::new(
                Break::Down(reason.clone()),
                format!("the node went down: {reason}"),
            )
        };
        if meetings
            .iter()
            .flat_map(|meeting| &meeting.waiting)
            .any(|one| one.is_for_test)
        {
            observe();
        }
        break_all(meetings, &broken);
    }
}

// Methods for the test harness, which chooses the participants, closes the barriers, and reports
// who is waiting.
impl Barriers {
    /// Breaks all barriers, and refuses later arrivals.
    pub(super) fn close(&self, why: &str) {
        let mut table = self.table.lock();
        table.closed.get_or_insert_with(|| why.to_owned());
        let meetings = table.take_all();
        drop(table);
        OPEN.lock()
            .retain(|other| !std::ptr::eq(other.as_ptr(), self));
        break_all(meetings, &Broken::new(Break::Ended, why));
    }

    /// Excludes the origin from all barriers, except those that wait for a fixed number of
    /// participants with `parties`.
    pub fn restrict_to_nodes(&self) {
        *self.participants.lock() = Participants::Nodes;
    }

    /// Restricts the participants to the nodes with these names; `None` lifts the restriction.
    pub fn restrict(&self, ranks: Option<Vec<String>>) {
        *self.participants.lock() = ranks.map_or(Participants::NodesAndOrigin, |names| {
            Participants::Ranks { names, left: None }
        });
    }

    /// Called when the node `name` has finished the body of an `everywhere` test. Breaks all
    /// current and future barriers that wait for that node.
    pub fn rank_leaves(&self, name: &str, node: &str) {
        let text = "the node has finished its test body and will not arrive";
        let broken = Broken {
            node: Some(node.to_owned()),
            ..Broken::new(Break::Ended, text)
        };
        let mut table = self.table.lock();
        if let Participants::Ranks { left, .. } = &mut *self.participants.lock() {
            left.get_or_insert_with(|| broken.clone());
        }
        let meetings = table.take_concerned(name);
        drop(table);
        break_all(meetings, &broken);
    }

    /// Returns the barriers that have timed out.
    pub fn missed(&self) -> Vec<MissedBarrier> {
        self.missed.lock().clone()
    }

    /// Returns the barriers at which `node` is waiting, each with the time waited so far.
    pub(super) fn waits_of(&self, node: &str) -> Vec<(String, Duration)> {
        let waits = self.table.lock().waits(|one| one.who.is_node(node));
        waits
            .into_iter()
            .map(|wait| (wait.name, wait.time))
            .collect()
    }

    /// Describes each barrier, in any scope, at which a thread of this scope is waiting: its name,
    /// the time waited, and the missing nodes.
    pub fn waits_of_own_threads(&self) -> Vec<String> {
        let all: Vec<_> = OPEN.lock().iter().filter_map(Weak::upgrade).collect();
        all.iter()
            .flat_map(|other| other.waits_by(self.scope))
            .collect()
    }

    /// Describes each barrier of this scope at which a thread of the scope with id `scope` is
    /// waiting.
    fn waits_by(&self, scope: u64) -> Vec<String> {
        let nodes = self.nodes();
        let table = self.table.lock();
        let waits = table.waits(|one| one.by == Some(scope));
        let describe = |wait: Wait| {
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
                timeouts::tenths(wait.time)
            )
        };
        waits.into_iter().map(describe).collect()
    }
}

/// Fails all waits at these barriers with `why`. The caller must not hold a lock.
fn break_all(meetings: impl IntoIterator<Item = Meeting>, why: &Broken) {
    answer(
        meetings
            .into_iter()
            .flat_map(|meeting| meeting.answers(&BarrierOutcome::Broken(why.clone())))
            .collect(),
    );
}

/// Delivers the verdicts to the waiting participants. The caller must not hold a lock.
fn answer(answers: Answers) {
    for (answer, verdict) in answers {
        answer(verdict);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_tests_do_not_visit_the_barriers_of_an_ended_scope() {
        let barriers = Barriers::new(0, true, Arc::default());
        let is_listed = || {
            OPEN.lock()
                .iter()
                .any(|listed| listed.as_ptr() == Arc::as_ptr(&barriers))
        };
        assert!(is_listed());
        barriers.close("the test ended");
        assert!(!is_listed());
    }
}
