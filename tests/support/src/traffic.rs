//! Servers and clients for the nodes.

use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::{LazyLock, OnceLock};
use std::thread;

use peer::Net;
use peer::prelude::*;

use crate::deadline::DEADLINE;

/// The port that returns what it gets, by TCP and UDP.
pub const ECHO: u16 = 7007;
/// The UDP port at which a node collects numbers.
pub const INBOX: u16 = 7009;
/// The number that follows the last one.
const END: u8 = u8::MAX;

static NUMBERS: LazyLock<UdpSocket> =
    LazyLock::new(|| UdpSocket::bind(("0.0.0.0", INBOX)).unwrap());
static CONNECTION: OnceLock<TcpStream> = OnceLock::new();

/// The argument `each` of most tests.
pub async fn serving(node: Peer, _rank: usize) -> peer::Result {
    Ok(node.call(serve, ()).await?)
}

#[remote]
fn serve() {
    NUMBERS.set_broadcast(true).unwrap();
    let udp = UdpSocket::bind(("0.0.0.0", ECHO)).unwrap();
    thread::spawn(move || {
        let mut buffer = [0; 1 << 16];
        while let Ok((length, from)) = udp.recv_from(&mut buffer) {
            udp.send_to(&buffer[..length], from).unwrap();
        }
    });
    // As Go and Java do, where the kernel has IPv6.
    echo_on(
        TcpListener::bind(("::", ECHO))
            .or_else(|_| TcpListener::bind(("0.0.0.0", ECHO)))
            .unwrap(),
    );
}

fn echo_on(listener: TcpListener) {
    let echo = |stream: TcpStream| println!("echoed: {:?}", io::copy(&mut &stream, &mut &stream));
    thread::spawn(move || {
        listener
            .incoming()
            .flatten()
            .for_each(|stream| drop(thread::spawn(move || echo(stream))))
    });
}

pub fn round_trip(mut stream: &TcpStream, bytes: usize) -> io::Result<()> {
    let (sent, mut received): (Vec<u8>, _) = (
        (0..bytes).map(|at| (at % 251) as u8).collect(),
        vec![0; bytes],
    );
    thread::scope(|threads| {
        let (mut writer, sent) = (stream, &sent);
        threads.spawn(move || writer.write_all(sent));
        stream.read_exact(&mut received)
    })?;
    assert!(sent == received);
    Ok(())
}

#[remote]
pub fn echo(address: String, bytes: usize) -> Result<(), String> {
    TcpStream::connect(address)
        .and_then(|stream| round_trip(&stream, bytes))
        .map_err(|error| error.to_string())
}

#[remote]
pub fn hold_connection(to: SocketAddr) {
    round_trip(
        CONNECTION.get_or_init(|| TcpStream::connect(to).unwrap()),
        1,
    )
    .unwrap();
}

#[remote]
pub fn read_connection() -> String {
    format!("{:?}", CONNECTION.get().unwrap().read(&mut [0]))
}

#[remote]
pub fn send(to: IpAddr, numbers: Vec<u8>) {
    for number in numbers {
        NUMBERS.send_to(&[number], (to, INBOX)).unwrap();
    }
}

#[remote]
pub fn next_number() -> u8 {
    let mut number = [0];
    NUMBERS.recv(&mut number).unwrap();
    number[0]
}

#[remote]
fn numbers() -> Vec<u8> {
    std::iter::repeat_with(next_number)
        .take_while(|number| *number != END)
        .collect()
}

/// Heals the network. Returns the numbers that the node has received.
pub async fn received(net: &Net, node: &Peer) -> peer::Result<Vec<u8>> {
    net.heal().await?;
    UdpSocket::bind(net.client().addr(0))?.send_to(&[END], node.addr(INBOX))?;
    Ok(node.call(numbers, ()).timeout(DEADLINE).await?)
}

/// Lists for each node the ranks of the others that it hears, and heals the network.
pub async fn heard(net: &Net, nodes: &[Peer]) -> peer::Result<Vec<String>> {
    for (rank, from) in (0..).zip(nodes) {
        for to in nodes.iter().filter(|to| to.ip() != from.ip()) {
            from.call(send, (to.ip(), vec![rank])).await?;
        }
    }
    let mut all = Vec::new();
    for node in nodes {
        let mut ranks = received(net, node).await?;
        ranks.sort_unstable();
        all.push(ranks.iter().map(u8::to_string).collect());
    }
    Ok(all)
}
