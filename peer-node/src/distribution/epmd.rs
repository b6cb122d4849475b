//! A client for EPMD, the Erlang port mapper daemon, which knows the port of each node on its
//! machine.

use std::io;
use std::net::SocketAddr;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{self, Deadline, EPMD};
use tokio::net::TcpStream;

use super::socket;

pub(crate) mod server;

/// The port of the machine's EPMD.
pub(crate) const EPMD_PORT: u16 = 4369;

pub(super) const REGISTER: u8 = 120;
pub(super) const REGISTERED: u8 = 118;
pub(super) const REGISTERED_SHORT: u8 = 121;
pub(super) const FIND: u8 = 122;
pub(super) const FOUND: u8 = 119;
pub(super) const LIST: u8 = 110;
pub(super) const HIDDEN: u8 = 72;
/// The version of the distribution handshake that OTP 23 and later use.
pub(super) const VERSION: u16 = 6;

/// The maximum size of EPMD's list of names, in bytes.
const LIST_LIMIT: usize = 1 << 20;

/// The settings with which a node finds the ports of other nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lookup {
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
async fn ask<T>(
    epmd: SocketAddr,
    request: Vec<u8>,
    read: impl AsyncFnOnce(TcpStream) -> io::Result<T>,
) -> io::Result<T> {
    let asked = io_thread::within(Deadline::after(EPMD), async {
        let stream = TcpStream::connect(epmd).await?;
        socket::write(&stream, &request).await?;
        read(stream).await
    });
    let silent = || {
        Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no answer within {}", timeouts::display(EPMD)),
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
    let mut request = vec![REGISTER];
    request.extend(port.to_be_bytes());
    request.extend([HIDDEN, 0]);
    request.extend([VERSION.to_be_bytes(), VERSION.to_be_bytes()].concat());
    request.extend(u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes());
    request.extend(name.as_bytes());
    request.extend([0, 0]);
    ask(epmd, request, async |stream| {
        let mut head = [0; 2];
        socket::fill(&stream, &mut head).await?;
        let [kind, result] = head;
        if result != 0 {
            return Ok(None);
        }
        let mut creation = [0; 4];
        match kind {
            REGISTERED => socket::fill(&stream, &mut creation).await?,
            REGISTERED_SHORT => socket::fill(&stream, &mut creation[2..]).await?,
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
pub(super) async fn find(epmd: SocketAddr, name: &str) -> io::Result<Option<u16>> {
    ask(epmd, [&[FIND], name.as_bytes()].concat(), async |stream| {
        let mut answer = [0; 2];
        socket::fill(&stream, &mut answer).await?;
        if answer != [FOUND, 0] {
            return Ok(None);
        }
        socket::fill(&stream, &mut answer).await?;
        Ok(Some(u16::from_be_bytes(answer)))
    })
    .await
}

/// The names of all nodes, without their host.
pub(super) async fn names(epmd: SocketAddr) -> io::Result<Vec<String>> {
    let answer = ask(epmd, vec![LIST], async |stream| {
        socket::read_to_end(&stream, LIST_LIMIT).await
    })
    .await?;
    let text = String::from_utf8_lossy(answer.get(4..).unwrap_or_default()).into_owned();
    let names = text
        .lines()
        .filter_map(|line| line.strip_prefix("name ")?.split(" at port ").next());
    Ok(names.map(str::to_owned).collect())
}
