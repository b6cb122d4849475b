//! Runs the distribution handshake over TCP, for both outgoing and incoming connections.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use tokio::net::TcpStream;

use super::handshake::{self, CapabilityFlags, DistIdentity, HandshakeStatus, NameMessage};
use super::remote_nodes::RemoteNodes;
use super::{epmd, socket};
use crate::diag::error::{Error, ErrorKind};
use crate::term::Atom;

const COOKIE_MISMATCH_HINT: &str =
    "give both nodes the same cookie: `-setcookie`, or `NodeOptions::cookie`";

/// Creates the error for a failed attempt to connect to `node`. `what` describes the failure.
pub(super) fn connect_error(node: &Atom, kind: ErrorKind, what: impl Into<String>) -> Error {
    Error::new(kind, "connecting by Erlang distribution", what).on(node.as_str())
}

fn handshake_io_error(node: &Atom, step: &str, error: &io::Error) -> Error {
    let what = if error.kind() == io::ErrorKind::UnexpectedEof {
        format!("it closed the connection {step}")
    } else {
        format!("{step}: {error}")
    };
    connect_error(node, ErrorKind::NoConnection(None), what)
}

/// Resolves the host part of a node name to an IP address.
pub async fn resolve_host(host: &str) -> io::Result<IpAddr> {
    if host == "localhost" {
        return Ok(Ipv4Addr::LOCALHOST.into());
    }
    if let Ok(address) = host.parse() {
        return Ok(address);
    }
    let found: Vec<_> = tokio::net::lookup_host((host, 0))
        .await?
        .map(|address| address.ip())
        .collect();
    // Prefer IPv4, which Erlang nodes use by default.
    let first = found
        .iter()
        .find(|address| address.is_ipv4())
        .or(found.first());
    first
        .copied()
        .ok_or_else(|| io::Error::other("the host has no address"))
}

/// Looks up `node` in EPMD and connects to it. Returns `None` if the other node is connecting to
/// this node instead.
pub(super) async fn dial(
    own: &DistIdentity,
    peers: &Mutex<RemoteNodes>,
    node: &Atom,
    attempt: u64,
    lookup: epmd::PortLookup,
) -> Result<Option<(TcpStream, CapabilityFlags)>, Error> {
    let Some((name, host)) = node.as_str().split_once('@') else {
        let hint = "write the name of a node as `name@host`";
        return Err(connect_error(node, ErrorKind::BadOption, "its name has no host").hint(hint));
    };
    let unknown = |error| {
        connect_error(
            node,
            ErrorKind::NoConnection(None),
            format!("cannot resolve `{host}`: {error}"),
        )
    };
    let address = resolve_host(host).await.map_err(unknown)?;
    let epmd = SocketAddr::new(address, lookup.epmd_port);
    let found = match epmd::find_port(epmd, name).await {
        Ok(None) | Err(_) if lookup.node_port.is_some() => Ok(lookup.node_port),
        found => found,
    };
    let port = found.map_err(|error| {
        connect_error(
            node,
            ErrorKind::NoConnection(None),
            format!("EPMD at {epmd} did not answer: {error}"),
        )
        .hint(
            "both nodes need the same EPMD: start the other node with ERL_EPMD_PORT set to the \
             value of `Node::epmd_port`",
        )
    })?;
    let Some(port) = port else {
        let hint = "check that the other node is running, and that its ERL_EPMD_PORT is the port \
                    of this EPMD";
        return Err(connect_error(
            node,
            ErrorKind::NoConnection(None),
            format!("EPMD at {epmd} does not know it"),
        )
        .hint(hint));
    };
    let refused = |error| {
        handshake_io_error(
            node,
            &format!("when this node connected to port {port}"),
            &error,
        )
    };
    let stream = TcpStream::connect((address, port)).await.map_err(refused)?;
    stream.set_nodelay(true).map_err(refused)?;
    initiate_handshake(own, peers, node, attempt, stream).await
}

