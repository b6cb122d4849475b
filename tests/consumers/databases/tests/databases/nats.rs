//! A JetStream stream with three replicas, in NATS 2.10.27.

mod client;

use peer::history::{History, Log};
use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

use crate::{DEADLINE, SECOND, assert_reports, cached, installed};

const STREAM: &str = "events";
const ALWAYS: &str = "sync_interval: always";

/// This version starts the goroutine that sends Raft messages before it stores the account for
/// them (`setSystemAccount`). If the goroutine runs first, as it often does on a busy machine, the
/// server sends none until it restarts. With one thread for Go code, the goroutine runs first only
/// if Go preempts the start at that point, which is rare.
const ONE_THREAD: [(&str, &str); 1] = [("GOMAXPROCS", "1")];

fn server(node: &peer::Member, setting: &str) -> peer::Result<(std::path::PathBuf, [String; 2])> {
    let routes: Vec<_> = node
        .all()
        .map(|member| format!("nats://{}", member.addr(6222)))
        .collect();
    let rank = node.rank();
    let cluster = format!("cluster {{ name: c, port: 6222, routes: {routes:?} }}");
    let file = priv_dir()?.join(format!("{rank}.conf"));
    let config =
        format!("server_name: n{rank}, {cluster}, jetstream {{ store_dir: '.', {setting} }}");
    std::fs::write(&file, config)?;

    let program = installed(cached("peer-nats-2.10.27/usr/sbin/nats-server"));
    Ok((program, ["-c".into(), file.display().to_string()]))
}

/// Appends through all nodes before and after one fault, and then reads each replica.
async fn run(nodes: &Nodes, fault: Fault) -> peer::Result<History<Log<u64>>> {
    eventually(DEADLINE, || client::create(&nodes[0], STREAM)).await?;
    for node in nodes {
        eventually(DEADLINE, || client::read(node, STREAM)).await?;
        node.disk().sync().await?; // Otherwise a power loss removes the whole stream.
    }

    let history = History::<Log<u64>>::new().timeout(5 * SECOND);
    let workload = history.clients(3, async |client| {
        let value = client.unique();
        client
            .append(
                STREAM,
                value,
                client::append(&nodes[client.rank()], STREAM, value),
            )
            .await;
    });
    Nemesis::new(nodes)
        .faults([fault])
        .recovery(DEADLINE)
        .run(SECOND, workload)
        .await?;
    history
        .finally(3, async |client, key| {
            client
                .read(key, client::read(&nodes[client.rank()], key))
                .await
        })
        .await?;
    Ok(history)
}

#[peer_test(nodes = 3, network, disks, program = |node| server(node, "")?,
    env = ONE_THREAD, timetrap = "5m")]
async fn a_power_loss_loses_acknowledged_writes(nodes: Nodes) -> peer::Result {
    let history = run(&nodes, Fault::power_off().of_all()).await?;
    assert_reports(&history, "lost");
    Ok(())
}

#[peer_test(nodes = 3, network, disks, program = |node| server(node, ALWAYS)?,
    env = ONE_THREAD, timetrap = "5m")]
async fn synced_writes_survive_a_power_loss(nodes: Nodes) -> peer::Result {
    run(&nodes, Fault::power_off().of_all())
        .await?
        .check()
        .await
}

/// The flip hits the oldest file of the stream. A server recovers from a flip in the newest file.
#[peer_test(nodes = 3, network, disks, program = |node| server(node, ALWAYS)?,
    env = ONE_THREAD, timetrap = "5m")]
async fn replicas_diverge_after_a_bit_flip(nodes: Nodes) -> peer::Result {
    let history = run(&nodes, Fault::flip_bit("**/streams/events/msgs/1.blk")).await?;
    assert_reports(&history, "the replicas of clients");
    Ok(())
}

#[peer_test(nodes = 3, network, disks, program = |node| server(node, ALWAYS)?,
    env = ONE_THREAD, timetrap = "5m")]
async fn replicas_agree_after_a_kill(nodes: Nodes) -> peer::Result {
    run(&nodes, Fault::kill()).await?.check().await
}
