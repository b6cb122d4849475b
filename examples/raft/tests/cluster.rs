//! A raft cluster under test: the leader is killed, a follower is paused and catches up.
//!
//! `cargo test -p raft-example`

use std::net::SocketAddr;
use std::sync::OnceLock;

use peer::prelude::*;
use raft_example::Member;

const DEADLINE: Duration = Duration::from_secs(30);

/// The member that runs in this process.
static MEMBER: OnceLock<Member> = OnceLock::new();

fn member() -> &'static Member {
    MEMBER.get().expect("`join` has started the member")
}

// The `#[remote]` functions run in the nodes, when the test calls them.

#[remote]
async fn join(id: u64, addresses: Vec<SocketAddr>) -> peer::Result {
    let member = Member::start(id, &addresses).await?;
    MEMBER.set(member).expect("a node joins once");
    Ok(())
}

#[remote]
async fn write(key: String, value: String) -> peer::Result {
    member().write(&key, &value).await?;
    Ok(())
}

#[remote]
async fn initialize(size: u64) -> peer::Result {
    member().initialize(size).await?;
    Ok(())
}

#[remote]
async fn leader() -> Option<u64> {
    member().leader().await
}

#[remote]
async fn read(key: String) -> Option<String> {
    member().read(&key).await
}

/// Makes a cluster of the nodes of a test, and returns the index of its leader.
async fn form_cluster(nodes: &Nodes) -> peer::Result<usize> {
    // Raft needs all addresses before the first member starts.
    let mut addresses = Vec::new();
    for node in nodes.iter() {
        addresses.push(node.addr(free_port()?));
    }

    for (id, node) in (0..).zip(nodes.iter()) {
        node.call(join, (id, addresses.clone())).await?;
    }
    nodes[0].call(initialize, (nodes.len() as u64,)).await?;
    wait_for_leader(nodes).await
}

/// Waits until all members that run follow the same leader, which also runs.
async fn wait_for_leader(nodes: &Nodes) -> peer::Result<usize> {
    Ok(peer::eventually(DEADLINE, || agreed_leader(nodes)).await?)
}

/// Asks each running member for its leader. If they do not agree on a running one, the error has
/// their answers, and `eventually` shows it when it times out.
async fn agreed_leader(nodes: &Nodes) -> Result<usize, String> {
    let mut leaders = Vec::new();
    for node in nodes.iter().filter(|node| is_running(node)) {
        leaders.push(node.call(leader, ()).await.ok().flatten());
    }

    if let Some(&Some(id)) = leaders.first()
        && leaders.iter().all(|other| *other == Some(id))
        && is_running(&nodes[id as usize])
    {
        return Ok(id as usize);
    }
    Err(format!("the members follow {leaders:?}"))
}

fn is_running(node: &Peer) -> bool {
    node.state() == PeerState::Running
}

#[peer_test(nodes = 3)]
async fn a_killed_leader_is_replaced_and_no_write_is_lost(nodes: Nodes) -> peer::Result {
    let first = form_cluster(&nodes).await?;
    nodes[first]
        .call(write, ("colour".into(), "blue".into()))
        .await?;

    nodes[first].kill().await?;
    let second = wait_for_leader(&nodes).await?;

    let colour = nodes[second].call(read, ("colour".into(),)).await?;
    assert_eq!(colour.as_deref(), Some("blue"));
    nodes[second]
        .call(write, ("colour".into(), "green".into()))
        .await?;
    Ok(())
}

#[peer_test(nodes = 3)]
async fn a_paused_follower_catches_up(nodes: Nodes) -> peer::Result {
    let leader = form_cluster(&nodes).await?;
    let follower = &nodes[(leader + 1) % nodes.len()];

    follower.pause().await?;
    for n in 1..=100 {
        nodes[leader]
            .call(write, ("count".into(), n.to_string()))
            .await?;
    }
    follower.resume().await?;

    peer::eventually(DEADLINE, || async {
        match follower.call(read, ("count".into(),)).await {
            Ok(Some(count)) if count == "100" => Ok(()),
            other => Err(format!("the follower has {other:?}")),
        }
    })
    .await?;
    Ok(())
}

#[remote]
async fn back_up(target: u64) -> peer::Result {
    Ok(member().back_up(target).await?)
}

#[peer_test(nodes = 3)]
async fn members_back_each_other_up(nodes: Nodes) -> peer::Result {
    form_cluster(&nodes).await?;
    tokio::try_join!(nodes[0].call(back_up, (1,)), nodes[1].call(back_up, (0,)))?;
    Ok(())
}
