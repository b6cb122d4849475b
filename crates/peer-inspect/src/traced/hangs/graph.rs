//! The wait-for graph of the threads and tasks of all nodes.
//!
//! An [`Edge`] leads from a waiting actor to a [`Target`], such as a lock. Each target has a list
//! of [`Holder`]s, which are the actors that can end the wait. Suppose that a handler in node `a`
//! takes a lock and calls node `b`, whose handler calls back into `a`:
//!
//! ```text
//! actor          waits for           target of its edge     holder of that target
//! a: transfer    connection 1        b's end of 1           b: audit
//! b: audit       connection 2        a's end of 2           a: balance
//! a: balance     the lock at 0x70    a's address 0x70       a: transfer
//! ```
//!
//! Going from each actor to the holder of its target leads back to `transfer`. The module `cycles`
//! decides whether such a cycle is a deadlock, and `chains` follows the edges for a report.
//!
//! The graph is built in four steps:
//!
//! 1. Index the connection ends of all nodes by their addresses in the kernel's TCP table. The
//!    other end of a connection is the one with the local and the remote address swapped.
//! 2. Find the connection of each HTTP/2 multiplexer, so that a stream leads to a connection, too.
//! 3. Turn the waits of each actor into edges.
//! 4. Add each actor to the holders of what it holds, and sort the most likely holder first. A
//!    target may have several holders, because memory still contains guards that have been dropped.
//!
//! The internal futures of hyper and h2 run no user code, but they are actors too, because they
//! connect an awaited reply to a socket or a stream.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::mem;

use peer_base::diag::hang::ChainLink;
use peer_base::diag::node_id::NodeId;
use peer_base::util::sort;

use crate::traced::actor::{Actor, Holding, Progress, Resource, WaitKind};
use crate::traced::sockets::{Endpoint, Socket, Sockets};

/// A snapshot of a node's actors and sockets.
#[derive(Clone, Copy)]
pub(crate) struct NodeState<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) actors: &'a [Actor],
    pub(crate) sockets: &'a Sockets,
    /// Whether the node may have threads or tasks that do work, but are not among the `actors`.
    pub(crate) has_hidden_work: bool,
}

/// Identifies an actor in the graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ActorId {
    /// The index of the actor's node.
    pub(crate) node: usize,
    /// The index of the actor within its node.
    pub(crate) index: usize,
}

/// Something that an actor can wait for. `node` is the index of the node that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Target {
    /// A resource in the waiting actor's own node, such as a lock or a channel.
    Local { node: usize, resource: Resource },
    /// One end of a connection, or a listener. For HTTP/2, `stream` selects one request.
    Endpoint {
        node: usize,
        endpoint: Endpoint,
        stream: Option<u64>,
    },
}

impl Target {
    pub(super) fn node(self) -> usize {
        match self {
            Self::Local { node, .. } | Self::Endpoint { node, .. } => node,
        }
    }
}

/// An edge from a waiting actor to the target whose holders can end the wait.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) target: Target,
    pub(super) link: ChainLink,
    /// If the actor waits on a connection, the actor's own end of that connection.
    pub(super) own_end: Option<Endpoint>,
}

/// A waiting actor, with the first of its edges.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiter {
    pub(super) id: ActorId,
    pub(super) edge: Edge,
}

/// An actor that holds a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Holder {
    pub(super) id: ActorId,
    /// Whether the only evidence is the target's address on the actor's stack.
    pub(super) is_guess: bool,
    /// Whether the holder only waits for more data on the connection. Such a holder is not working
    /// on a request, so it is not expected to send an answer.
    pub(super) is_reader: bool,
}

/// The sort key that puts the most likely holder of a target first. Earlier fields weigh more, and
/// `false` comes before `true`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HolderRank {
    is_reader: bool,
    runs_no_user_code: bool,
    waits_for_same_target: bool,
    /// For a lock, an active holder is preferred, because its activity explains the wait.
    is_inactive: bool,
    /// For a connection, the newest request is preferred, because it is the one that failed.
    stream: Reverse<Option<u64>>,
    is_guess: bool,
    is_uncontended: bool,
    has_no_edge: bool,
    waits_for_message: bool,
}

