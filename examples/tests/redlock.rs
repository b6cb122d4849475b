//! Redlock grants one lock twice if a clock jumps. Needs the feature `faults`, `redis-server` 7 and
//! `redis-cli`.

use std::process::Command;

use peer::prelude::*;

/// Asks these servers for a lock that lasts an hour. A client holds it if three of the five agree.
fn acquires(servers: &[Peer], client: &str) -> bool {
    let mut votes = 0;
    for server in servers {
        if grants_lock(server, client) {
            votes += 1;
        }
    }
    votes >= 3
}

fn grants_lock(server: &Peer, client: &str) -> bool {
    let request = format!("-p {} SET lock {client} NX GET EX 3600", server.port("db"));
    let output = Command::new("redis-cli")
        .args(request.split(' '))
        .output()
        .expect("redis-cli is installed");

    // With `GET`, Redis answers with the previous holder, or with an empty line if there was none.
    let holder = output.stdout;
    holder == b"\n" || holder.trim_ascii() == client.as_bytes()
}

#[peer_test(
    nodes = 5,
    clocks,
    own_dirs,
    strict,
    program = "redis-server",
    ports = ["db"],
    args = |node| ["--bind", "127.0.0.1", "--port", node.port("db")],
    ready = Ready::Line("Ready to accept")
)]
async fn two_clients_hold_the_lock(nodes: Nodes) -> peer::Result {
    assert!(acquires(&nodes[..3], "alice")); // she reaches only these servers
    assert!(!acquires(&nodes[2..], "bob")); // the control: with true clocks, the lock holds

    nodes[2].clock().advance(Duration::from_secs(3601)).await?; // her key expires on one server
    assert!(acquires(&nodes[2..], "bob")); // her hour is not over
    Ok(())
}
