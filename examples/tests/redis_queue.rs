//! Checks that a Redis list keeps its records and their order during kills and power losses.
//!
//! Needs the feature `faults`, `redis-server`, and `tokio` with the features `net` and `io-util`.

use std::io;

use peer::history::{History, Log};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[peer_test(
    nodes = 1,
    disks,
    strict,
    program = "redis-server",
    ports = ["db"],
    ready = Ready::Line("Ready to accept"),
    args = |node| ["--port", node.port("db"), "--appendonly", "yes", "--appendfsync", "always"]
)]
async fn keeps_every_record(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let history = History::<Log<u64>>::new();
    let first_offset = |_rank| 0; // each client remembers the next offset to poll
    let workload = history.clients_with(3, first_offset, async |client, next: &mut u64| {
        let value = client.unique();
        client.append("orders", value, publish(node, value)).await;

        let polled = client.poll("orders", *next, fetch(node, *next)).await;
        if let Some((last_offset, _)) = polled.unwrap_or_default().last() {
            *next = last_offset + 1;
        }
    });

    Nemesis::new(&nodes)
        .faults([Fault::kill(), Fault::power_off()])
        .run(Duration::from_secs(5), workload)
        .await?;

    history
        .finally(1, async |client, key| {
            client.read(key, fetch(node, 0)).await
        })
        .await?;
    history.check().await
}

/// Returns the offset of the new record.
async fn publish(node: &Peer, value: u64) -> io::Result<u64> {
    let reply = redis(node, &format!("RPUSH orders {value}")).await?;
    // Redis answers with the new length of the list, such as `:7`.
    let length: u64 = reply
        .lines()
        .find_map(|line| line.strip_prefix(':')?.parse().ok())
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(length - 1)
}

/// Returns the offset and the value of each record from the offset `from` on.
async fn fetch(node: &Peer, from: u64) -> io::Result<Vec<(u64, u64)>> {
    let reply = redis(node, &format!("LRANGE orders {from} -1")).await?;
    // The other lines of the reply begin with `*`, `$` or `+OK`, so they are not numbers.
    let values = reply.lines().filter_map(|line| line.parse().ok());
    Ok((from..).zip(values).collect())
}

/// Sends one command on a new connection. Anything but a complete, successful reply is an error.
async fn redis(node: &Peer, command: &str) -> io::Result<String> {
    let mut stream = tokio::net::TcpStream::connect(node.addr(node.port("db"))).await?;
    // Redis answers `QUIT` with `+OK` and closes the connection, which marks the end of the reply.
    let request = format!("{command}\r\nQUIT\r\n");
    stream.write_all(request.as_bytes()).await?;

    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    let is_error = reply.starts_with('-');
    let is_complete = reply.ends_with("+OK\r\n");
    if is_error || !is_complete {
        return Err(io::Error::other(reply));
    }
    Ok(reply)
}
