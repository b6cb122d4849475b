//! Starts a cluster of unmodified servers, each with its own ports and directory. Needs
//! `redis-server` and `redis-cli`.

use peer::prelude::*;

#[peer_test(
    nodes = 3,
    program = "redis-server",
    own_dirs,
    ports = ["db", "bus"],
    ready = Ready::Line("Ready to accept"),
    args = |node| [
        "--cluster-enabled", "yes", "--port", node.port("db"), "--cluster-port", node.port("bus")
    ]
)]
async fn three_members_form_a_cluster(nodes: Nodes) -> peer::Result {
    let members = nodes
        .iter()
        .map(|node| node.addr(node.port("db")).to_string());
    let create = StartOptions::new()
        .program(("redis-cli", ["--cluster-yes", "--cluster", "create"]))
        .args(members);
    peer::run(create).await?;

    for node in &nodes {
        node.wait_for_line("Cluster state changed: ok")
            .timeout(Duration::from_secs(30))
            .await?;
    }
    Ok(())
}
