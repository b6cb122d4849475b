//! The wait-for graph of the threads and tasks of all nodes. A wait on a TCP connection leads to
//! the actors that own the other end.
//!
//! The two ends of a connection are matched by their addresses in the kernel's TCP table. The
//! internal futures of hyper and h2 run no user code, but they are actors too, because they connect
//! an awaited reply to a socket or a stream.
//!
//! Two rules prevent false deadlocks:
//!
//! - Memory still contains guards that have been dropped, so a resource may appear to have several
//!   holders. A cycle counts only if all of them are stuck.
//! - An actor that is reading from a connection does not owe a reply on it. Otherwise every idle
//!   connection would be a cycle.

use std::collections::{HashMap, HashSet};

use peer_base::diag::hang::{ChainLink, CycleEscape};
use peer_base::diag::node_id::NodeId;
use peer_base::util::sort;

use crate::traced::actor::{Actor, Holding, Progress, Resource, Wait, WaitKind};
use crate::traced::sockets::{Endpoint, Socket, Sockets};

/// A snapshot of a node's actors and sockets.
#[derive(Clone, Copy)]
pub(crate) struct NodeState<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) actors: &'a [Actor],
    pub(crate) sockets: &'a Sockets,
}

/// Identifies an actor by the index of its node and its index within that node.
pub(crate) type ActorId = (usize, usize);

/// A cycle in the wait-for graph. Each actor is paired with its edge to the next actor.
type Ring = Vec<(ActorId, Edge)>;

/// A resource that an actor can wait for, with the index of the resource's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    Local(usize, Resource),
    /// One end of a connection, or a listener. For HTTP/2, the last field selects a stream.
    Endpoint(usize, Endpoint, Option<u64>),
}

/// An edge from a waiting actor to the resource whose holders can end the wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Edge {
    pub(crate) key: Key,
    pub(crate) link: ChainLink,
    /// If the actor waits on a connection, the actor's own end of that connection.
    pub(crate) from: Option<Endpoint>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Holder {
    pub(crate) id: ActorId,
    pub(super) is_guess: bool,
    /// Whether the holder only waits for more data on the connection. Such a holder is not working
    /// on a request, so it is not expected to send an answer.
    pub(super) is_reader: bool,
}

pub(crate) struct Graph<'a> {
    pub(crate) nodes: &'a [NodeState<'a>],
    /// Maps each connection end to its node's index, its socket, and whether the node has accepted
    /// the connection.
    endpoints: HashMap<Endpoint, (usize, Socket, bool)>,
    multiplexers: HashMap<(usize, u64), Endpoint>,
    /// The holders of each resource, most likely first. There may be several, because a dropped
    /// guard can still be visible in memory.
    holders: HashMap<Key, Vec<Holder>>,
    /// The first outgoing edge of each actor that has one, ordered by actor.
    waiters: Vec<(ActorId, Edge)>,
}

