//! Tests that fail inside a network.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Mutex;

use peer::Net;
use peer::prelude::*;

#[remote]
fn listen() {
    std::mem::forget(UdpSocket::bind("0.0.0.0:7000").unwrap());
}

#[remote]
fn send(to: SocketAddr, datagrams: usize) {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    (0..datagrams).for_each(|_| assert!(socket.send_to(&[0; 1000], to).is_ok()));
}

#[peer_test(nodes = 3, network)]
async fn after_faults(nodes: Nodes, net: Net) -> peer::Result {
    nodes.call_all(listen, ()).await?;
    net.link(&nodes[1], &nodes[2]).loss(0.5).await?;
    nodes[0].call(send, (nodes[1].addr(7000), 3)).await?;
    let isolation = net.isolate(&nodes[0]).await?;
    nodes[0].call(send, (nodes[1].addr(7000), 5)).await?;
    isolation.heal().await?;
    nodes[1].call(send, (nodes[2].addr(7000), 80)).await?;
    net.cut(&nodes[0], &nodes[2]).one_way().port(2380).await?;
    panic!("no leader");
}

#[peer_test(nodes = 2, network)]
async fn after_a_flood(nodes: Nodes, net: Net) -> peer::Result {
    net.link(&nodes, &nodes)
        .delay(Duration::from_secs(3600))
        .await?;
    nodes[0]
        .call(send, (nodes[1].addr(7000), 60_000))
        .timeout(peer::UNLIMITED)
        .await?;
    panic!("too slow");
}

#[peer_test(nodes = 2, network)]
async fn passes_without_traffic(nodes: Nodes, net: Net) -> peer::Result {
    net.isolate(&nodes[0]).await?;
    Ok(net.heal().await?)
}

#[peer_group(network)]
mod idle_fault_of_a_group {
    use super::*;

    #[init_per_group]
    async fn cut(net: Net) -> peer::Result {
        net.cut(&ct_peer!().await?, &ct_peer!().await?)
            .port(2830)
            .await?;
        Ok(())
    }

    #[peer_test]
    async fn passes() {}
}

#[remote]
fn lock_twice() {
    static LOCK: Mutex<()> = Mutex::new(());
    let _first = LOCK.lock();
    println!("locked");
    let _second = LOCK.lock(); // waits here
}

#[remote]
fn abort() {
    std::process::abort(); // crashes here
}

#[peer_test(nodes = 2, network)]
async fn hangs_and_crashes(nodes: Nodes) -> peer::Result {
    nodes[0].cast(lock_twice, ());
    nodes[0].wait_for_line("locked").await?;
    Ok(nodes[1].call(abort, ()).timeout(peer::UNLIMITED).await?)
}

/// Starts nodes and injects faults until something kills it.
#[peer_test(network)]
async fn runs_until_killed(net: Net) -> peer::Result {
    println!("\nstep");
    ct_peer!({ program: ("sh", ["-c", "setsid sleep 600 & exec sleep 600"]) }).await?;
    for _ in 0..100 {
        println!("step");
        let node = ct_peer!().await?;
        net.isolate(&node).await?;
        println!("step");
        node.stop().await?;
    }
    std::future::pending().await
}

#[peer_test(network, leaks = "fail")]
async fn leaks_at_its_end() -> peer::Result {
    let script = "trap 'exit 0' TERM; setsid sh -c 'echo ready; exec sleep 600' & wait";
    ct_peer!({ program: ("sh", ["-c", script]), ready: Ready::Line("ready") }).await?;
    Ok(())
}
