//! Servers and clients for the nodes of a test network.
//!
//! Each node echoes what it gets at [`ECHO_PORT`], and collects datagrams of one byte, which are
//! called numbers here, at [`INBOX_PORT`].

use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{LazyLock, OnceLock};
use std::thread;

use peer::Net;
use peer::prelude::*;

use crate::deadline::DEADLINE;

/// The port that returns what it gets, by TCP and UDP.
pub const ECHO_PORT: u16 = 7007;

/// The UDP port at which a node collects numbers.
pub const INBOX_PORT: u16 = 7009;

/// Tells a node that no further number will arrive.
const END_MARKER: u8 = u8::MAX;

static INBOX: LazyLock<UdpSocket> =
    LazyLock::new(|| UdpSocket::bind(("0.0.0.0", INBOX_PORT)).unwrap());
static HELD_CONNECTION: OnceLock<TcpStream> = OnceLock::new();

/// Opens both ports of a node. Most tests pass this function as `each`.
pub async fn start_servers(node: Peer, _rank: usize) -> peer::Result {
    Ok(node.call(serve, ()).await?)
}

#[remote]
fn serve() {
    INBOX.set_broadcast(true).unwrap();

    let socket = UdpSocket::bind(("0.0.0.0", ECHO_PORT)).unwrap();
    thread::spawn(move || echo_datagrams(&socket));

    // Like servers in Go and Java, this one uses a dual-stack socket if the kernel has IPv6.
    let listener = TcpListener::bind(("::", ECHO_PORT))
        .or_else(|_| TcpListener::bind(("0.0.0.0", ECHO_PORT)))
        .unwrap();
    thread::spawn(move || echo_connections(&listener));
}

fn echo_datagrams(socket: &UdpSocket) {
    let mut buffer = [0; 1 << 16];
    while let Ok((length, sender)) = socket.recv_from(&mut buffer) {
        socket.send_to(&buffer[..length], sender).unwrap();
    }
}

/// Prints how each connection has ended, so that a test can wait for a reset.
fn echo_connections(listener: &TcpListener) {
    for stream in listener.incoming().flatten() {
        thread::spawn(move || {
            let result = io::copy(&mut &stream, &mut &stream);
            println!("echoed: {result:?}");
        });
    }
}

/// Sends this many bytes to an echo server, and asserts that they return unchanged.
pub fn round_trip(stream: &TcpStream, bytes: usize) -> io::Result<()> {
    let sent: Vec<u8> = (0..bytes).map(|index| (index % 251) as u8).collect();
    let mut received = vec![0; bytes];

    // Another thread writes, because the server stops reading while its replies are unread.
    let mut writer = stream;
    let mut reader = stream;
    thread::scope(|threads| {
        threads.spawn(|| writer.write_all(&sent));
        reader.read_exact(&mut received)
    })?;

    assert!(sent == received, "the echo differs from what was sent");
    Ok(())
}

/// Makes a [`round_trip`] on a new connection.
#[remote]
pub fn request_echo(address: String, bytes: usize) -> Result<(), String> {
    TcpStream::connect(address)
        .and_then(|stream| round_trip(&stream, bytes))
        .map_err(|error| error.to_string())
}

/// Connects to an echo server, and keeps the connection for [`read_held_connection`].
#[remote]
pub fn hold_connection(server: SocketAddr) {
    let stream = HELD_CONNECTION.get_or_init(|| TcpStream::connect(server).unwrap());
    round_trip(stream, 1).unwrap();
}

/// Returns the result of a read as text.
#[remote]
pub fn read_held_connection() -> String {
    let mut stream = HELD_CONNECTION.get().unwrap();
    let result = stream.read(&mut [0]);
    format!("{result:?}")
}

#[remote]
pub fn send_numbers(to: IpAddr, numbers: Vec<u8>) {
    for number in numbers {
        INBOX.send_to(&[number], (to, INBOX_PORT)).unwrap();
    }
}

#[remote]
pub fn next_number() -> u8 {
    let mut number = [0];
    INBOX.recv(&mut number).unwrap();
    number[0]
}

#[remote]
fn numbers_until_end_marker() -> Vec<u8> {
    let mut numbers = Vec::new();
    loop {
        match next_number() {
            END_MARKER => return numbers,
            number => numbers.push(number),
        }
    }
}

/// Heals the network, and returns the numbers that the node has received.
pub async fn heal_and_collect(net: &Net, node: &Peer) -> peer::Result<Vec<u8>> {
    net.heal().await?;
    let socket = UdpSocket::bind(net.client().addr(0))?;
    socket.send_to(&[END_MARKER], node.addr(INBOX_PORT))?;

    let numbers = node.call(numbers_until_end_marker, ()).timeout(DEADLINE);
    Ok(numbers.await?)
}

/// Makes each node send its rank to all others, and then heals the network. Returns for each node
/// the ranks that it has received: `"02"` means the nodes 0 and 2.
pub async fn probe_and_heal(net: &Net, nodes: &[Peer]) -> peer::Result<Vec<String>> {
    for (rank, from) in (0..).zip(nodes) {
        for to in nodes.iter().filter(|to| to.ip() != from.ip()) {
            from.call(send_numbers, (to.ip(), vec![rank])).await?;
        }
    }

    let mut heard = Vec::new();
    for node in nodes {
        let mut ranks = heal_and_collect(net, node).await?;
        ranks.sort_unstable();
        heard.push(ranks.iter().map(u8::to_string).collect());
    }
    Ok(heard)
}