impl<'a> Graph<'a> {
    pub(crate) fn of(nodes: &'a [NodeState<'a>]) -> Self {
        let (endpoints, multiplexers, holders, waiters) = Default::default();
        let mut graph = Self {
            nodes,
            endpoints,
            multiplexers,
            holders,
            waiters,
        };
        for (at, node) in nodes.iter().enumerate() {
            let open = node
                .sockets
                .open
                .values()
                .filter(|it| !it.is_listener)
                .map(|socket| (socket, true));
            let all = open.chain(node.sockets.unaccepted.iter().map(|socket| (socket, false)));
            graph.endpoints.extend(
                all.map(|(socket, is_accepted)| (socket.endpoint, (at, *socket, is_accepted))),
            );
        }
        for (id, actor) in graph.actors() {
            for held in &actor.holds {
                if let Holding::Multiplexer(address) = held
                    && let Some((endpoint, _)) =
                        actor.resources().find_map(|it| graph.endpoint(id.0, it))
                {
                    graph.multiplexers.insert((id.0, *address), endpoint);
                }
            }
        }
        let edges: Vec<_> = graph
            .actors()
            .map(|(id, _)| (id, graph.edges(id)))
            .collect();
        graph.holders = edges
            .iter()
            .flat_map(|(_, edges)| edges)
            .map(|edge| (edge.key, Vec::new()))
            .collect();
        graph.waiters = edges
            .into_iter()
            .filter_map(|(id, edges)| Some((id, *edges.first()?)))
            .collect();
        graph.actors().for_each(|(id, _)| graph.add_holder(id));
        let mut holders = std::mem::take(&mut graph.holders);
        holders
            .iter_mut()
            .for_each(|(key, all)| sort::by_key(all, |holder| graph.order(*key, holder)));
        Self { holders, ..graph }
    }

    pub(crate) fn actors(&self) -> impl Iterator<Item = (ActorId, &'a Actor)> + use<'a> {
        let of_node = |(node, state): (usize, &'a NodeState<'a>)| {
            state
                .actors
                .iter()
                .enumerate()
                .map(move |(at, actor)| ((node, at), actor))
        };
        self.nodes.iter().enumerate().flat_map(of_node)
    }

    pub(crate) fn actor(&self, (node, at): ActorId) -> &'a Actor {
        &self.nodes[node].actors[at]
    }

    fn add_holder(&mut self, id: ActorId) {
        let actor = self.actor(id);
        // A task that awaits a reply on a `oneshot` channel does not count as holding that
        // channel's sender. The task has sent the sender away with its request, but its memory may
        // still contain a stale copy.
        let own = actor
            .wait()
            .filter(|wait| wait.kind == WaitKind::Reply)
            .and_then(|wait| wait.resource);
        for held in &actor.holds {
            let (resource, is_guess) = match *held {
                Holding::Sure(resource) if Some(resource) != own => (resource, false),
                Holding::Queued(address) => (Resource::Memory(address), false),
                Holding::Guess(address) => (Resource::Memory(address), true),
                _ => continue,
            };
            let add = |all: &mut Vec<Holder>, is_reader| {
                if all.last().is_none_or(|last| last.id != id) {
                    all.push(Holder {
                        id,
                        is_guess,
                        is_reader,
                    });
                }
            };
            if let Some((endpoint, stream)) = self.endpoint(id.0, resource) {
                let is_reader = self.is_reader(id, endpoint);
                for stream in [stream, None] {
                    add(
                        self.holders
                            .entry(Key::Endpoint(id.0, endpoint, stream))
                            .or_default(),
                        is_reader,
                    );
                }
            } else if let Some(all) = self.holders.get_mut(&Key::Local(id.0, resource)) {
                add(all, false);
            }
        }
    }

    fn is_reader(&self, id: ActorId, endpoint: Endpoint) -> bool {
        let actor = self.actor(id);
        let mut resources = actor
            .waits
            .iter()
            .filter_map(|wait| wait.resource)
            .peekable();
        // An actor that waits on a socket with unread data must be waiting to write, not to read.
        resources.peek().is_some()
            && resources.all(|it| {
                self.endpoint(id.0, it)
                    .is_some_and(|(own, _)| own == endpoint)
            })
            && self
                .socket(endpoint)
                .is_none_or(|socket| !socket.has_unread_data)
    }

    /// Returns the sort key that puts the most likely holder of a resource first.
    fn order(&self, key: Key, holder: &Holder) -> impl Ord + use<> {
        let (actor, edge) = (self.actor(holder.id), edge_of(&self.waiters, holder.id));
        let stream = actor.resources().find_map(|it| {
            if let Resource::Stream(_, id) = it {
                Some(id)
            } else {
                None
            }
        });
        let is_connection = matches!(key, Key::Endpoint(..));
        (
            (
                holder.is_reader,
                actor.frames.is_empty(),
                edge.is_some_and(|edge| edge.key == key),
            ),
            // For a lock, prefer a holder that is active (its progress is not `Progress::None`),
            // since its activity explains the wait. For a connection, prefer the newest request,
            // which is the one that failed.
            (
                is_connection || actor.progress == Progress::None,
                std::cmp::Reverse(stream.filter(|_| is_connection)),
            ),
            (
                holder.is_guess,
                !actor.is_contended(),
                edge.is_none(),
                actor.waits_for(WaitKind::Message),
            ),
        )
    }

    /// Returns the connection end that a node's resource refers to, and the HTTP/2 stream id if
    /// there is one.
    fn endpoint(&self, node: usize, resource: Resource) -> Option<(Endpoint, Option<u64>)> {
        match resource {
            Resource::Socket(descriptor) => Some((
                self.nodes[node].sockets.open.get(&descriptor)?.endpoint,
                None,
            )),
            Resource::Stream(multiplexer, id) => {
                Some((*self.multiplexers.get(&(node, multiplexer))?, Some(id)))
            }
            Resource::Memory(_) | Resource::Thread(_) => None,
        }
    }

    /// Returns the socket for this connection end, if it belongs to a node.
    pub(crate) fn socket(&self, endpoint: Endpoint) -> Option<Socket> {
        self.endpoints.get(&endpoint).map(|(_, socket, _)| *socket)
    }

    /// Returns the edge to the other end of a connection, if that end belongs to a node.
    pub(super) fn across(&self, from: Endpoint, stream: Option<u64>) -> Option<Edge> {
        let (node, socket, is_accepted) = *self.endpoints.get(&from.other())?;
        let (key, link) = match is_accepted {
            true => (
                Key::Endpoint(node, socket.endpoint, stream),
                ChainLink::Connection,
            ),
            false => (
                Key::Endpoint(node, self.nodes[node].sockets.listener(from.remote)?, None),
                ChainLink::Listener,
            ),
        };
        Some(Edge {
            key,
            link,
            from: Some(from),
        })
    }

    /// Returns an edge for each of the actor's waits that has a known target. Waits for a contended
    /// resource, such as a lock, come first. Waits for I/O come last.
    pub(super) fn edges(&self, id: ActorId) -> Vec<Edge> {
        let mut waits: Vec<_> = self
            .actor(id)
            .waits
            .iter()
            .filter_map(|it| Some((it.kind, it.resource?)))
            .collect();
        sort::by_key(&mut waits, |wait| *wait);
        let edge = |(kind, resource)| match kind {
            WaitKind::Io => self
                .endpoint(id.0, resource)
                .and_then(|(from, stream)| self.across(from, stream)),
            _ => Some(Edge {
                key: Key::Local(id.0, resource),
                link: ChainLink::Holds(kind),
                from: None,
            }),
        };
        waits.into_iter().filter_map(edge).collect()
    }

    /// Returns a connection on which the actor waits, and which it has opened to a process that is
    /// not in the graph.
    pub(super) fn way_outside(&self, id: ActorId) -> Option<Endpoint> {
        let waits = self
            .actor(id)
            .waits
            .iter()
            .filter(|wait| wait.kind == WaitKind::Io);
        let mut endpoints = waits.filter_map(|wait| Some(self.endpoint(id.0, wait.resource?)?.0));
        endpoints.find(|own| self.nodes[id.0].sockets.listener(own.local).is_none())
    }

    pub(crate) fn holders(&self, key: Key) -> &[Holder] {
        self.holders.get(&key).map_or(&[], Vec::as_slice)
    }

    /// Returns the actors that wait for the resource `key`. Only each actor's first edge counts.
    pub(super) fn waiters(&self, key: Key) -> impl Iterator<Item = ActorId> {
        self.waiters
            .iter()
            .filter(move |(_, edge)| edge.key == key)
            .map(|(id, _)| *id)
    }

    /// Returns all cycles, each with the event that could break it. Cycles that nothing can break
    /// come first.
    pub(crate) fn cycles(&self) -> Vec<(Ring, Option<CycleEscape>)> {
        let (mut cycles, mut seen) = (Vec::new(), HashSet::new());
        for tolerated in [None, Some(CycleEscape::Timer), Some(CycleEscape::Other)] {
            let stuck = self.stuck(tolerated);
            for start in &stuck {
                let next = |(_, edge): &(ActorId, Edge)| {
                    let holder = self.holders(edge.key).first()?.id;
                    Some((holder, edge_of(&stuck, holder)?))
                };
                let walk = std::iter::successors(Some(*start), next);
                let path: Vec<_> = walk.take_while(|(id, _)| seen.insert(*id)).collect();
                let repeated = path.last().and_then(next);
                if let Some(at) = path
                    .iter()
                    .position(|(id, _)| repeated.is_some_and(|(it, _)| it == *id))
                {
                    let cycle = path[at..].to_vec();
                    cycles
                        .extend((!self.has_idle_connection(&cycle)).then_some((cycle, tolerated)));
                }
            }
        }
        cycles
    }

    /// Returns whether both ends of one connection in the cycle wait for data, as in a proxy or a
    /// duplex link. Such a cycle is not a deadlock, because a pending request would show up as
    /// unread data.
    fn has_idle_connection(&self, cycle: &[(ActorId, Edge)]) -> bool {
        let reads = |end: &Endpoint| {
            self.socket(*end)
                .is_some_and(|socket| !socket.has_unread_data)
        };
        let readers: HashSet<Endpoint> = cycle
            .iter()
            .filter_map(|(_, edge)| edge.from)
            .filter(reads)
            .collect();
        readers.iter().any(|end| readers.contains(&end.other()))
    }

    /// Returns the actors whose waits can never end. A wait that has a `CycleEscape`, such as a timeout,
    /// still counts as endless if its `CycleEscape` is less than or equal to `tolerated`.
    fn stuck(&self, tolerated: Option<CycleEscape>) -> Vec<(ActorId, Edge)> {
        let mut stuck = self.waiters.clone();
        stuck.retain(|(id, _)| self.actor(*id).is_still() && way_out(self.actor(*id)) <= tolerated);
        // A resource may become free if one of its holders can continue. The actors that wait for
        // that resource can then continue too.
        let (mut next, mut behind) = (Vec::new(), HashMap::<Key, Vec<Key>>::new());
        for key in stuck
            .iter()
            .map(|(_, edge)| edge.key)
            .collect::<HashSet<_>>()
        {
            let mut holders = self
                .holders(key)
                .iter()
                .filter(|holder| !holder.is_reader)
                .peekable();
            next.extend(holders.peek().is_none().then_some(key));
            for holder in holders {
                edge_of(&stuck, holder.id)
                    .map_or(&mut next, |edge| behind.entry(edge.key).or_default())
                    .push(key);
            }
        }
        // That includes the holders that only their source code rules out, because a guess must not
        // make a proof.
        for (id, actor) in self.actors() {
            for held in &actor.holds {
                let Holding::Doubtful(address) = held else {
                    continue;
                };
                let key = Key::Local(id.0, Resource::Memory(*address));
                edge_of(&stuck, id)
                    .map_or(&mut next, |edge| behind.entry(edge.key).or_default())
                    .push(key);
            }
        }
        let mut free = HashSet::new();
        while let Some(key) = next.pop() {
            free.insert(key);
            next.extend(behind.remove(&key).unwrap_or_default());
        }
        stuck.retain(|(_, edge)| !free.contains(&edge.key));
        stuck
    }
}

/// Finds the edge of an actor in a list that is ordered by actor.
fn edge_of(waiters: &[(ActorId, Edge)], id: ActorId) -> Option<Edge> {
    waiters
        .binary_search_by_key(&id, |(id, _)| *id)
        .ok()
        .map(|at| waiters[at].1)
}

/// Returns what else could end an actor's wait if the resource that it mainly waits for never
/// becomes available.
fn way_out(actor: &Actor) -> Option<CycleEscape> {
    let is_one = |wait: &Wait| *wait == actor.waits[0];
    // These waits can end without the known holder. Another task in a `JoinSet` may finish, and a
    // semaphore permit may be stored in a place that the inspection does not see.
    if !actor.waits.iter().all(is_one)
        || actor.waits_for(WaitKind::JoinAny)
        || actor.waits_for(WaitKind::Permit)
    {
        return Some(CycleEscape::Other);
    }
    actor.has_timeout.then_some(CycleEscape::Timer)
}
