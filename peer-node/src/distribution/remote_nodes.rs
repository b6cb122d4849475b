//! Tracks which other nodes are connected or connecting, and decides which attempt wins when two
//! nodes connect to each other at the same time.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::connection::DistConnection;
use super::handshake::HandshakeStatus;
use crate::diag::error::Error;
use crate::term::Atom;

/// Receives the result of an attempt to connect.
pub(super) type ConnectWaiter = oneshot::Receiver<Result<(), Error>>;

#[derive(Debug, Default)]
pub(super) struct RemoteNodes {
    nodes: HashMap<Atom, RemoteNodeState>,
    last_attempt: u64,
    is_closed: bool,
}

/// The connection state of another node. A connection and a connection attempt can exist at the
/// same time. This happens if the other node restarts and reconnects before this node notices that
/// the old connection is lost.
#[derive(Debug, Default)]
struct RemoteNodeState {
    connection: Option<Arc<DistConnection>>,
    attempt: Option<ConnectAttempt>,
    waiters: Vec<oneshot::Sender<Result<(), Error>>>,
}

#[derive(Debug)]
struct ConnectAttempt {
    number: u64,
    /// Whether this node initiated the attempt, rather than the other node.
    is_outgoing: bool,
}

/// What the caller must do next to get a connection to a node.
#[derive(Debug)]
pub(super) enum ConnectAction {
    AlreadyConnected,
    Wait(ConnectWaiter),
    /// Open a new connection. The number identifies this attempt.
    Dial(u64, ConnectWaiter),
}

impl RemoteNodes {
    fn next_attempt(&mut self, is_ours: bool) -> ConnectAttempt {
        self.last_attempt += 1;
        ConnectAttempt {
            number: self.last_attempt,
            is_outgoing: is_ours,
        }
    }

    /// Begins an attempt to connect, unless the node is connected or about to be.
    pub(super) fn begin_outgoing(&mut self, node: &Atom) -> ConnectAction {
        if self.is_closed {
            // Return a waiter whose sender is already dropped, so that awaiting it fails.
            return ConnectAction::Wait(oneshot::channel().1);
        }
        let attempt = self.next_attempt(true);
        let number = attempt.number;
        let peer = self.nodes.entry(node.clone()).or_default();
        if peer.connection.is_some() {
            return ConnectAction::AlreadyConnected;
        }
        let (waiter, result) = oneshot::channel();
        peer.waiters.push(waiter);
        if peer.attempt.is_some() {
            return ConnectAction::Wait(result);
        }
        peer.attempt = Some(attempt);
        ConnectAction::Dial(number, result)
    }

    /// Decides how to answer an incoming connection from `node`. Returns the status, and the
    /// attempt number unless the attempt is rejected.
    pub(super) fn admit_incoming(
        &mut self,
        own: &Atom,
        node: &Atom,
    ) -> (HandshakeStatus, Option<u64>) {
        if self.is_closed || own == node {
            return (HandshakeStatus::NotAllowed, None);
        }
        let attempt = self.next_attempt(false);
        let number = attempt.number;
        let peer = self.nodes.entry(node.clone()).or_default();
        let status = match &peer.attempt {
            _ if peer.connection.is_some() => HandshakeStatus::Alive,
            // Both nodes compare the two names, so they agree on which attempt wins.
            Some(ConnectAttempt {
                is_outgoing: true, ..
            }) if own.as_str() > node.as_str() => {
                return (HandshakeStatus::Nok, None);
            }
            Some(ConnectAttempt {
                is_outgoing: true, ..
            }) => HandshakeStatus::OkSimultaneous,
            _ => HandshakeStatus::Ok,
        };
        peer.attempt = Some(attempt);
        (status, Some(number))
    }

    /// Whether attempt `number` is still the current attempt for `node`.
    pub(super) fn is_current(&self, node: &Atom, number: u64) -> bool {
        let attempt = self.nodes.get(node).and_then(|peer| peer.attempt.as_ref());
        attempt.is_some_and(|attempt| attempt.number == number)
    }

    /// Makes the outgoing attempt `number` the current attempt, even if this node has started a
    /// later attempt since. Returns false if no outgoing attempt is pending any more.
    ///
    /// Call this when the other node has accepted attempt `number`. That node refuses all other
    /// attempts until the accepted attempt ends.
    pub(super) fn make_current(&mut self, node: &Atom, number: u64) -> bool {
        let attempt = self
            .nodes
            .get_mut(node)
            .and_then(|peer| peer.attempt.as_mut());
        let Some(attempt) = attempt.filter(|attempt| attempt.is_outgoing) else {
            return false;
        };
        attempt.number = number;
        true
    }

    /// Records that attempt `number` has established `connection`. Returns false if that attempt is
    /// no longer the current one.
    pub(super) fn complete_attempt(
        &mut self,
        node: &Atom,
        number: u64,
        connection: &Arc<DistConnection>,
    ) -> bool {
        if !self.is_current(node, number) {
            return false;
        }
        let peer = self.nodes.entry(node.clone()).or_default();
        peer.attempt = None;
        peer.connection = Some(connection.clone());
        for waiter in peer.waiters.drain(..) {
            // The send fails if the waiter has given up, which is harmless.
            let _ = waiter.send(Ok(()));
        }
        true
    }

