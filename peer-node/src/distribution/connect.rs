//! Runs the distribution handshake over TCP, for both outgoing and incoming connections.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use tokio::net::TcpStream;

use super::handshake::{self, Capabilities, Identity, Introduction, Status};
use super::peers::Peers;
use super::{epmd, socket};
use crate::diag::error::{Error, ErrorKind};
use crate::term::Atom;

const OTHER_COOKIE: &str =
    "give both nodes the same cookie: `-setcookie`, or `NodeOptions::cookie`";

/// Creates the error for a failed attempt to connect to `node`. `what` describes the failure.
pub(super) fn failed(node: &Atom, kind: ErrorKind, what: impl Into<String>) -> Error {
    Error::new(kind, "connecting by Erlang distribution", what).on(node.as_str())
}

fn lost(node: &Atom, step: &str, error: &io::Error) -> Error {
    let what = if error.kind() == io::ErrorKind::UnexpectedEof {
        format!("it closed the connection {step}")
    } else {
        format!("{step}: {error}")
    };
    failed(node, ErrorKind::NoConnection(None), what)
}

/// Resolves the host part of a node name to an IP address.
pub async fn address(host: &str) -> io::Result<IpAddr> {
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
    own: &Identity,
    peers: &Mutex<Peers>,
    node: &Atom,
    attempt: u64,
    lookup: epmd::Lookup,
) -> Result<Option<(TcpStream, Capabilities)>, Error> {
    let Some((name, host)) = node.as_str().split_once('@') else {
        let hint = "write the name of a node as `name@host`";
        return Err(failed(node, ErrorKind::BadOption, "its name has no host").hint(hint));
    };
    let unknown = |error| {
        failed(
            node,
            ErrorKind::NoConnection(None),
            format!("cannot resolve `{host}`: {error}"),
        )
    };
    let address = address(host).await.map_err(unknown)?;
    let epmd = SocketAddr::new(address, lookup.epmd_port);
    let found = match epmd::find(epmd, name).await {
        Ok(None) | Err(_) if lookup.node_port.is_some() => Ok(lookup.node_port),
        found => found,
    };
    let port = found.map_err(|error| {
        failed(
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
        return Err(failed(
            node,
            ErrorKind::NoConnection(None),
            format!("EPMD at {epmd} does not know it"),
        )
        .hint(hint));
    };
    let refused = |error| {
        lost(
            node,
            &format!("when this node connected to port {port}"),
            &error,
        )
    };
    let stream = TcpStream::connect((address, port)).await.map_err(refused)?;
    stream.set_nodelay(true).map_err(refused)?;
    greet(own, peers, node, attempt, stream).await
}

/// Runs the connecting side of the handshake.
async fn greet(
    own: &Identity,
    peers: &Mutex<Peers>,
    node: &Atom,
    attempt: u64,
    stream: TcpStream,
) -> Result<Option<(TcpStream, Capabilities)>, Error> {
    let send = async |message: &[u8], step: &str| {
        socket::write(&stream, message)
            .await
            .map_err(|error| lost(node, step, &error))
    };
    let receive = async |step: &str| {
        socket::read(&stream)
            .await
            .map_err(|error| lost(node, step, &error))
    };
    let strange = |what| failed(node, ErrorKind::Io, what);

    if !peers.lock().is_current(node, attempt) {
        return Ok(None);
    }
    send(
        &Introduction::message(own, None),
        "when this node introduced itself",
    )
    .await?;
    let status = receive("when this node introduced itself").await?;
    match Status::read(&status) {
        Some(Status::Ok | Status::OkSimultaneous) if peers.lock().prefer(node, attempt) => {}
        Some(Status::Ok | Status::OkSimultaneous | Status::Nok) => return Ok(None),
        Some(Status::Alive) => {
            let is_current = peers.lock().is_current(node, attempt);
            send(
                handshake::replaces(is_current),
                "when this node replaced an old connection",
            )
            .await?;
            if !is_current {
                return Ok(None);
            }
        }
        Some(Status::NotAllowed) => {
            let hint = "the other node may allow certain nodes only (`net_kernel:allow/1`)";
            return Err(failed(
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
    let Some(theirs) = Introduction::read(&message, true) else {
        return Err(strange("it sent an invalid handshake challenge".to_owned()));
    };
    if let Some(problem) = theirs.problem() {
        return Err(strange(problem.to_owned()));
    }
    if theirs.name != *node {
        return Err(strange(format!(
            "the node at its port is `{}`",
            theirs.name.as_str()
        )));
    }
    let ours = handshake::challenge();
    let reply = handshake::reply(
        own.cookie_for(&theirs.name),
        theirs.challenge.unwrap_or_default(),
        ours,
    );
    let step = "when this node proved that it knows the cookie";
    send(&reply, step).await?;
    let acknowledgement = receive(step)
        .await
        .map_err(|error| error.hint(OTHER_COOKIE))?;
    if !handshake::check_acknowledgement(own.cookie_for(&theirs.name), ours, &acknowledgement) {
        return Err(strange("it has a different cookie".to_owned()).hint(OTHER_COOKIE));
    }
    Ok(Some((stream, theirs.capabilities)))
}

/// A node that has connected, and has proved that it knows the cookie.
#[derive(Debug)]
pub(super) struct Accepted {
    pub(super) node: Atom,
    pub(super) attempt: u64,
    pub(super) stream: TcpStream,
    pub(super) capabilities: Capabilities,
    /// The last message of the handshake.
    pub(super) acknowledgement: Vec<u8>,
}

/// A guard for an incoming connection attempt. Dropping the guard marks the attempt as failed.
/// After a successful handshake, the guard is passed to `mem::forget`.
struct Admitted<'a> {
    peers: &'a Mutex<Peers>,
    node: &'a Atom,
    attempt: u64,
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        let what = "the other node connected, but did not prove that it knows the cookie";
        let error = failed(self.node, ErrorKind::NoConnection(None), what).hint(OTHER_COOKIE);
        self.peers.lock().fail(self.node, self.attempt, &error);
    }
}

/// Runs the accepting side of the handshake. Returns `None` if the handshake does not lead to a
/// connection.
pub(super) async fn accept(
    own: &Identity,
    peers: &Mutex<Peers>,
    stream: TcpStream,
) -> io::Result<Option<Accepted>> {
    stream.set_nodelay(true)?;
    let Some(mut theirs) = Introduction::read(&socket::read(&stream).await?, false) else {
        return Ok(None);
    };
    let wants_name = theirs.capabilities.has(Capabilities::NAME_ME);
    if wants_name {
        theirs.name = Atom::new(format!(
            "{}@{}",
            name::random_name("dynamic"),
            theirs.name.as_str()
        ));
    }
    let (status, attempt) = match theirs.problem() {
        Some(_) => (Status::NotAllowed, None),
        None => peers.lock().admit(&own.name, &theirs.name),
    };
    let admitted = attempt.map(|attempt| Admitted {
        peers,
        node: &theirs.name,
        attempt,
    });
    let answer = if wants_name && status == Status::Ok {
        handshake::named(theirs.name.as_str())
    } else {
        status.message()
    };
    socket::write(&stream, &answer).await?;
    let Some(admitted) = admitted else {
        return Ok(None);
    };
    if status == Status::Alive && socket::read(&stream).await? != handshake::replaces(true) {
        return Ok(None);
    }
    let ours = handshake::challenge();
    socket::write(
        &stream,
        &Introduction::message(own, Some((ours, theirs.capabilities))),
    )
    .await?;
    let reply = socket::read(&stream).await?;
    let Some(challenge) = handshake::check_reply(own.cookie_for(&theirs.name), ours, &reply) else {
        return Ok(None);
    };
    let attempt = admitted.attempt;
    std::mem::forget(admitted);
    let acknowledgement = handshake::acknowledgement(own.cookie_for(&theirs.name), challenge);
    Ok(Some(Accepted {
        node: theirs.name.clone(),
        attempt,
        stream,
        capabilities: theirs.capabilities,
        acknowledgement,
    }))
}
