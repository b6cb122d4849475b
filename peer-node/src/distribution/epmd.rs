//! A client for EPMD, the Erlang port mapper daemon, which knows the port of each node on its
//! machine.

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
pub(super) const SHORT_REGISTER_RESPONSE: u8 = 121;
pub(super) const PORT_REQUEST: u8 = 122;
pub(super) const PORT_RESPONSE: u8 = 119;
pub(super) const NAMES_REQUEST: u8 = 110;
pub(super) const HIDDEN_NODE_TYPE: u8 = 72;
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
    let asked = io_thread::within(Deadline::after(EPMD_TIMEOUT), async {
        let stream = TcpStream::connect(epmd).await?;
        socket::write_message(&stream, &request).await?;
        read(stream).await
    });
    let silent = || {
        Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!(
                "no answer within {}",
                timeouts::format_duration(EPMD_TIMEOUT)
            ),
        ))
    };
    asked.await.unwrap_or_else(silent)
}

/// Registers a node. Returns `None` if another node has the name.
pub(super) async fn register(
    epmd: SocketAddr,
    name: &str,
    port: u16,
) -> io::Result<Option<Registration>> {
    let mut request = vec![REGISTER_REQUEST];
    request.extend(port.to_be_bytes());
    request.extend([HIDDEN_NODE_TYPE, 0]);
    request.extend(
        [
            HANDSHAKE_VERSION.to_be_bytes(),
            HANDSHAKE_VERSION.to_be_bytes(),
        ]
        .concat(),
    );
    request.extend(u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes());
    request.extend(name.as_bytes());
    request.extend([0, 0]);
    send_request(epmd, request, async |stream| {
        let mut head = [0; 2];
        socket::read_exact(&stream, &mut head).await?;
        let [kind, result] = head;
        if result != 0 {
            return Ok(None);
        }
        let mut creation = [0; 4];
        match kind {
            REGISTER_RESPONSE => socket::read_exact(&stream, &mut creation).await?,
            SHORT_REGISTER_RESPONSE => socket::read_exact(&stream, &mut creation[2..]).await?,
            _ => {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "the server did not send a valid EPMD response",
                ));
            }
        }
        Ok(Some(Registration {
            creation: u32::from_be_bytes(creation),
            _connection: stream,
        }))
    })
    .await
}

/// Looks up the port of a node. `name` is the node name without the host. Returns `None` if EPMD
/// does not know the name.
pub(super) async fn find_port(epmd: SocketAddr, name: &str) -> io::Result<Option<u16>> {
    send_request(
        epmd,
        [&[PORT_REQUEST], name.as_bytes()].concat(),
        async |stream| {
            let mut answer = [0; 2];
            socket::read_exact(&stream, &mut answer).await?;
            if answer != [PORT_RESPONSE, 0] {
                return Ok(None);
            }
            socket::read_exact(&stream, &mut answer).await?;
            Ok(Some(u16::from_be_bytes(answer)))
        },
    )
    .await
}

/// The names of all nodes, without their host.
pub(super) async fn names(epmd: SocketAddr) -> io::Result<Vec<String>> {
    let answer = send_request(epmd, vec![NAMES_REQUEST], async |stream| {
        socket::read_to_end(&stream, MAX_NAME_LIST_BYTES).await
    })
    .await?;
    let text = String::from_utf8_lossy(answer.get(4..).unwrap_or_default()).into_owned();
    let names = text
        .lines()
        .filter_map(|line| line.strip_prefix("name ")?.split(" at port ").next());
    Ok(names.map(str::to_owned).collect())
}
