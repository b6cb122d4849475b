//! Checks that Redis keeps every acknowledged write during kills and power losses.
//!
//! Needs the feature `faults`, `redis-server`, and `tokio` with the features `net` and `io-util`.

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
    let (node, history) = (&nodes[0], History::<Set<u64>>::new());
    let workload = history.clients(3, async |client| {
        let (key, value) = (client.key(), client.unique());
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

async fn add(node: &Peer, key: &str, value: u64) -> std::io::Result<()> {
    redis(node, &format!("SADD {key} {value}")).await.map(drop)
}

async fn members(node: &Peer, key: &str) -> std::io::Result<Vec<u64>> {
    let reply = redis(node, &format!("SMEMBERS {key}")).await?;
    Ok(reply.lines().filter_map(|line| line.parse().ok()).collect())
}

/// Sends one command on a new connection. Anything but a complete, successful reply is an error.
async fn redis(node: &Peer, command: &str) -> std::io::Result<String> {
    let mut stream = tokio::net::TcpStream::connect(node.addr(node.port("db"))).await?;
    stream
        .write_all(format!("{command}\r\nQUIT\r\n").as_bytes())
        .await?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    if reply.starts_with('-') || !reply.ends_with("+OK\r\n") {
        Err(std::io::Error::other(reply))
    } else {
        Ok(reply)
    }
}
