//! Follows a wait through the wait-for graph, until the chain ends or reaches a cycle.
//!
//! | a wait for | leads to |
//! |---|---|
//! | a lock of the standard library, tokio, `parking_lot` or `dashmap`; a permit of tokio | the thread or task with the guard or the permit |
//! | room in a channel of the standard library, tokio or `crossbeam` | the one with the receiver |
//! | a `oneshot` channel of tokio | the one with the sender; if that is in a message on an `mpsc` channel of tokio, the one with the receiver |
//! | a `JoinHandle` or a `JoinSet` | the thread or task |
//! | a TCP connection to another node on this machine | the one with the other end; the one with the listener, if the connection is not accepted |
//! | a TCP connection to any other process | its addresses, from which a report finds a child process or a shared server |
//! | a response of hyper, so also of reqwest and tonic | the handler of that request |
//!
//! The chain ends at any other wait, and at a value that lies in a collection or behind an `Arc`,
//! such as a sender in a map of open requests. The messages of a channel are read only if the
//! source code shows that the task still has the receiver. Only the oldest ones are read: at most
//! 256, and fewer if they are deeply nested.

use std::collections::{HashMap, HashSet};

use peer_base::diag::hang::{ChainEnd, ChainLink, PartyActivity, WaitChain, WaitCycle, WaitParty};
use peer_base::util::sort;

use super::graph::{ActorId, Edge, Graph, Holder, Key};
use crate::traced::actor::{Progress, WaitKind};

/// `LONGEST` is the maximum number of actors in a chain. `UNORDERED` is the maximum number in a
/// list of waiters or possible holders.
const LONGEST: usize = 12;
const UNORDERED: usize = 4;

/// A wait chain, with its actors and the index of the cycle that it reaches, if any.
#[derive(Default)]
pub(crate) struct Followed {
    pub(crate) chain: WaitChain,
    pub(crate) actors: Vec<ActorId>,
    pub(crate) cycle: Option<usize>,
}

pub(crate) struct Chains<'a> {
    pub(crate) graph: &'a Graph<'a>,
    pub(crate) cycles: Vec<WaitCycle>,
    /// Maps each member of a cycle to the cycle's index in `cycles`.
    pub(crate) members: HashMap<ActorId, usize>,
}

impl<'a> Chains<'a> {
    pub(crate) fn of(graph: &'a Graph<'a>) -> Self {
        let mut chains = Self {
            graph,
            cycles: Vec::new(),
            members: HashMap::new(),
        };
        for (cycle, way_out) in graph.cycles() {
            chains
                .members
                .extend(cycle.iter().map(|(id, _)| (*id, chains.cycles.len())));
            let members: Vec<WaitParty> = cycle
                .iter()
                .filter_map(|(id, _)| chains.party(*id, None))
                .collect();
            let locks = cycle
                .iter()
                .filter(|(_, edge)| edge.link == ChainLink::Holds(WaitKind::Lock));
            let waiters = chains.distinct(
                locks.flat_map(|(_, edge)| graph.waiters(edge.key)),
                &members,
            );
            chains.cycles.push(WaitCycle {
                members,
                waiters,
                way_out,
                holds_up_request: false,
                age: None,
            });
        }
        chains
    }

    fn party(&self, id: ActorId, link: Option<ChainLink>) -> Option<WaitParty> {
        self.graph.actor(id).party(self.graph.nodes[id.0].id, link)
    }

    /// Converts actors to `WaitParty` values for a report. Omits duplicates and those in `known`.
    /// Returns at most `UNORDERED` values.
    fn distinct(
        &self,
        actors: impl Iterator<Item = ActorId>,
        known: &[WaitParty],
    ) -> Vec<WaitParty> {
        let mut seen = HashSet::new();
        let parties =
            actors.filter(|id| seen.insert((id.0, self.graph.actor(*id).frames.as_ptr())));
        let mut all: Vec<WaitParty> = parties.filter_map(|id| self.party(id, None)).collect();
        all.retain(|party| !known.iter().any(|it| it.has_same_node_and_trace(party)));
        sort::by_key(&mut all, WaitParty::clone);
        all.dedup_by(|a, b| a.has_same_node_and_trace(b));
        all.truncate(UNORDERED);
        all
    }

    /// Builds the wait chain that starts at an actor.
    pub(super) fn behind_actor(&self, id: ActorId) -> Followed {
        let mut followed = Followed::default();
        if let Some(edge) = self.visit(id, None, &mut followed) {
            self.follow(edge, &mut followed);
        }
        followed
    }

    /// Builds the wait chain that starts at a client's connection.
    pub(super) fn behind_edge(&self, edge: Edge) -> Followed {
        let mut followed = Followed::default();
        self.follow(edge, &mut followed);
        followed
    }