/// A connection end that belongs to a node.
#[derive(Clone, Copy)]
struct NodeSocket {
    node: usize,
    socket: Socket,
    /// This is false while the connection waits in the queue of the node's listener.
    is_accepted: bool,
}

/// The connection end that a socket or an HTTP/2 stream uses.
#[derive(Clone, Copy)]
struct ConnectionUse {
    endpoint: Endpoint,
    stream: Option<u64>,
}

pub(crate) struct WaitGraph<'a> {
    pub(super) nodes: &'a [NodeState<'a>],
    sockets: HashMap<Endpoint, NodeSocket>,
    /// The connection end of each HTTP/2 multiplexer, by the index of its node and its address.
    multiplexers: HashMap<(usize, u64), Endpoint>,
    /// The holders of each target, most likely first.
    holders: HashMap<Target, Vec<Holder>>,
    /// The actors that have an edge, ordered by id.
    waiters: Vec<Waiter>,
}

impl<'a> WaitGraph<'a> {
    pub(super) fn new(nodes: &'a [NodeState<'a>]) -> Self {
        let mut graph = Self {
            nodes,
            sockets: HashMap::new(),
            multiplexers: HashMap::new(),
            holders: HashMap::new(),
            waiters: Vec::new(),
        };
        graph.index_sockets();
        graph.index_multiplexers();
        graph.add_waiters();
        graph.add_holders();
        graph.sort_holders();
        graph
    }

    fn index_sockets(&mut self) {
        for (node, state) in self.nodes.iter().enumerate() {
            for &socket in state.sockets.open.values() {
                if !socket.is_listener {
                    let accepted = NodeSocket {
                        node,
                        socket,
                        is_accepted: true,
                    };
                    self.sockets.insert(socket.endpoint, accepted);
                }
            }
            for &socket in &state.sockets.unaccepted {
                let queued = NodeSocket {
                    node,
                    socket,
                    is_accepted: false,
                };
                self.sockets.insert(socket.endpoint, queued);
            }
        }
    }

    /// Finds the connection of each multiplexer. The actor that holds a multiplexer also holds the
    /// socket of its connection.
    fn index_multiplexers(&mut self) {
        for (id, actor) in self.actors() {
            for holding in &actor.holds {
                let Holding::Multiplexer(address) = *holding else {
                    continue;
                };
                let connection = actor
                    .held_resources()
                    .find_map(|resource| self.connection_of(id.node, resource));
                if let Some(connection) = connection {
                    self.multiplexers
                        .insert((id.node, address), connection.endpoint);
                }
            }
        }
    }

    /// Records the waiting actors, and gives each awaited target an empty list of holders.
    fn add_waiters(&mut self) {
        for (id, _) in self.actors() {
            let edges = self.edges(id);
            for edge in &edges {
                self.holders.entry(edge.target).or_default();
            }
            if let Some(&edge) = edges.first() {
                self.waiters.push(Waiter { id, edge });
            }
        }
    }

    fn add_holders(&mut self) {
        for (id, actor) in self.actors() {
            // A task that awaits a reply on a `oneshot` channel does not count as holding that
            // channel's sender. The task has sent the sender away with its request, but its memory
            // may still contain a stale copy.
            let awaited_reply = actor
                .main_wait()
                .filter(|wait| wait.kind == WaitKind::Reply)
                .and_then(|wait| wait.resource);

            for holding in &actor.holds {
                let resource = match *holding {
                    Holding::Certain(resource) if Some(resource) != awaited_reply => resource,
                    Holding::Queued(address) | Holding::Guess(address) => Resource::Memory(address),
                    _ => continue,
                };
                let holder = Holder {
                    id,
                    is_guess: matches!(holding, Holding::Guess(_)),
                    is_reader: false,
                };
                self.add_holder(holder, resource);
            }
        }
    }

    /// Records the holder of a connection, or of a local resource that some actor waits for. The
    /// holders of a connection are always needed, because the test may wait at its other end.
    fn add_holder(&mut self, mut holder: Holder, resource: Resource) {
        let node = holder.id.node;

        if let Some(ConnectionUse { endpoint, stream }) = self.connection_of(node, resource) {
            holder.is_reader = self.is_reader(holder.id, endpoint);
            // The holder of one stream is also a holder of the connection as a whole.
            for stream in [stream, None] {
                let target = Target::Endpoint {
                    node,
                    endpoint,
                    stream,
                };
                push_once(self.holders.entry(target).or_default(), holder);
            }
        } else if let Some(holders) = self.holders.get_mut(&Target::Local { node, resource }) {
            push_once(holders, holder);
        }
    }

    /// Returns whether the actor waits for nothing but more data on this connection end.
    fn is_reader(&self, id: ActorId, endpoint: Endpoint) -> bool {
        let waits = &self.actor(id).waits;
        let mut awaited = waits.iter().filter_map(|wait| wait.resource).peekable();
        if awaited.peek().is_none() {
            return false;
        }

        let waits_only_on_connection = awaited.all(|resource| {
            self.connection_of(id.node, resource)
                .is_some_and(|connection| connection.endpoint == endpoint)
        });
        // An actor that waits on a socket with unread data must be waiting to write, not to read.
        waits_only_on_connection && !self.has_unread_data(endpoint)
    }

    fn sort_holders(&mut self) {
        let mut holders_by_target = mem::take(&mut self.holders);
        for (target, holders) in &mut holders_by_target {
            sort::by_key(holders, |holder| self.rank_holder(*target, holder));
        }
        self.holders = holders_by_target;
    }

    fn rank_holder(&self, target: Target, holder: &Holder) -> HolderRank {
        let actor = self.actor(holder.id);
        let edge = find_waiter(&self.waiters, holder.id).map(|waiter| waiter.edge);
        let is_connection = matches!(target, Target::Endpoint { .. });
        let stream = if is_connection {
            held_stream(actor)
        } else {
            None
        };

        HolderRank {
            is_reader: holder.is_reader,
            runs_no_user_code: actor.frames.is_empty(),
            waits_for_same_target: edge.is_some_and(|edge| edge.target == target),
            is_inactive: is_connection || actor.progress == Progress::None,
            stream: Reverse(stream),
            is_guess: holder.is_guess,
            is_uncontended: !actor.is_contended(),
            has_no_edge: edge.is_none(),
            waits_for_message: actor.waits_for(WaitKind::Message),
        }
    }

    /// Returns the actors of all nodes, ordered by id.
    pub(super) fn actors(&self) -> impl Iterator<Item = (ActorId, &'a Actor)> + use<'a> {
        self.nodes.iter().enumerate().flat_map(|(node, state)| {
            let actors = state.actors.iter().enumerate();
            actors.map(move |(index, actor)| (ActorId { node, index }, actor))
        })
    }

    pub(super) fn actor(&self, id: ActorId) -> &'a Actor {
        &self.nodes[id.node].actors[id.index]
    }

    /// Returns the holders of a target, most likely first.
    pub(super) fn holders(&self, target: Target) -> &[Holder] {
        self.holders.get(&target).map_or(&[], Vec::as_slice)
    }

    /// Returns the actors that have an edge, ordered by id.
    pub(super) fn waiters(&self) -> &[Waiter] {
        &self.waiters
    }

    /// Returns the actors that wait for a target. Only each actor's first edge counts.
    pub(super) fn waiters_for(&self, target: Target) -> impl Iterator<Item = ActorId> {
        self.waiters
            .iter()
            .filter(move |waiter| waiter.edge.target == target)
            .map(|waiter| waiter.id)
    }

    /// Returns the socket for this connection end, if it belongs to a node.
    pub(super) fn socket(&self, endpoint: Endpoint) -> Option<Socket> {
        self.sockets.get(&endpoint).map(|owned| owned.socket)
    }

    /// Returns whether this connection end belongs to a node, and has data that was not read yet.
    pub(super) fn has_unread_data(&self, endpoint: Endpoint) -> bool {
        self.socket(endpoint)
            .is_some_and(|socket| socket.has_unread_data)
    }

    /// Returns an edge for each of the actor's waits that has a known target. Waits for a contended
    /// resource, such as a lock, come first. Waits for I/O come last.
    pub(super) fn edges(&self, id: ActorId) -> Vec<Edge> {
        let mut waits: Vec<(WaitKind, Resource)> = self
            .actor(id)
            .waits
            .iter()
            .filter_map(|wait| Some((wait.kind, wait.resource?)))
            .collect();
        sort::by_key(&mut waits, |wait| *wait);

        waits
            .into_iter()
            .filter_map(|(kind, resource)| self.edge_for_wait(id.node, kind, resource))
            .collect()
    }

    fn edge_for_wait(&self, node: usize, kind: WaitKind, resource: Resource) -> Option<Edge> {
        if kind == WaitKind::Io {
            let connection = self.connection_of(node, resource)?;
            return self.edge_to_other_end(connection.endpoint, connection.stream);
        }
        Some(Edge {
            target: Target::Local { node, resource },
            link: ChainLink::Holds(kind),
            own_end: None,
        })
    }

    /// Returns the edge to the other end of a connection, if that end belongs to a node. If that
    /// node has not accepted the connection, the edge leads to the node's listener.
    pub(super) fn edge_to_other_end(&self, own_end: Endpoint, stream: Option<u64>) -> Option<Edge> {
        let other = self.sockets.get(&own_end.other_end())?;
        let node = other.node;

        if other.is_accepted {
            return Some(Edge {
                target: Target::Endpoint {
                    node,
                    endpoint: other.socket.endpoint,
                    stream,
                },
                link: ChainLink::Connection,
                own_end: Some(own_end),
            });
        }
        Some(Edge {
            target: Target::Endpoint {
                node,
                endpoint: self.nodes[node].sockets.listener_for(own_end.remote)?,
                stream: None,
            },
            link: ChainLink::Listener,
            own_end: Some(own_end),
        })
    }

    /// Returns the actor's end of a connection on which it waits, and which its node has opened as
    /// a client.
    pub(super) fn awaited_outgoing_connection(&self, id: ActorId) -> Option<Endpoint> {
        let sockets = self.nodes[id.node].sockets;
        self.actor(id)
            .waits
            .iter()
            .filter(|wait| wait.kind == WaitKind::Io)
            .filter_map(|wait| self.connection_of(id.node, wait.resource?))
            .map(|connection| connection.endpoint)
            .find(|own_end| sockets.listener_for(own_end.local).is_none())
    }

    /// Returns the connection end that a node's resource refers to, if it is a socket or a stream.
    fn connection_of(&self, node: usize, resource: Resource) -> Option<ConnectionUse> {
        match resource {
            Resource::Socket(descriptor) => Some(ConnectionUse {
                endpoint: self.nodes[node].sockets.open.get(&descriptor)?.endpoint,
                stream: None,
            }),
            Resource::Stream(multiplexer, stream) => Some(ConnectionUse {
                endpoint: *self.multiplexers.get(&(node, multiplexer))?,
                stream: Some(stream),
            }),
            Resource::Memory(_) | Resource::Thread(_) | Resource::FileLock(_) => None,
        }
    }
}

/// Finds an actor in a list of waiters that is ordered by id.
pub(super) fn find_waiter(waiters: &[Waiter], id: ActorId) -> Option<Waiter> {
    let index = waiters.binary_search_by_key(&id, |waiter| waiter.id).ok()?;
    Some(waiters[index])
}

/// Appends a holder unless its actor is already listed. The actors are added one after another, so
/// only the last entry can be the same actor.
fn push_once(holders: &mut Vec<Holder>, holder: Holder) {
    if holders.last().is_none_or(|last| last.id != holder.id) {
        holders.push(holder);
    }
}

/// Returns the id of the first HTTP/2 stream that the actor holds.
fn held_stream(actor: &Actor) -> Option<u64> {
    actor.held_resources().find_map(|resource| match resource {
        Resource::Stream(_, stream) => Some(stream),
        _ => None,
    })
}
