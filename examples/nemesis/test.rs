//! The test that finds the bug.

use peer::history::{History, KeyValue};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use raft_example::Cluster;

fn arguments(node: &peer::Member) -> Vec<String> {
    let address = |node: &peer::Member, port| format!("127.0.0.1:{}", node.port(port));
    let members = node.all().map(|member| address(&member, "raft"));
    [
        "serve".to_owned(),
        node.rank().to_string(),
        address(node, "client"),
    ]
    .into_iter()
    .chain(members)
    .collect()
}

#[peer_test(nodes = 3, disks, strict, program = |_| std::env::var("STORE")?,
    ports = ["client", "raft"], args = |node| arguments(node), ready = Ready::Line("listening"),
    env = [("RAFT_BUG", "no_fsync")])]
#[ignore = "it fails, because of the planted bug"]
async fn the_store_is_linearizable(nodes: Nodes) -> peer::Result {
    let store = Cluster(
        nodes
            .iter()
            .map(|node| node.addr(node.port("client")))
            .collect(),
    );
    let history = History::<KeyValue>::new().interval(Duration::from_millis(100));
    let workload = history.clients(3, async |client| {
        let (key, value) = (client.key(), format!("[{}]", client.unique()));
        client.get(&key, store.get(&key)).await;
        client
            .append(&key, &value, store.append(&key, &value))
            .await;
    });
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
