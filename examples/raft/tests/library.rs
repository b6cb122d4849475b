//! The store as a library under a nemesis: `cargo test -p raft-example --test library`
//!
//! `RAFT_BUG` plants a bug.

use peer::history::{Client, History, Registers};
use peer::nemesis::Nemesis;
use peer::prelude::*;
use raft_example::Replica;

/// Runs in each node, and again after each restart.
async fn start(me: peer::Member, _: ()) -> peer::Result<Replica> {
    let addresses: Vec<_> = me.all().map(|node| node.addr(7000)).collect();
    Ok(Replica::start(me.rank(), &addresses, ".").await?)
}

async fn get(replica: &Replica, key: String) -> peer::Result<Option<u64>> {
    Ok(replica.get(&key).await?)
}

async fn put(replica: &Replica, (key, value): (String, u64)) -> peer::Result {
    Ok(replica.put(&key, value).await?)
}

#[peer_test(nodes = 3, network, disks, strict, timetrap = "3m")]
async fn the_library_is_linearizable(nodes: Nodes) -> peer::Result {
    let replicas = nodes.hold_all((), start).await?;
    let history = History::<Registers<u64>>::new();

    let read = async |client: Client<Registers<u64>>, key: &str| {
        let request = replicas[client.rank()].with_ref(key.to_owned(), get);
        client.read(key, request).await
    };
    let workload = history.clients(3, async |client| {
        let (key, value) = (client.key(), client.unique());
        if client.random(2) == 0 {
            let request = replicas[client.rank()].with_ref((key.clone(), value), put);
            client.write(&key, value, request).await;
        } else {
            read(client, &key).await;
        }
    });

    Nemesis::new(&nodes)
        .role("leader", || {
            replicas.find_peer((), async |replica, ()| replica.leads())
        })
        .run(Duration::from_secs(15), workload)
        .await?;
    history.finally(3, read).await?;
    history.check().await
}

#[init_per_suite]
async fn needs_networks() {
    support::needs::networks().await;
}

peer::main!();
