//! Cuts a replica off from its primary. Needs the feature `faults`, `redis-server` and `redis-cli`.

use std::process::Command;

use peer::prelude::*;

fn redis(node: &Peer, command: &str) -> std::io::Result<String> {
    let output = Command::new("redis-cli")
        .args(["-h", &node.ip().to_string()])
        .args(command.split(' '))
        .output()?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[peer_test(
    nodes = 2,
    network,
    own_dirs,
    program = "redis-server",
    args = ["--protected-mode", "no", "--repl-diskless-sync-delay", "0"],
    ready = Ready::Tcp(6379)
)]
async fn a_replica_catches_up(nodes: Nodes, net: peer::Net) -> peer::Result {
    let primary = &nodes[0];
    let replica = &nodes[1];
    redis(replica, &format!("REPLICAOF {} 6379", primary.ip()))?;
    primary
        .wait_for_line("succeeded") // the replica has its first copy
        .timeout(Duration::from_secs(20))
        .await?;

    net.isolate(replica).await?; // the test still reaches every node
    assert_eq!(redis(primary, "SET colour red")?, "OK");
    assert_eq!(redis(replica, "GET colour")?, "");

    net.heal().await?;
    eventually(Duration::from_secs(20), || async {
        redis(replica, "GET colour").map(|colour| colour == "red")
    })
    .await?;
    Ok(())
}
