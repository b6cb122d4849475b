//! Finds the requests that the nodes had not answered when a test failed.
//!
//! If the test fails with the time-out of a client, any unanswered request counts, however long ago
//! the client gave up, unless a later request on the same connection was answered. For other
//! failures, only the last 600 ms count.

use std::cmp::Reverse;
use std::ops::Range;
use std::time::{Duration, Instant};

use peer_base::diag::hang::{ChainEnd, ChainLink, PartyActivity};
use peer_base::util::sort;

use super::chains::{Chains, Followed};
use super::graph::Edge;
use crate::traced::sockets::{Endpoint, Sockets};
use crate::traced::traffic::connections::{RELATED, Seen, Tracked};
use crate::traced::traffic::exchange::Status;

/// A request younger than this is not reported, because it may simply still be in progress.
pub(super) const YOUNGEST: Duration = Duration::from_millis(150);

/// A request younger than this is reported only if its server is seen to be working on it.
const SILENT: Duration = Duration::from_millis(450);

/// The maximum number of connections whose wait chains are followed.
const FOLLOWED: usize = 64;

/// Whether a node's connections may carry HTTP/2 control frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    Http2,
    Plain,
    Unknown,
}

/// The test's connections, and the context needed to decide whether their requests are unanswered.
#[derive(Clone, Copy)]
pub(crate) struct Clients<'a> {
    pub(crate) connections: &'a [Tracked],
    /// The framing of each node, by node index.
    pub(crate) framings: &'a [Framing],
    /// The period in which a request may have caused the failure. It ends with the failure.
    pub(crate) period: &'a Range<Instant>,
    /// When the connections were read last.
    pub(crate) read_at: Instant,
}

/// An unanswered request, and the chain of waits that delays its answer.
pub(crate) struct Unanswered {
    pub(crate) node: usize,
    pub(crate) port: u16,
    pub(crate) waited: Option<Duration>,
    /// How long before the failure the client gave up, unless that was only a moment.
    pub(super) ended: Option<Duration>,
    pub(crate) followed: Followed,
}