    /// Records that attempt `number` has failed. Does nothing if that attempt is no longer the
    /// current one.
    pub(super) fn fail_attempt(&mut self, node: &Atom, number: u64, error: &Error) {
        if !self.is_current(node, number) {
            return;
        }
        let Some(peer) = self.nodes.get_mut(node) else {
            return;
        };
        peer.attempt = None;
        for waiter in peer.waiters.drain(..) {
            // The send fails if the waiter has given up, which is harmless.
            let _ = waiter.send(Err(error.clone()));
        }
        self.remove_if_unused(node);
    }

    /// Removes and returns the connection to `node`. If `only` holds a connection that is not the
    /// current one to `node`, removes nothing and returns `None`.
    pub(super) fn take_connection(
        &mut self,
        node: &Atom,
        only: Option<&Arc<DistConnection>>,
    ) -> Option<Arc<DistConnection>> {
        let peer = self.nodes.get_mut(node)?;
        let is_meant = |connection: &mut Arc<DistConnection>| {
            only.is_none_or(|only| Arc::ptr_eq(only, connection))
        };
        let taken = peer.connection.take_if(is_meant);
        self.remove_if_unused(node);
        taken
    }

    fn remove_if_unused(&mut self, node: &Atom) {
        if self
            .nodes
            .get(node)
            .is_some_and(|peer| peer.connection.is_none() && peer.attempt.is_none())
        {
            self.nodes.remove(node);
        }
    }

    pub(super) fn connection(&self, node: &Atom) -> Option<Arc<DistConnection>> {
        self.nodes.get(node)?.connection.clone()
    }

    pub(super) fn connections(&self) -> Vec<Arc<DistConnection>> {
        self.nodes
            .values()
            .filter_map(|peer| peer.connection.clone())
            .collect()
    }

    /// The names of the connected nodes, in alphabetical order.
    pub(super) fn connected_names(&self) -> Vec<Atom> {
        let connected = self
            .nodes
            .iter()
            .filter(|(_, peer)| peer.connection.is_some());
        let mut names: Vec<_> = connected.map(|(name, _)| name.clone()).collect();
        names.sort();
        names
    }

    /// Closes all connections, and refuses new ones.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        for (_, peer) in self.nodes.drain() {
            if let Some(connection) = peer.connection {
                connection.close();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diag::error::ErrorKind;

    fn names() -> [Atom; 2] {
        ["a@host", "b@host"].map(Atom::new)
    }

    #[test]
    fn of_two_simultaneous_attempts_the_greater_name_wins() {
        let [small_name, large_name] = names();
        let (mut small, mut large) = (RemoteNodes::default(), RemoteNodes::default());
        assert!(matches!(
            small.begin_outgoing(&large_name),
            ConnectAction::Dial(1, _)
        ));
        assert!(matches!(
            small.begin_outgoing(&large_name),
            ConnectAction::Wait(_)
        ));
        assert!(matches!(
            large.begin_outgoing(&small_name),
            ConnectAction::Dial(1, _)
        ));
        assert_eq!(
            large.admit_incoming(&large_name, &small_name),
            (HandshakeStatus::Nok, None)
        );
        let (status, number) = small.admit_incoming(&small_name, &large_name);
        assert_eq!(status, HandshakeStatus::OkSimultaneous);
        assert!(
            !small.is_current(&large_name, 1) && small.is_current(&large_name, number.unwrap())
        );
        assert!(large.is_current(&small_name, 1));
    }

    #[test]
    fn an_accepted_attempt_replaces_a_later_one() {
        let [_, name] = names();
        let mut peers = RemoteNodes::default();
        let connection = |peers: &mut RemoteNodes| match peers.begin_outgoing(&name) {
            ConnectAction::Dial(number, _) => number,
            next => panic!("{next:?}"),
        };
        let first = connection(&mut peers);
        peers.fail_attempt(&name, first, &Error::new(ErrorKind::Io, "", ""));
        assert!(!peers.make_current(&name, first));
        let second = connection(&mut peers);
        assert!(peers.make_current(&name, first) && !peers.is_current(&name, second));
    }

    #[test]
    fn a_failure_reaches_all_who_wait() {
        let [_, name] = names();
        let mut peers = RemoteNodes::default();
        let ConnectAction::Dial(number, first) = peers.begin_outgoing(&name) else {
            panic!()
        };
        let ConnectAction::Wait(second) = peers.begin_outgoing(&name) else {
            panic!()
        };
        peers.fail_attempt(
            &name,
            number + 1,
            &Error::new(ErrorKind::Io, "", "another attempt"),
        );
        peers.fail_attempt(
            &name,
            number,
            &Error::new(ErrorKind::Io, "", "this attempt"),
        );
        for waiter in [first, second] {
            let error = peer_base::util::threads::block_on(waiter)
                .unwrap()
                .unwrap_err();
            assert!(error.to_string().contains("this attempt"));
        }
        assert!(peers.nodes.is_empty());
    }
}
