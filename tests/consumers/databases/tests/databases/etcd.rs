//! Members of etcd leave and join again, while the network is partitioned.

mod client;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use peer::history::{History, Registers};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use tokio::select;

use crate::{DEADLINE, SECOND, installed};

/// Only the first start founds a cluster. With the strict check, etcd would refuse most changes
/// during a partition.
fn script(node: &peer::Member) -> String {
    let members: Vec<_> = node
        .all()
        .map(|member| format!("{}=http://{}", member.ip(), member.addr(2380)))
        .collect();
    let etcd = installed("/usr/bin/etcd");
    let ip = node.ip();
    let members = members.join(",");
    format!(
        "mkdir founded && state=new || state=existing; exec {etcd:?} --name={ip} --data-dir=data \
        --initial-cluster={members} --initial-cluster-state=$state --strict-reconfig-check=false \
        --listen-peer-urls=http://{ip}:2380 --initial-advertise-peer-urls=http://{ip}:2380 \
        --listen-client-urls=http://{ip}:2379 --advertise-client-urls=http://{ip}:2379"
    )
}

/// Runs until two removals have happened while another member was cut off.
#[peer_test(nodes = 5, network, own_dirs, program = "sh", args = |node| ["-c", script(node)],
    ready = Ready::Line("ready to serve client requests"), wait_boot = WaitBoot::For(DEADLINE),
    shutdown = Shutdown::Signal(Signal::Kill, DEADLINE), timetrap = "15m")]
async fn membership_changes_in_partitions_are_linearizable(nodes: Nodes) -> peer::Result {
    let missed = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&missed);
    let members = nodes.to_vec();
    let same_members = nodes.to_vec();
    let leave = async move |node| {
        client::remove(&members, &node)
            .await
            .map(|it| _ = count.fetch_add(it.into(), SeqCst))
    };
    let join = async move |node: Peer| {
        node.gone().await; // A member exits when it learns of its removal.
        std::fs::remove_dir_all(node.priv_dir()?.join("data"))?;
        client::add(&same_members, &node).await
    };

    let history = History::<Registers<u64>>::new().interval(Duration::from_millis(100));
    let clients = history.clients(nodes.len(), async |client| {
        let node = &nodes[client.rank()];
        let key = client.key();
        let value = client.unique();
        client.read(&key, client::get(node, &key)).await;
        client
            .write(&key, value, client::put(node, &key, value))
            .await;
    });
    let enough = eventually(peer::UNLIMITED, async || missed.load(SeqCst) >= 2);
    let workload = async {
        select! { ran = clients => ran, reached = enough => Ok(reached?) }
    };

    // A new member exits if it reaches no other. Each of these gaps is long enough for one of its
    // attempts.
    let nemesis = Nemesis::new(&nodes)
        .gaps(2 * SECOND..3 * SECOND)
        .lasting(Duration::ZERO..SECOND / 10);
    let nemesis = nemesis
        .recovery(DEADLINE)
        .faults([Fault::partition().lasting(6 * SECOND..8 * SECOND)]);
    nemesis
        .beside([Fault::custom("leave", leave, join).stops_node()])
        .run(300 * SECOND, workload)
        .await?;

    assert!(
        missed.load(SeqCst) >= 2,
        "too few removals happened during a partition"
    );
    history
        .finally(5, async |client, key| {
            client
                .read(key, client::get(&nodes[client.rank()], key))
                .await
        })
        .await?;
    history.check().await
}
