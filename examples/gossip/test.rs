//! A real cluster under test: four nodes run the gossip library `chitchat`, one is killed, the
//! others declare it dead.
//!
//! `examples/gossip/main.rs` is the same with a view.

use std::time::Duration;

use peer::prelude::*;

mod node;

use node::{declared_dead, join, live_members};

/// Far longer than anything here takes.
const PATIENCE: Duration = Duration::from_secs(30);

#[peer_test(nodes = 4)]
async fn a_killed_member_is_declared_dead_by_all_others(nodes: Nodes) -> peer::Result {
    let mut addresses = Vec::new();
    for node in &nodes {
        addresses.push(node.call(join, (addresses.clone(),)).await??);
    }
    let mut everybody: Vec<String> = nodes.iter().map(Peer::node).collect();
    everybody.sort();
    for node in &nodes {
        assert_eq!(
            node.call(live_members, (4,)).timeout(PATIENCE).await?,
            everybody,
            "as {} sees it",
            node.node()
        );
    }

    let victim = &nodes[2];
    victim.kill().await?;
    assert_eq!(victim.gone().await, Reason::Killed(9));

    everybody.retain(|name| *name != victim.node());
    for node in nodes.iter().filter(|node| node.node() != victim.node()) {
        node.call(declared_dead, (victim.node(),))
            .timeout(PATIENCE)
            .await?;
        assert_eq!(
            node.call(live_members, (3,)).timeout(PATIENCE).await?,
            everybody,
            "as {} sees it",
            node.node()
        );
    }
    Ok(())
}

#[peer_test(weight = 4, timetrap = "2m")]
async fn both_sides_see_a_partition_and_its_healing() -> peer::Result {
    let net = match peer::Net::create().await {
        Err(error) if error.is_not_available() => skip(error.to_string()),
        net => net?,
    };
    let (mut nodes, mut addresses) = (Vec::new(), Vec::new());
    for _ in 0..4 {
        let node = ct_peer!().await?;
        addresses.push(node.call(join, (addresses.clone(),)).await??);
        nodes.push(node);
    }
    see_only_each_other(&nodes).await?;
    net.partition(nodes.chunks(2)).await?;
    for side in nodes.chunks(2) {
        see_only_each_other(side).await?;
    }
    net.heal().await?;
    see_only_each_other(&nodes).await
}

async fn see_only_each_other(nodes: &[Peer]) -> peer::Result {
    for node in nodes {
        let sees_them = || async {
            let live = node.call(live_members, (nodes.len(),)).await;
            live.is_ok_and(|live| nodes.iter().all(|other| live.contains(&other.node())))
        };
        eventually(PATIENCE, sees_them).await?;
    }
    Ok(())
}
