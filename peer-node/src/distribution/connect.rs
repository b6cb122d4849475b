//! Runs the distribution handshake over TCP, for both outgoing and incoming connections.
//!
//! 1. The connecting node sends its name and its capabilities.
//! 2. The accepting node answers with a status, which settles simultaneous attempts. After the
//!    status `alive`, the connecting node must confirm that the old connection is lost.
//! 3. The accepting node sends its name and a random challenge.
//! 4. The connecting node replies with the digest of that challenge and the cookie, and with a
//!    challenge of its own.
//! 5. The accepting node acknowledges with the digest of the second challenge.
//!
//! `attempt` is the number that [`RemoteNodes`] has given to one try to connect. Only the *current*
//! attempt for a node may establish the connection. EPMD is the daemon that knows the ports of the
//! nodes on its machine.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use peer_base::text::unique_name;
use peer_base::util::mutex::Mutex;
use tokio::net::TcpStream;

use super::handshake::{
    self, CapabilityFlags, DistIdentity, HandshakeChallenge, HandshakeRole, HandshakeStatus,
    NameMessage,
};
use super::remote_nodes::RemoteNodes;
use super::{epmd, socket};
use crate::diag::error::{DetailedKind, Error};
use crate::term::Atom;

const COOKIE_MISMATCH_HINT: &str =
    "give both nodes the same cookie: `-setcookie`, or `NodeOptions::cookie`";

/// Creates the error for a failed attempt to connect to `node`. `message` describes the failure.
pub(super) fn connect_error(node: &Atom, kind: DetailedKind, message: impl Into<String>) -> Error {
    Error::new(kind, "connecting by Erlang distribution", message).on(node.as_str())
}

fn unreachable_error(node: &Atom, message: impl Into<String>) -> Error {
    connect_error(node, DetailedKind::NoConnection(None), message)
}

fn handshake_io_error(node: &Atom, step: &str, error: &io::Error) -> Error {
    let message = if error.kind() == io::ErrorKind::UnexpectedEof {
        format!("it closed the connection {step}")
    } else {
        format!("{step}: {error}")
    };
    unreachable_error(node, message)
}

/// Resolves the host part of a node name to an IP address.
pub async fn resolve_host(host: &str) -> io::Result<IpAddr> {
    if host == "localhost" {
        return Ok(Ipv4Addr::LOCALHOST.into());
    }
    if let Ok(address) = host.parse() {
        return Ok(address);
    }

    let addresses: Vec<_> = tokio::net::lookup_host((host, 0))
        .await?
        .map(|address| address.ip())
        .collect();

    // Prefer IPv4, which Erlang nodes use by default.
    let preferred = addresses
        .iter()
        .find(|address| address.is_ipv4())
        .or(addresses.first());
    preferred
        .copied()
        .ok_or_else(|| io::Error::other("the host has no address"))
}

/// Looks up `node` in EPMD and connects to it. Returns `None` if the other node is connecting to
/// this node instead.
pub(super) async fn dial(
    identity: &DistIdentity,
    remote_nodes: &Mutex<RemoteNodes>,
    node: &Atom,
    attempt: u64,
    lookup: epmd::PortLookup,
) -> Result<Option<(TcpStream, CapabilityFlags)>, Error> {
    let Some((name, host)) = node.as_str().split_once('@') else {
        let hint = "write the name of a node as `name@host`";
        return Err(
            connect_error(node, DetailedKind::BadOption, "its name has no host").hint(hint),
        );
    };
    let address = resolve_host(host)
        .await
        .map_err(|error| unreachable_error(node, format!("cannot resolve `{host}`: {error}")))?;
    let port = find_port(node, name, address, lookup).await?;

    let tcp_error = |error| {
        let step = format!("when this node connected to port {port}");
        handshake_io_error(node, &step, &error)
    };
    let stream = TcpStream::connect((address, port))
        .await
        .map_err(tcp_error)?;
    stream.set_nodelay(true).map_err(tcp_error)?;

    let handshake = OutgoingHandshake {
        identity,
        node,
        stream,
    };
    let is_winning_attempt = handshake.introduce(remote_nodes, attempt).await?;
    if !is_winning_attempt {
        return Ok(None);
    }
    let remote = handshake.receive_challenge().await?;
    handshake.exchange_digests(&remote).await?;
    Ok(Some((handshake.stream, remote.capabilities)))
}

