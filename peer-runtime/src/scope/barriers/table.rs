//! Tracks the arrivals at a scope's barriers, and decides when a barrier is complete. Pure logic,
//! without I/O.

use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_node::api::barrier::{AnswerFn, BarrierOutcome, Broken, Members, Who};
use peer_node::diag::error::Break;
use tokio::task::AbortHandle;

/// The maximum number of participants that may wait at the barriers of one scope.
const ROOM: usize = 65_536;

/// The outcomes to deliver to waiting participants, each with its callback. The caller delivers
/// them after it has released its locks.
pub(super) type Answers = Vec<(AnswerFn, BarrierOutcome)>;

/// The barriers of a scope that have at least one waiting participant.
#[derive(Default)]
pub(super) struct Table {
    /// The barriers with their names, sorted by name.
    meetings: Vec<(String, Meeting)>,
    /// Why arrivals are refused, once the scope has ended.
    pub(super) closed: Option<String>,
}

/// The participants that wait at one barrier.
pub(super) struct Meeting {
    pub(super) members: Members,
    pub(super) waiting: Vec<Waiting>,
}

pub(super) struct Waiting {
    pub(super) id: u64,
    pub(super) who: Who,
    /// The name of the participant in messages.
    pub(super) label: String,
    /// The scope of the thread that arrived; `None` for a node.
    pub(super) by: Option<u64>,
    pub(super) since: Instant,
    /// Whether the test would receive the error if this wait failed.
    pub(super) is_for_test: bool,
    pub(super) answer: AnswerFn,
    pub(super) timer: Option<Timer>,
}

pub(super) struct Wait {
    pub(super) who: Who,
    pub(super) name: String,
    pub time: Duration,
}

/// Times out a wait. Dropping the timer cancels it.
pub(super) struct Timer(pub(super) AbortHandle);

impl Drop for Timer {
    fn drop(&mut self) {
        io_thread::abort(&self.0);
    }
}

impl Meeting {
    pub(super) fn answers(self, verdict: &BarrierOutcome) -> Answers {
        self.waiting
            .into_iter()
            .map(|waiting| (waiting.answer, verdict.clone()))
            .collect()
    }

    pub(super) fn has(&self, who: &Who) -> bool {
        self.waiting.iter().any(|waiting| waiting.who == *who)
    }

    pub(super) fn has_node(&self, node: &str) -> bool {
        self.waiting.iter().any(|waiting| waiting.who.is_node(node))
    }

    fn is_complete(&self, nodes: &[&str]) -> bool {
        match self.members {
            Members::Count(parties) => self.waiting.len() >= parties as usize,
            Members::All if !self.has(&Who::Origin) => false,
            Members::All | Members::Nodes => nodes.iter().all(|node| self.has_node(node)),
        }
    }
}

impl Table {
    /// Records that the participant `one` has arrived at the barrier `name`. `nodes` lists all
    /// participating nodes. Returns the outcomes to deliver, or an empty list while the barrier is
    /// still waiting.
    pub(super) fn arrive(
        &mut self,
        name: &str,
        members: Members,
        one: Waiting,
        nodes: &[&str],
    ) -> Answers {
        if let Some(refused) = self.refusal(&one.who, name, members) {
            return vec![(one.answer, BarrierOutcome::Broken(refused))];
        }
        let at = self.find(name).unwrap_or_else(|at| {
            self.meetings.insert(
                at,
                (
                    name.to_owned(),
                    Meeting {
                        members,
                        waiting: Vec::new(),
                    },
                ),
            );
            at
        });
        let meeting = &mut self.meetings[at].1;
        let disagreement =
            (meeting.members != members).then(|| disagreement(meeting, &one.label, members));
        meeting.waiting.push(one);
        if disagreement.is_none() && !meeting.is_complete(nodes) {
            return Vec::new();
        }
        let verdict = disagreement.map_or(BarrierOutcome::Passed, BarrierOutcome::Broken);
        self.meetings.remove(at).1.answers(&verdict)
    }

    /// The index of the barrier, or the index at which to insert it.
    fn find(&self, name: &str) -> Result<usize, usize> {
        self.meetings
            .binary_search_by(|(other, _)| other.as_str().cmp(name))
    }

