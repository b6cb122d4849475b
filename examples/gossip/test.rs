//! A real cluster under test: four nodes run the gossip library `chitchat`.
//!
//! `examples/gossip/main.rs` shows a partition and a kill on the terminal.

use peer::prelude::*;

mod member;

use member::{sees, start};

const TIME_LIMIT: Duration = Duration::from_secs(30);

#[peer_test(nodes = 4, ports = ["gossip"])]
async fn members_find_each_other(nodes: Nodes) -> peer::Result {
    let members = nodes.hold_all((), start).await?;

    let live = members.agree(TIME_LIMIT, 4, sees).await?;
    assert!(live.is_some_and(|live| live.contains(&nodes[3].node())));
    Ok(())
}

#[peer_test(nodes = 2, ports = ["gossip"])]
async fn a_new_value_is_announced(nodes: Nodes) -> peer::Result {
    let members = nodes.hold_all((), start).await?;

    let events = mailbox::<String>("events");
    let subscribe = members[1].with(events.address(), async |member, events| {
        let chitchat = member.chitchat().lock_owned().await;
        chitchat
            .subscribe_event("colour", move |event| events.send(event.value.to_owned()))
            .forever();
    });
    subscribe.await?;

    let set = members[0].with("green".to_owned(), async |member, colour| {
        let mut chitchat = member.chitchat().lock_owned().await;
        chitchat.self_node_state().set("colour", colour);
    });
    set.await?;

    assert_eq!(events.recv_within(TIME_LIMIT).await?, "green");
    Ok(())
}

async fn install_logger(node: Peer, _rank: usize) -> peer::Result {
    let install = async || tracing_subscriber::fmt::init();
    Ok(node.call(install, ()).await?)
}

#[peer_test(nodes = 4, ports = ["gossip"], each = install_logger)]
async fn a_killed_member_comes_back(nodes: Nodes) -> peer::Result {
    let mut members = nodes.hold_all((), start).await?;
    members.agree(TIME_LIMIT, 4, sees).await?;

    nodes[0].kill().await?;
    let live = members[1..].agree(TIME_LIMIT, 3, sees).await?;
    assert!(live.is_some_and(|live| !live.contains(&nodes[0].node())));

    nodes[0].restart().await?;
    members[0] = members[0].hold_again().await?;
    members.agree(TIME_LIMIT, 4, sees).await?;
    Ok(())
}

#[cfg(unix)] // Needs faults.
#[peer_test(weight = 4, timetrap = "2m")]
async fn both_sides_see_a_partition_and_its_healing() -> peer::Result {
    let net = match peer::Net::create().await {
        Err(error) if error.kind() == peer::ErrorKind::NotAvailable => skip(error.to_string()),
        result => result?,
    };
    let nodes = peer::cluster(4, ["gossip"], |_| Ok(StartOptions::new())).await?;
    let members = nodes.hold_all((), start).await?;
    members.agree(TIME_LIMIT, 4, sees).await?;

    net.partition(nodes.chunks(2)).await?;
    for side in members.chunks(2) {
        // Each member counts itself, so two that agree on two names see each other.
        side.agree(TIME_LIMIT, 2, sees).await?;
    }

    net.heal().await?;
    members.agree(TIME_LIMIT, 4, sees).await?;
    Ok(())
}
