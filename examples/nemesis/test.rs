//! The test that finds the bug.

use peer::history::{History, KeyValue};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use raft_example::Cluster;

/// The command line of a member: `serve ID CLIENT_ADDRESS MEMBER_ADDRESS..`.
fn arguments(node: &peer::Member) -> Vec<String> {
    let mut arguments = vec![
        "serve".to_owned(),
        node.rank().to_string(),
        node.addr_of("client").to_string(),
    ];
    for member in node.all() {
        arguments.push(member.addr_of("raft").to_string());
    }
    arguments
}

#[peer_test(nodes = 3, disks, strict, program = |_| std::env::var("STORE")?,
    ports = ["client", "raft"], args = |node| arguments(node), ready = Ready::Line("listening"),
    env = [("RAFT_BUG", "no_fsync")])]
#[ignore = "it fails, because of the planted bug"]
async fn the_store_is_linearizable(nodes: Nodes) -> peer::Result {
    let client_addresses = nodes.iter().map(|node| node.addr(node.port("client")));
    let store = Cluster(client_addresses.collect());

    // Three clients read and append, and the history records what they see.
    let history = History::<KeyValue>::new().interval(Duration::from_millis(100));
    let workload = history.clients(3, async |client| {
        let key = client.key();
        let value = format!("[{}]", client.unique());
        client.get(&key, store.get(&key)).await;
        client
            .append(&key, &value, store.append(&key, &value))
            .await;
    });

    // Meanwhile the nemesis injects faults. Only a power loss discards what was not synced.
    Nemesis::new(&nodes)
        .role("leader", || async {
            store.leader().await.map(|id| &nodes[id])
        })
        .faults([
            Fault::kill().of("leader"),
            Fault::pause(),
            Fault::power_off().of_all(),
        ])
        .lasting(Duration::from_millis(300)..Duration::from_millis(600))
        .gaps(Duration::from_millis(300)..Duration::from_millis(600))
        .run(Duration::from_secs(8), workload)
        .await?;

    history.check().await
}