    fn refusal(&self, who: &Who, name: &str, members: Members) -> Option<Broken> {
        let refused = |text: &str| Broken::new(Break::Refused, text);
        if let Some(why) = &self.closed {
            return Some(Broken::new(Break::Ended, why));
        }
        if self
            .meetings
            .iter()
            .map(|(_, meeting)| meeting.waiting.len())
            .sum::<usize>()
            >= ROOM
        {
            return Some(refused(
                "the scope has reached its limit of 65,536 concurrent waits at barriers",
            ));
        }
        let counted = matches!(members, Members::Count(_));
        if *who == Who::Origin && members == Members::Nodes {
            let hint = "to wait for a fixed number of participants instead, use `.parties(n)` here \
                        and in the nodes";
            return Some(
                refused(
                    "the origin takes no part in a barrier among nodes: with `.among_nodes()`, the \
                     process that started the nodes cannot wait there",
                )
                .hint(hint),
            );
        }
        let is_there =
            |at: usize| self.meetings[at].1.members == members && self.meetings[at].1.has(who);
        if !counted && self.find(name).is_ok_and(is_there) {
            let hint = "to count each arrival separately, use `.parties(n)`";
            return Some(
                refused(
                    "this participant is already waiting at this barrier, and counts only once",
                )
                .hint(hint),
            );
        }
        None
    }

    pub(super) fn set_timer(&mut self, name: &str, who: &Who, id: u64, timer: Option<Timer>) {
        let Ok(at) = self.find(name) else { return };
        if let Some(waiting) = self.meetings[at]
            .1
            .waiting
            .iter_mut()
            .find(|one| one.id == id && one.who == *who)
        {
            waiting.timer = timer;
        }
    }

    pub(super) fn withdraw(&mut self, who: &Who, id: u64) {
        for (_, meeting) in &mut self.meetings {
            meeting
                .waiting
                .retain(|waiting| waiting.id != id || waiting.who != *who);
        }
        self.meetings
            .retain(|(_, meeting)| !meeting.waiting.is_empty());
    }

    /// Removes and returns the barrier `name`, if the participant `who` is still waiting there with
    /// the arrival `id`.
    pub(super) fn take_with(&mut self, name: &str, who: &Who, id: u64) -> Option<Meeting> {
        let at = self.find(name).ok()?;
        let waits = self.meetings[at]
            .1
            .waiting
            .iter()
            .any(|waiting| waiting.id == id && waiting.who == *who);
        waits.then(|| self.meetings.remove(at).1)
    }

    /// Removes the barriers that cannot be passed without this node.
    pub(super) fn take_concerned(&mut self, node: &str) -> Vec<Meeting> {
        let is_concerned = |meeting: &Meeting| match meeting.members {
            Members::All | Members::Nodes => true,
            Members::Count(_) => meeting.has_node(node),
        };
        self.meetings
            .extract_if(.., |(_, meeting)| is_concerned(meeting))
            .map(|(_, meeting)| meeting)
            .collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<Meeting> {
        self.meetings
            .drain(..)
            .map(|(_, meeting)| meeting)
            .collect()
    }

    /// Whether the node waits at the barrier `name`.
    pub(super) fn has_arrived(&self, node: &str, name: &str) -> bool {
        self.find(name)
            .is_ok_and(|at| self.meetings[at].1.has_node(node))
    }

    pub(super) fn waits(&self, matches: impl Fn(&Waiting) -> bool) -> Vec<Wait> {
        let all = self
            .meetings
            .iter()
            .flat_map(|(name, meeting)| meeting.waiting.iter().map(move |one| (name, one)));
        let wait = |(name, one): (&String, &Waiting)| Wait {
            who: one.who.clone(),
            name: name.clone(),
            time: one.since.elapsed(),
        };
        all.filter(|(_, one)| matches(one)).map(wait).collect()
    }
}

fn disagreement(meeting: &Meeting, label: &str, members: Members) -> Broken {
    let mut said: Vec<String> = meeting
        .waiting
        .iter()
        .map(|one| format!("{} says {}", one.label, described(meeting.members)))
        .collect();
    said.push(format!("{label} says {}", described(members)));
    let text = format!(
        "the participants disagree on who takes part:\n{}",
        said.join("\n")
    );
    Broken::new(Break::Refused, text).hint("use the same barrier options in all participants")
}

fn described(members: Members) -> String {
    match members {
        Members::All => "all nodes and the origin".to_owned(),
        Members::Nodes => "all nodes".to_owned(),
        Members::Count(parties) => format!("`.parties({parties})`"),
    }
}