/// Asks the EPMD at `address` for the port of `node`, whose name without the host is `name`. Falls
/// back to the fixed port of all nodes, if `lookup` has one.
async fn find_port(
    node: &Atom,
    name: &str,
    address: IpAddr,
    lookup: epmd::PortLookup,
) -> Result<u16, Error> {
    let epmd_address = SocketAddr::new(address, lookup.epmd_port);
    let answer = epmd::find_port(epmd_address, name).await;

    match (answer, lookup.node_port) {
        (Ok(Some(port)), _) => Ok(port),
        (_, Some(fixed_port)) => Ok(fixed_port),
        (Ok(None), None) => {
            let message = format!("EPMD at {epmd_address} does not know it");
            let hint = "check that the other node is running, and that its ERL_EPMD_PORT is the \
                        port of this EPMD";
            Err(unreachable_error(node, message).hint(hint))
        }
        (Err(error), None) => {
            let message = format!("EPMD at {epmd_address} did not answer: {error}");
            let hint = "both nodes need the same EPMD: start the other node with ERL_EPMD_PORT \
                        set to the value of `Node::epmd_port`";
            Err(unreachable_error(node, message).hint(hint))
        }
    }
}

/// The connecting side of a handshake with `node`.
struct OutgoingHandshake<'a> {
    identity: &'a DistIdentity,
    node: &'a Atom,
    stream: TcpStream,
}

impl OutgoingHandshake<'_> {
    /// Sends this node's name, and handles the status. Returns false if `attempt` must give way to
    /// another attempt to connect the two nodes.
    async fn introduce(
        &self,
        remote_nodes: &Mutex<RemoteNodes>,
        attempt: u64,
    ) -> Result<bool, Error> {
        if !remote_nodes.lock().is_current(self.node, attempt) {
            return Ok(false);
        }

        let step = "when this node introduced itself";
        let no_challenge = None;
        let name_message = NameMessage::encode(self.identity, no_challenge);
        self.send(&name_message, step).await?;
        let status = self.receive(step).await?;

        match HandshakeStatus::decode(&status) {
            Some(HandshakeStatus::Ok | HandshakeStatus::OkSimultaneous) => {
                Ok(remote_nodes.lock().make_current(self.node, attempt))
            }
            // The other node is connecting to this one, and its attempt wins.
            Some(HandshakeStatus::Nok) => Ok(false),
            // The other node still has an old connection to this one, and asks whether to replace
            // it.
            Some(HandshakeStatus::Alive) => {
                let is_current = remote_nodes.lock().is_current(self.node, attempt);
                let answer = if is_current {
                    handshake::REPLACE_OLD_CONNECTION
                } else {
                    handshake::KEEP_OLD_CONNECTION
                };
                self.send(answer, "when this node replaced an old connection")
                    .await?;
                Ok(is_current)
            }
            Some(HandshakeStatus::NotAllowed) => {
                let hint = "the other node may allow certain nodes only (`net_kernel:allow/1`)";
                Err(unreachable_error(self.node, "it does not allow this node").hint(hint))
            }
            None => {
                let status = String::from_utf8_lossy(&status);
                Err(self.protocol_error(format!("it answered `{status}`")))
            }
        }
    }

    /// Receives the other node's name and challenge, and checks that it is the expected node.
    async fn receive_challenge(&self) -> Result<NameMessage, Error> {
        let message = self.receive("before it sent a challenge").await?;
        let Some(remote) = NameMessage::decode(&message, HandshakeRole::Accepting) else {
            return Err(self.protocol_error("it sent an invalid handshake challenge"));
        };

        if let Some(problem) = remote.incompatibility() {
            return Err(self.protocol_error(problem));
        }
        if remote.name != *self.node {
            let problem = format!("the node at its port is `{}`", remote.name.as_str());
            return Err(self.protocol_error(problem));
        }
        Ok(remote)
    }

    /// Proves that this node knows the cookie, and checks the proof of the other node.
    async fn exchange_digests(&self, remote: &NameMessage) -> Result<(), Error> {
        let cookie = self.identity.cookie_for(&remote.name);
        // The name message of an accepting node always has a challenge.
        let their_challenge = remote.challenge.unwrap_or_default();
        let our_challenge = handshake::random_challenge();

        let step = "when this node proved that it knows the cookie";
        let reply = handshake::encode_reply(cookie, their_challenge, our_challenge);
        self.send(&reply, step).await?;
        // A node with another cookie closes the connection instead of answering.
        let acknowledgement = self
            .receive(step)
            .await
            .map_err(|error| error.hint(COOKIE_MISMATCH_HINT))?;

        if !handshake::check_acknowledgement(cookie, our_challenge, &acknowledgement) {
            let error = self.protocol_error("it has a different cookie");
            return Err(error.hint(COOKIE_MISMATCH_HINT));
        }
        Ok(())
    }

    /// Sends a message. An error names `step` as the point at which the handshake failed.
    async fn send(&self, message: &[u8], step: &str) -> Result<(), Error> {
        socket::write_message(&self.stream, message)
            .await
            .map_err(|error| handshake_io_error(self.node, step, &error))
    }

    async fn receive(&self, step: &str) -> Result<Vec<u8>, Error> {
        socket::read_message(&self.stream)
            .await
            .map_err(|error| handshake_io_error(self.node, step, &error))
    }

    fn protocol_error(&self, message: impl Into<String>) -> Error {
        connect_error(self.node, DetailedKind::Io, message)
    }
}