impl Clients<'_> {
    /// The last request on a connection to a node.
    pub(crate) fn last_request(
        self,
        connection: &Tracked,
        node: usize,
        chains: Option<&Chains<'_>>,
    ) -> Option<Seen> {
        // A server that uses hyper may also serve its own protocol, on connections that user code
        // handles directly.
        let is_users = chains
            .and_then(|it| Some((it.graph, it.graph.across(connection.endpoint, None)?)))
            .is_some_and(|(graph, edge)| {
                let mut actors = graph
                    .holders(edge.key)
                    .iter()
                    .map(|holder| graph.actor(holder.id))
                    .peekable();
                edge.link == ChainLink::Connection
                    && actors.peek().is_some()
                    && actors.all(|actor| !actor.frames.is_empty() && !actor.is_handler)
            });
        match self.framings[node] {
            Framing::Http2 if is_users => connection.plain,
            Framing::Http2 => connection.framed,
            Framing::Plain => connection.plain,
            Framing::Unknown => [connection.framed?, connection.plain?]
                .into_iter()
                .min_by_key(|it| it.request.status),
        }
    }

    /// Returns the unanswered requests, most relevant first. Requests that the test has abandoned
    /// come first, because pending requests may belong to background clients. Within each group,
    /// newer requests come first, because older requests may be subscriptions.
    ///
    /// If the test's connections show no unanswered request, returns the requests that are visible
    /// only on a server. The client of such a request may be another process. It may also have
    /// given up before its connection was first observed.
    pub(crate) fn unanswered(self, chains: &Chains<'_>) -> Vec<Unanswered> {
        let nodes = chains.graph.nodes;
        let mut seen: Vec<(Endpoint, usize, Seen)> = (self.connections.iter())
            .filter_map(|connection| {
                let node = server(nodes.iter().map(|node| node.sockets), connection.endpoint)?;
                let seen = self.last_request(connection, node, Some(chains))?;
                (seen.may_explain(self.period) && seen.age() >= YOUNGEST).then_some((
                    connection.endpoint,
                    node,
                    seen,
                ))
            })
            .collect();
        let is_open = |seen: &Seen| seen.at == self.read_at;
        // Rank young pending requests last, because a busy test always has requests in progress.
        let is_young = |seen: &Seen| seen.at.min(self.period.end) < seen.request.sent_at + SILENT;
        sort::by_key(&mut seen, |(.., seen)| {
            (
                is_open(seen),
                is_open(seen) && is_young(seen),
                Reverse(seen.request.sent_at),
            )
        });
        let of_test = seen
            .into_iter()
            .take(FOLLOWED)
            .filter_map(|(own, node, seen)| {
                let edge = chains.graph.across(own, None);
                let is_silent = seen.request.status == Status::Unanswered && seen.age() >= SILENT;
                let is_sure = is_silent || edge.is_some_and(|edge| is_busy(chains, edge));
                let waited = seen
                    .at
                    .min(self.period.end)
                    .saturating_duration_since(seen.request.sent_at);
                let mut followed = edge
                    .map(|edge| chains.behind_edge(edge))
                    .unwrap_or_default();
                if edge.is_none() {
                    followed.chain.end = ChainEnd::Socket([own.local, own.remote]);
                }
                let ended = self
                    .period
                    .end
                    .checked_duration_since(seen.until)
                    .filter(|ended| *ended >= RELATED);
                is_sure.then_some(Unanswered {
                    node,
                    port: own.remote.port(),
                    waited: Some(waited),
                    ended,
                    followed,
                })
            });
        let of_test: Vec<_> = of_test.collect();
        if of_test.is_empty() {
            self.neglected(chains)
        } else {
            of_test
        }
    }

    fn neglected(self, chains: &Chains<'_>) -> Vec<Unanswered> {
        let (graph, mut all) = (chains.graph, Vec::new());
        for (node, state) in graph.nodes.iter().enumerate() {
            for socket in state.sockets.open.values().chain(&state.sockets.unaccepted) {
                let client = socket.endpoint.other();
                let own = self.connections.iter().rfind(|it| it.endpoint == client);
                let last = own.and_then(|own| self.last_request(own, node, Some(chains)));
                let may_wait =
                    own.map_or(socket.is_hung_up && graph.socket(client).is_none(), |_| {
                        last.is_some_and(|last| {
                            last.request.status != Status::Answered
                                || self.framings[node] == Framing::Http2
                        })
                    });
                let is_served = may_wait && state.sockets.listener(socket.endpoint.local).is_some();
                let edge = graph
                    .across(client, None)
                    .filter(|_| is_served && all.len() < FOLLOWED);
                if let Some(edge) = edge.filter(|edge| is_busy(chains, *edge)) {
                    let followed = chains.behind_edge(edge);
                    // A server that only streams data to a subscriber also looks busy. So require
                    // further evidence that a request is unanswered.
                    let is_idle =
                        |state| matches!(state, PartyActivity::Waits(Some(kind)) if kind.is_idle());
                    let is_handler = followed
                        .actors
                        .first()
                        .is_some_and(|id| graph.actor(*id).is_handler);
                    let owes = followed.chain.parties.first().is_some_and(|party| {
                        party.state != PartyActivity::Moves && !is_idle(party.state)
                    });
                    if owes || is_handler || followed.actors.len() > 1 || socket.has_unread_data {
                        all.push(Unanswered {
                            node,
                            port: socket.endpoint.local.port(),
                            waited: None,
                            ended: None,
                            followed,
                        });
                    }
                }
            }
        }
        all
    }
}

/// Returns whether the node at the other end of a connection is doing anything other than waiting
/// for the next request on it.
fn is_busy(chains: &Chains<'_>, edge: Edge) -> bool {
    let holders = chains.graph.holders(edge.key);
    let has_users = holders
        .iter()
        .any(|it| !chains.graph.actor(it.id).frames.is_empty());
    edge.link == ChainLink::Listener
        || holders
            .iter()
            .any(|it| chains.graph.actor(it.id).is_handler)
        || has_users && !holders.iter().any(|it| it.is_reader)
}

/// Returns the index of the node that one of the test's connections leads to. The node may have
/// closed its end.
pub(crate) fn server<'a>(
    nodes: impl Iterator<Item = &'a Sockets> + Clone,
    own: Endpoint,
) -> Option<usize> {
    let mut listeners = nodes
        .clone()
        .enumerate()
        .filter(|(_, sockets)| sockets.listener(own.remote).is_some());
    match (listeners.next(), listeners.next()) {
        (Some((only, _)), None) => Some(only),
        (None, _) => None,
        // Nodes with separate network addresses may all listen on the same port, so find the node
        // that has this connection.
        _ => nodes
            .into_iter()
            .position(|sockets| sockets.serves(own.other())),
    }
}
