//! Checks that Redis keeps every acknowledged write during kills and power losses.
//!
//! Needs the feature `faults`, `redis-server`, and `tokio` with the features `net` and `io-util`.

use std::io;

use peer::history::{History, Set};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

// With "everysec" instead of "always", a power loss loses writes, and the test fails.
#[peer_test(
    nodes = 1,
    disks,
    strict,
    program = "redis-server",
    ports = ["db"],
    ready = Ready::Line("Ready to accept"),
    args = |node| ["--port", node.port("db"), "--appendonly", "yes", "--appendfsync", "always"]
)]
async fn no_write_is_lost(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let history = History::<Set<u64>>::new();
    let workload = history.clients(3, async |client| {
        let key = client.key();
        let value = client.unique();
        client.add(&key, value, add(node, &key, value)).await;
    });

    Nemesis::new(&nodes)
        .faults([Fault::kill(), Fault::power_off()])
        .run(Duration::from_secs(5), workload)
        .await?;

    history
        .finally(1, async |client, key| {
            client.read(key, members(node, key)).await
        })
        .await?;
    history.check().await
}

async fn add(node: &Peer, key: &str, value: u64) -> io::Result<()> {
    redis(node, &format!("SADD {key} {value}")).await?;
    Ok(())
}

async fn members(node: &Peer, key: &str) -> io::Result<Vec<u64>> {
    let reply = redis(node, &format!("SMEMBERS {key}")).await?;
    // The other lines of the reply begin with `*`, `$` or `+OK`, so they are not numbers.
    Ok(reply.lines().filter_map(|line| line.parse().ok()).collect())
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
