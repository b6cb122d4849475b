//! A client for EPMD, the Erlang port mapper daemon, which knows the port of each node on its
//! machine.
//!
//! Each request has its own TCP connection, and its first byte says what it asks for. A node stays
//! registered for as long as the connection of its registration is open. See "EPMD Protocol" in the
//! ERTS documentation.

use std::io;
use std::net::SocketAddr;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{self, Deadline, EPMD_TIMEOUT};
use tokio::net::TcpStream;

use super::socket;

pub(crate) mod server;

/// The port of the machine's EPMD.
pub(crate) const EPMD_PORT: u16 = 4369;

pub(super) const REGISTER_REQUEST: u8 = 120;
pub(super) const REGISTER_RESPONSE: u8 = 118;
/// The older response, whose creation number has two bytes instead of four.
pub(super) const SHORT_REGISTER_RESPONSE: u8 = 121;
pub(super) const PORT_REQUEST: u8 = 122;
pub(super) const PORT_RESPONSE: u8 = 119;
pub(super) const NAMES_REQUEST: u8 = 110;

/// The result codes, which follow the first byte of a response.
pub(super) const SUCCESS: u8 = 0;
pub(super) const FAILURE: u8 = 1;

pub(super) const HIDDEN_NODE_TYPE: u8 = 72;
const TCP_IPV4_PROTOCOL: u8 = 0;
/// The version of the distribution handshake that OTP 23 and later use.
pub(super) const HANDSHAKE_VERSION: u16 = 6;

/// The maximum size of EPMD's list of names, in bytes.
const MAX_NAME_LIST_BYTES: usize = 1 << 20;

/// The settings with which a node finds the ports of other nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct PortLookup {
    pub(super) epmd_port: u16,
    /// The port to use for nodes that EPMD does not know, from `-erl_epmd_port`.
    pub(super) node_port: Option<u16>,
}

/// The registration of a node name with EPMD. Dropping it frees the name.
#[derive(Debug)]
pub(super) struct Registration {
    /// The creation number, which changes each time the node starts.
    pub(super) creation: u32,
    _connection: TcpStream,
}

/// Connects, sends a request, and reads the answer with `read`.
async fn send_request<T>(
    epmd: SocketAddr,
    request: Vec<u8>,
    read: impl AsyncFnOnce(TcpStream) -> io::Result<T>,
) -> io::Result<T> {
    let exchange = async {
        let stream = TcpStream::connect(epmd).await?;
        socket::write_message(&stream, &request).await?;
        read(stream).await
    };

    match io_thread::within(Deadline::after(EPMD_TIMEOUT), exchange).await {
        Some(result) => result,
        None => {
            let limit = timeouts::format_duration(EPMD_TIMEOUT);
            let message = format!("no answer within {limit}");
            Err(io::Error::new(io::ErrorKind::TimedOut, message))
        }
    }
}

/// Registers a node. Returns `None` if another node has the name.
pub(super) async fn register(
    epmd: SocketAddr,
    name: &str,
    port: u16,
) -> io::Result<Option<Registration>> {
    send_request(epmd, encode_registration(name, port), read_registration).await
}

fn encode_registration(name: &str, port: u16) -> Vec<u8> {
    let highest_version = HANDSHAKE_VERSION;
    let lowest_version = HANDSHAKE_VERSION;
    let name_length = u16::try_from(name.len()).unwrap_or(u16::MAX);
    let extra_data_length = 0_u16;

    let mut request = vec![REGISTER_REQUEST];
    request.extend(port.to_be_bytes());
    request.extend([HIDDEN_NODE_TYPE, TCP_IPV4_PROTOCOL]);
    request.extend(highest_version.to_be_bytes());
    request.extend(lowest_version.to_be_bytes());
    request.extend(name_length.to_be_bytes());
    request.extend(name.as_bytes());
    request.extend(extra_data_length.to_be_bytes());
    request
}

/// Reads the response to a registration. Returns `None` if EPMD has refused the name.
async fn read_registration(stream: TcpStream) -> io::Result<Option<Registration>> {
    let [kind, result] = socket::read_array(&stream).await?;
    if result != SUCCESS {
        return Ok(None);
    }

    let creation = match kind {
        REGISTER_RESPONSE => u32::from_be_bytes(socket::read_array(&stream).await?),
        SHORT_REGISTER_RESPONSE => u16::from_be_bytes(socket::read_array(&stream).await?).into(),
        _ => {
            let message = "the server did not send a valid EPMD response";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
    };
    Ok(Some(Registration {
        creation,
        _connection: stream,
    }))
}

/// Looks up the port of a node. `name` is the node name without the host. Returns `None` if EPMD
/// does not know the name.
pub(super) async fn find_port(epmd: SocketAddr, name: &str) -> io::Result<Option<u16>> {
    let request = [&[PORT_REQUEST], name.as_bytes()].concat();
    send_request(epmd, request, read_port).await
}

async fn read_port(stream: TcpStream) -> io::Result<Option<u16>> {
    let [kind, result] = socket::read_array(&stream).await?;
    if kind != PORT_RESPONSE || result != SUCCESS {
        return Ok(None);
    }

    let port = socket::read_array(&stream).await?;
    Ok(Some(u16::from_be_bytes(port)))
}

/// The names of all nodes, without their host.
pub(super) async fn names(epmd: SocketAddr) -> io::Result<Vec<String>> {
    let answer = send_request(epmd, vec![NAMES_REQUEST], async |stream| {
        socket::read_to_end(&stream, MAX_NAME_LIST_BYTES).await
    })
    .await?;

    // The answer has EPMD's own port as a `u32`, and then lines such as `name a at port 1234`.
    let lines = answer.get(size_of::<u32>()..).unwrap_or_default();
    let text = String::from_utf8_lossy(lines);
    let names = text
        .lines()
        .filter_map(|line| line.strip_prefix("name ")?.split(" at port ").next());
    Ok(names.map(str::to_owned).collect())
}
