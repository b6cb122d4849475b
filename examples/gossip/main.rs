//! A real cluster under test: four processes run the gossip library `chitchat`. They notice a
//! partition, its healing, and a killed member.
//!
//! Run it with `cargo run --example gossip`. `examples/gossip/test.rs` does the same as a test.
//! `examples/gossip/member.rs` has the functions that run inside the processes.
#![expect(clippy::print_stdout, reason = "an example is read on a terminal")]

use std::path::Path;
use std::time::{Duration, Instant};

use chitchat::ChitchatHandle;
use peer::prelude::*;
use peer::{Net, Remote};

mod member;
mod screen;

use member::{sees, start};
use screen::{Screen, View};

/// The time limit of each wait, which is far longer than any of them takes.
const DEADLINE: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> peer::Result {
    let mut screen = Screen::new("Four processes that gossip, a partition, and a kill");

    // `PEER_PLACEMENT` starts the nodes on other hosts, but a network would keep them on this one.
    let net = match std::env::var_os("PEER_PLACEMENT") {
        None => Net::create().await.map_err(|error| error.to_string()),
        Some(_) => Err("the nodes run on other hosts".to_owned()),
    };

    // The nodes are linked to this program: they end when it ends, for whatever reason.
    let mut nodes = Vec::new();
    for _ in 0..4 {
        nodes.push(ct_peer!({ ports: [("gossip", free_port()?)] }).await?);
    }
    screen.print_step("start", "four peers, linked to this program");

    let mut members = nodes.hold_all((), start).await?;
    screen.print_step(
        "join",
        "each one runs chitchat, and knows the others' addresses",
    );
    screen.set_members(&nodes);

    let views = wait_until_each_sees(&members, 4).await?;
    screen.print_step("meet", "each of the four sees four live members");
    screen.print_views(&nodes, &views);

    match net {
        Ok(net) => split_and_heal(&net, &nodes, &members, &mut screen).await?,
        Err(why) => println!("  no partition here: {why}\n"),
    }

    let victim = nodes.remove(2);
    victim.kill().await?;
    let reason = victim.gone().await;
    screen.print_step("kill", &format!("{}: {reason}", victim.node()));

    drop(members.remove(2));
    let views = wait_until_each_sees(&members, 3).await?;
    screen.print_step("detect", "the other three declare it dead");
    screen.print_views(&nodes, &views);

    for node in &nodes {
        node.stop().await?;
    }
    nodes.push(victim);
    for node in &nodes {
        assert!(!has_process(node), "{} is still there", node.node());
    }
    screen.print_step("stop", "the other three; no process is left");
    Ok(())
}

fn has_process(node: &Peer) -> bool {
    node.os_pid()
        .is_some_and(|pid| Path::new(&format!("/proc/{pid}")).exists())
}

async fn split_and_heal(
    net: &Net,
    nodes: &[Peer],
    members: &[Remote<ChitchatHandle>],
    screen: &mut Screen,
) -> peer::Result {
    net.partition([&nodes[..2], &nodes[2..]]).await?;
    let views = wait_until_each_sees(members, 2).await?;
    screen.print_step("split", "1 2 | 3 4: each half declares the other one dead");
    screen.print_views(nodes, &views);

    net.heal().await?;
    let views = wait_until_each_sees(members, 4).await?;
    screen.print_step("heal", "the halves find each other again");
    screen.print_views(nodes, &views);
    Ok(())
}

/// Waits until each member sees `count` live ones. Returns the view of each member.
async fn wait_until_each_sees(
    members: &[Remote<ChitchatHandle>],
    count: usize,
) -> peer::Result<Vec<View>> {
    // Each member gets a task of its own, so that its time is measured separately.
    let started = Instant::now();
    let mut waits = Vec::new();
    for member in members.iter().cloned() {
        waits.push(tokio::spawn(async move {
            let names = [member].agree(DEADLINE, count, sees).await?;
            peer::ok(View {
                live_members: names.unwrap_or_default(),
                reached_after: started.elapsed(),
            })
        }));
    }

    let mut views = Vec::new();
    for wait in waits {
        views.push(wait.await??);
    }
    Ok(views)
}
