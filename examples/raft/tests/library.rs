//! The store as a library under a nemesis: `cargo test -p raft-example --test library`
//!
//! `RAFT_BUG` plants a bug.

use peer::history::{Client, History, Registers};
use peer::nemesis::Nemesis;
use peer::prelude::*;
use raft_example::Replica;

async fn start(me: peer::Member, _: ()) -> peer::Result<Replica> {
    let addresses: Vec<_> = me.all().map(|node| node.addr(7000)).collect();
    Ok(Replica::start(me.rank(), &addresses, ".").await?)
}

#[peer_test(nodes = 3, network, disks, strict, timetrap = "3m")]
async fn the_library_is_linearizable(nodes: Nodes) -> peer::Result {
    let replicas = nodes.hold_all((), start).await?;
    let history = History::<Registers<u64>>::new();

    let read = async |client: Client<Registers<u64>>, key: &str| {
        let replica = &replicas[client.rank()];
        let get = replica.with_ref(key.to_owned(), async |replica, key| replica.get(&key).await);
        client.read(key, get).await
    };
    let workload = history.clients(3, async |client| {
        read(client.clone(), &client.key()).await;

        let replica = &replicas[client.rank()];
        let (key, value) = (client.key(), client.unique());
        let put = replica.with_ref((key.clone(), value), async |replica, (key, value)| {
            replica.put(&key, value).await
        });
        client.write(&key, value, put).await;
    });

    let leader = || replicas.find_peer((), async |replica, ()| replica.leading_term());
    let nemesis = Nemesis::new(&nodes).role("leader", leader);
    nemesis.run(Duration::from_secs(15), workload).await?;
    history.finally(3, read).await?;
    history.check().await
}

#[init_per_suite]
async fn needs_networks() {
    support::needs::networks().await;
}

peer::main!();