/// A node that has connected, and has proved that it knows the cookie.
#[derive(Debug)]
pub(super) struct AcceptedNode {
    pub(super) node: Atom,
    pub(super) attempt: u64,
    pub(super) stream: TcpStream,
    pub(super) capabilities: CapabilityFlags,
    /// The last message of the handshake, which the caller still has to send.
    pub(super) acknowledgement: Vec<u8>,
}

/// A guard for an incoming connection attempt. Dropping the guard marks the attempt as failed.
/// After a successful handshake, the guard is passed to `mem::forget`.
struct IncomingAttemptGuard<'a> {
    remote_nodes: &'a Mutex<RemoteNodes>,
    node: &'a Atom,
    attempt: u64,
}

impl Drop for IncomingAttemptGuard<'_> {
    fn drop(&mut self) {
        let message = "the other node connected, but did not prove that it knows the cookie";
        let error = unreachable_error(self.node, message).hint(COOKIE_MISMATCH_HINT);
        self.remote_nodes
            .lock()
            .fail_attempt(self.node, self.attempt, &error);
    }
}

/// Runs the accepting side of the handshake. Returns `None` if the handshake does not lead to a
/// connection.
pub(super) async fn accept(
    identity: &DistIdentity,
    remote_nodes: &Mutex<RemoteNodes>,
    stream: TcpStream,
) -> io::Result<Option<AcceptedNode>> {
    stream.set_nodelay(true)?;
    let message = socket::read_message(&stream).await?;
    let Some(mut remote) = NameMessage::decode(&message, HandshakeRole::Connecting) else {
        return Ok(None);
    };

    // A node without a name sends only its host, and this node chooses a name for it.
    let wants_name = remote.capabilities.has(CapabilityFlags::NAME_ME);
    if wants_name {
        let host = remote.name.as_str();
        remote.name = Atom::new(format!("{}@{host}", unique_name::random_name("dynamic")));
    }

    let (status, attempt) = match remote.incompatibility() {
        Some(_) => (HandshakeStatus::NotAllowed, None),
        None => remote_nodes
            .lock()
            .admit_incoming(&identity.name, &remote.name),
    };
    // A refused node gets no attempt number, and the status tells it why.
    let Some(attempt) = attempt else {
        socket::write_message(&stream, &status.encode()).await?;
        return Ok(None);
    };
    let fail_on_drop = IncomingAttemptGuard {
        remote_nodes,
        node: &remote.name,
        attempt,
    };

    let status_message = if wants_name && status == HandshakeStatus::Ok {
        handshake::encode_named_status(remote.name.as_str())
    } else {
        status.encode()
    };
    socket::write_message(&stream, &status_message).await?;
    if status == HandshakeStatus::Alive {
        let answer = socket::read_message(&stream).await?;
        if answer != handshake::REPLACE_OLD_CONNECTION {
            return Ok(None);
        }
    }

    let Some(acknowledgement) = challenge_remote(identity, &remote, &stream).await? else {
        return Ok(None);
    };
    std::mem::forget(fail_on_drop);
    Ok(Some(AcceptedNode {
        node: remote.name.clone(),
        attempt,
        stream,
        capabilities: remote.capabilities,
        acknowledgement,
    }))
}

/// Sends a challenge to the connecting node, and checks the reply. Returns the acknowledgement to
/// send, or `None` if the node does not know the cookie.
async fn challenge_remote(
    identity: &DistIdentity,
    remote: &NameMessage,
    stream: &TcpStream,
) -> io::Result<Option<Vec<u8>>> {
    let our_challenge = handshake::random_challenge();
    let challenge = HandshakeChallenge {
        number: our_challenge,
        remote_capabilities: remote.capabilities,
    };
    let message = NameMessage::encode(identity, Some(challenge));
    socket::write_message(stream, &message).await?;

    let reply = socket::read_message(stream).await?;
    let cookie = identity.cookie_for(&remote.name);
    let their_challenge = handshake::check_reply(cookie, our_challenge, &reply);
    Ok(their_challenge.map(|challenge| handshake::encode_acknowledgement(cookie, challenge)))
}
