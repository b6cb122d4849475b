//! A real cluster under test: four processes run the gossip library `chitchat`. They notice a
//! partition, its healing, and a killed member.
//!
//! Run it with `cargo run --example gossip`. `examples/gossip/test.rs` does the same as a test.
//! `examples/gossip/node.rs` has the functions that run inside the processes.
#![expect(clippy::print_stdout, reason = "an example is read on a terminal")]

use std::path::Path;
use std::time::{Duration, Instant};

use peer::Net;
use peer::prelude::*;

mod node;
mod screen;

use node::{declared_dead, join, live_members};
use screen::Screen;

/// The time-out of a call, far longer than any call here takes.
const PATIENCE: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> peer::Result {
    let mut screen = Screen::new("Four processes that gossip, a partition, and a kill");

    // A network would keep the nodes on this machine.
    let net = match std::env::var_os("PEER_PLACEMENT") {
        None => Net::create().await.map_err(|error| error.to_string()),
        Some(_) => Err("the nodes run on other hosts".to_owned()),
    };

    // The nodes are linked to this program: they end when it ends, for whatever reason.
    let mut nodes = Vec::new();
    for _ in 0..4 {
        nodes.push(ct_peer!().await?);
    }
    screen.step("start", "four peers, linked to this program");

    let mut addresses = Vec::new();
    for node in &nodes {
        addresses.push(node.call(join, (addresses.clone(),)).await??);
    }
    screen.step("join", "each one runs chitchat, and knows those before it");
    screen.members(&nodes, &addresses);

    let seen = on_all(&nodes, |node| node.call(live_members, (4,))).await?;
    screen.step("meet", "each of the four sees four live members");
    screen.table(&nodes, &seen);

    match net {
        Ok(net) => split_and_heal(&net, &nodes, &mut screen).await?,
        Err(why) => println!("  no partition here: {why}\n"),
    }

    let victim = nodes.remove(2);
    victim.kill().await?;
    let reason = victim.gone().await;
    screen.step("kill", &format!("{}: {reason}", victim.node()));

    let seen = on_all(&nodes, |node| node.call(declared_dead, (victim.node(),))).await?;
    screen.step("detect", "the other three declare it dead");
    screen.table(&nodes, &seen);

    for node in &nodes {
        node.stop().await?;
    }
    nodes.push(victim);
    for node in &nodes {
        let is_there = node
            .os_pid()
            .is_some_and(|pid| Path::new(&format!("/proc/{pid}")).exists());
        assert!(!is_there, "{} is still there", node.node());
    }
    screen.step("stop", "the other three; no process is left");
    Ok(())
}

async fn split_and_heal(net: &Net, nodes: &[Peer], screen: &mut Screen) -> peer::Result {
    net.partition([&nodes[..2], &nodes[2..]]).await?;
    let seen = on_all(nodes, |node| node.call(live_members, (2,))).await?;
    screen.step("split", "1 2 | 3 4: each half declares the other one dead");
    screen.table(nodes, &seen);

    net.heal().await?;
    let seen = on_all(nodes, |node| node.call(live_members, (4,))).await?;
    screen.step("heal", "the halves find each other again");
    screen.table(nodes, &seen);
    Ok(())
}

/// Calls all nodes at the same time. Returns which members each one sees, and after how long it
/// answered.
async fn on_all(
    nodes: &[Peer],
    call: impl Fn(&Peer) -> peer::Call<Vec<String>>,
) -> peer::Result<Vec<(Vec<String>, Duration)>> {
    let begun = Instant::now();
    let calls: Vec<_> = nodes
        .iter()
        .map(|node| {
            let call = call(node).timeout(PATIENCE);
            tokio::spawn(async move { Ok::<_, peer::Error>((call.await?, begun.elapsed())) })
        })
        .collect();
    let mut results = Vec::new();
    for call in calls {
        results.push(call.await??);
    }
    Ok(results)
}