/// Runs the connecting side of the handshake.
async fn initiate_handshake(
    own: &DistIdentity,
    peers: &Mutex<RemoteNodes>,
    node: &Atom,
    attempt: u64,
    stream: TcpStream,
) -> Result<Option<(TcpStream, CapabilityFlags)>, Error> {
    let send = async |message: &[u8], step: &str| {
        socket::write_message(&stream, message)
            .await
            .map_err(|error| handshake_io_error(node, step, &error))
    };
    let receive = async |step: &str| {
        socket::read_message(&stream)
            .await
            .map_err(|error| handshake_io_error(node, step, &error))
    };
    let strange = |what| connect_error(node, ErrorKind::Io, what);

    if !peers.lock().is_current(node, attempt) {
        return Ok(None);
    }
    send(
        &NameMessage::encode(own, None),
        "when this node introduced itself",
    )
    .await?;
    let status = receive("when this node introduced itself").await?;
    match HandshakeStatus::decode(&status) {
        Some(HandshakeStatus::Ok | HandshakeStatus::OkSimultaneous)
            if peers.lock().make_current(node, attempt) => {}
        Some(HandshakeStatus::Ok | HandshakeStatus::OkSimultaneous | HandshakeStatus::Nok) => {
            return Ok(None);
        }
        Some(HandshakeStatus::Alive) => {
            let is_current = peers.lock().is_current(node, attempt);
            send(
                handshake::encode_alive_answer(is_current),
                "when this node replaced an old connection",
            )
            .await?;
            if !is_current {
                return Ok(None);
            }
        }
        Some(HandshakeStatus::NotAllowed) => {
            let hint = "the other node may allow certain nodes only (`net_kernel:allow/1`)";
            return Err(connect_error(
                node,
                ErrorKind::NoConnection(None),
                "it does not allow this node",
            )
            .hint(hint));
        }
        None => {
            return Err(strange(format!(
                "it answered `{}`",
                String::from_utf8_lossy(&status)
            )));
        }
    }
    let message = receive("before it sent a challenge").await?;
    let Some(theirs) = NameMessage::decode(&message, true) else {
        return Err(strange("it sent an invalid handshake challenge".to_owned()));
    };
    if let Some(problem) = theirs.incompatibility() {
        return Err(strange(problem.to_owned()));
    }
    if theirs.name != *node {
        return Err(strange(format!(
            "the node at its port is `{}`",
            theirs.name.as_str()
        )));
    }
    let ours = handshake::random_challenge();
    let reply = handshake::encode_reply(
        own.cookie_for(&theirs.name),
        theirs.challenge.unwrap_or_default(),
        ours,
    );
    let step = "when this node proved that it knows the cookie";
    send(&reply, step).await?;
    let acknowledgement = receive(step)
        .await
        .map_err(|error| error.hint(COOKIE_MISMATCH_HINT))?;
    if !handshake::check_acknowledgement(own.cookie_for(&theirs.name), ours, &acknowledgement) {
        return Err(strange("it has a different cookie".to_owned()).hint(COOKIE_MISMATCH_HINT));
    }
    Ok(Some((stream, theirs.capabilities)))
}

/// A node that has connected, and has proved that it knows the cookie.
#[derive(Debug)]
pub(super) struct AcceptedNode {
    pub(super) node: Atom,
    pub(super) attempt: u64,
    pub(super) stream: TcpStream,
    pub(super) capabilities: CapabilityFlags,
    /// The last message of the handshake.
    pub(super) acknowledgement: Vec<u8>,
}

/// A guard for an incoming connection attempt. Dropping the guard marks the attempt as failed.
/// After a successful handshake, the guard is passed to `mem::forget`.
struct IncomingAttemptGuard<'a> {
    peers: &'a Mutex<RemoteNodes>,
    node: &'a Atom,
    attempt: u64,
}

impl Drop for IncomingAttemptGuard<'_> {
    fn drop(&mut self) {
        let what = "the other node connected, but did not prove that it knows the cookie";
        let error = connect_error(self.node, ErrorKind::NoConnection(None), what)
            .hint(COOKIE_MISMATCH_HINT);
        self.peers
            .lock()
            .fail_attempt(self.node, self.attempt, &error);
    }
}

/// Runs the accepting side of the handshake. Returns `None` if the handshake does not lead to a
/// connection.
pub(super) async fn accept(
    own: &DistIdentity,
    peers: &Mutex<RemoteNodes>,
    stream: TcpStream,
) -> io::Result<Option<AcceptedNode>> {
    stream.set_nodelay(true)?;
    let Some(mut theirs) = NameMessage::decode(&socket::read_message(&stream).await?, false) else {
        return Ok(None);
    };
    let wants_name = theirs.capabilities.has(CapabilityFlags::NAME_ME);
    if wants_name {
        theirs.name = Atom::new(format!(
            "{}@{}",
            name::random_name("dynamic"),
            theirs.name.as_str()
        ));
    }
    let (status, attempt) = match theirs.incompatibility() {
        Some(_) => (HandshakeStatus::NotAllowed, None),
        None => peers.lock().admit_incoming(&own.name, &theirs.name),
    };
    let admitted = attempt.map(|attempt| IncomingAttemptGuard {
        peers,
        node: &theirs.name,
        attempt,
    });
    let answer = if wants_name && status == HandshakeStatus::Ok {
        handshake::encode_named_status(theirs.name.as_str())
    } else {
        status.encode()
    };
    socket::write_message(&stream, &answer).await?;
    let Some(admitted) = admitted else {
        return Ok(None);
    };
    if status == HandshakeStatus::Alive
        && socket::read_message(&stream).await? != handshake::encode_alive_answer(true)
    {
        return Ok(None);
    }
    let ours = handshake::random_challenge();
    socket::write_message(
        &stream,
        &NameMessage::encode(own, Some((ours, theirs.capabilities))),
    )
    .await?;
    let reply = socket::read_message(&stream).await?;
    let Some(challenge) = handshake::check_reply(own.cookie_for(&theirs.name), ours, &reply) else {
        return Ok(None);
    };
    let attempt = admitted.attempt;
    std::mem::forget(admitted);
    let acknowledgement =
        handshake::encode_acknowledgement(own.cookie_for(&theirs.name), challenge);
    Ok(Some(AcceptedNode {
        node: theirs.name.clone(),
        attempt,
        stream,
        capabilities: theirs.capabilities,
        acknowledgement,
    }))
}