    fn follow(&self, first: Edge, followed: &mut Followed) {
        let mut next = Some(first);
        while let Some(edge) = next.filter(|_| followed.actors.len() < LONGEST) {
            let Some(holder) = self.holder(edge) else {
                followed.chain.end = self.dead_end(edge, &followed.chain.parties);
                return;
            };
            if followed.actors.contains(&holder.id) {
                // A task that seems to wait for itself is not reported as a loop: its memory may
                // still show a guard that it has dropped.
                let is_own = followed.actors.last() == Some(&holder.id);
                followed.chain.end = if is_own {
                    ChainEnd::Unknown
                } else {
                    ChainEnd::Loop
                };
                return;
            }
            let edge = match edge.link {
                ChainLink::Holds(kind) if holder.is_guess => Edge {
                    link: ChainLink::MayHold(kind),
                    ..edge
                },
                _ => edge,
            };
            next = self.visit(holder.id, Some(edge), followed);
            if self.graph.actor(holder.id).frames.is_empty()
                && next.is_none()
                && edge.from.is_some()
            {
                followed.chain.end = self.dead_end(edge, &[]);
            }
        }
    }

    /// Adds an actor to the chain, and returns the edge to follow next. That edge never leads back
    /// over the connection through which the actor was reached.
    fn visit(&self, id: ActorId, by: Option<Edge>, followed: &mut Followed) -> Option<Edge> {
        followed.actors.push(id);
        followed
            .chain
            .parties
            .extend(self.party(id, by.map(|edge| edge.link)));
        if let Some(cycle) = self.members.get(&id) {
            (followed.cycle, followed.chain.end) = (Some(*cycle), ChainEnd::Cycle);
            return None;
        }
        let back = by.and_then(|edge| edge.from).map(|from| from.other());
        let waits = self.graph.actor(id).progress != Progress::Spins;
        let next = self
            .graph
            .edges(id)
            .into_iter()
            .find(|edge| waits && (back.is_none() || edge.from != back));
        if let Some(own) = self
            .graph
            .way_outside(id)
            .filter(|own| waits && next.is_none() && Some(*own) != back)
        {
            followed.chain.end = ChainEnd::Socket([own.local, own.remote]);
        }
        next
    }

    /// Chooses the holder of the awaited resource, at which the chain continues. A holder that was
    /// only guessed from its stack contents is chosen only if other evidence supports the guess.
    fn holder(&self, edge: Edge) -> Option<Holder> {
        let holders = self.graph.holders(edge.key);
        let is_wrong = |holder: &Holder| {
            let is_stalled = matches!(
                self.graph.actor(holder.id).progress,
                Progress::Spins | Progress::BlocksRuntime
            );
            is_stalled || self.members.contains_key(&holder.id)
        };
        let is_only = holders.len() == 1 && edge.link != ChainLink::Holds(WaitKind::Lock);
        let first = holders.first().filter(|holder| !holder.is_guess || is_only);
        // Prefer the branch that reads the connection: in a `select!`, another branch of the same
        // task may be waiting for a shutdown signal.
        let task = |holder: &Holder| self.graph.actor(holder.id).resources().last();
        let is_idle = |holder: &&Holder| self.graph.actor(holder.id).waits_for(WaitKind::Message);
        let reader = first.filter(is_idle).and_then(|idle| {
            holders
                .iter()
                .find(|it| it.is_reader && task(it) == task(idle))
        });
        holders
            .iter()
            .find(|holder| is_wrong(holder))
            .or(reader)
            .or(first)
            .copied()
    }

    /// Determines how a chain ends when no holder of the last awaited resource can be chosen.
    fn dead_end(&self, edge: Edge, known: &[WaitParty]) -> ChainEnd {
        let (Key::Local(node, _) | Key::Endpoint(node, ..)) = edge.key;
        let node = self.graph.nodes[node].id.clone();
        let other_end = edge.from.and_then(|from| self.graph.socket(from.other()));
        match edge.link {
            ChainLink::Listener => ChainEnd::Unaccepted(node),
            ChainLink::Connection if other_end.is_some_and(|socket| socket.has_unread_data) => {
                ChainEnd::Unread(node)
            }
            ChainLink::Connection => ChainEnd::Unseen(node),
            ChainLink::Holds(WaitKind::Lock) => {
                // Also list the threads that seem to wait for the lock as possible holders. Such a
                // thread may already hold the lock through a guard that is a temporary value, which
                // no variable reveals.
                let waiters = self
                    .graph
                    .waiters(edge.key)
                    .filter(|id| self.graph.actor(*id).is_thread);
                let all = self.distinct(
                    self.graph
                        .holders(edge.key)
                        .iter()
                        .map(|it| it.id)
                        .chain(waiters),
                    known,
                );
                if all.is_empty() {
                    ChainEnd::Unknown
                } else {
                    ChainEnd::AnyOf(all)
                }
            }
            ChainLink::Holds(WaitKind::Permit)
                if known
                    .last()
                    .is_some_and(|it| it.state != PartyActivity::Moves) =>
            {
                ChainEnd::NoPermit
            }
            _ => ChainEnd::Unknown,
        }
    }
}
