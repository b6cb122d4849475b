//! Healthy servers under wrong tests.

use everyday::nats::Nats;
use everyday::redis::Redis;
use everyday::tally::ask;
use peer::prelude::*;
use tokio::time::{sleep, timeout};

use crate::clusters::{
    NATS_READY, PATIENCE, REDIS_READY, TALLY, db, has_keys, has_replicas, nats, redis, tally,
};

/// The test counts a key that it has only overwritten.
#[peer_test(nodes = 3, exec = TALLY, own_dirs, ports = ["db"], args = |node| tally(node))]
async fn a_wrong_expectation(nodes: Nodes) -> peer::Result {
    ask(db(&nodes[0]), "set colour red").await?;
    eventually(PATIENCE, || has_keys(&nodes[1], 1)).await?;
    nodes[1].kill().await?;
    ask(db(&nodes[0]), &format!("set notes {}", "x".repeat(900))).await?;
    ask(db(&nodes[0]), "put colour blue").await?;
    nodes[1].restart().await?;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(ask(db(&nodes[1]), "count").await?, "3");
    Ok(())
}

/// The test delays replication by more than it allows for a write.
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = [("TALLY_LINGER_MS", "1500")]
)]
async fn too_short_a_time_out(nodes: Nodes) -> peer::Result {
    ask(db(&nodes[0]), "set first 1").await?;
    timeout(
        Duration::from_millis(600),
        ask(db(&nodes[0]), "set second 2"),
    )
    .await??;
    Ok(())
}

/// The test writes through a follower while the leader is still down.
#[peer_test(nodes = 3, exec = TALLY, own_dirs, ports = ["db"], args = |node| tally(node))]
async fn a_forgotten_restart(nodes: Nodes) -> peer::Result {
    ask(db(&nodes[0]), "set before 1").await?;
    eventually(PATIENCE, || has_keys(&nodes[1], 1)).await?;
    nodes[0].kill().await?;
    eventually(Duration::from_secs(3), || ask(db(&nodes[1]), "set after 2")).await?;
    Ok(())
}

/// The server prints "recovery finished".
#[peer_test(nodes = 3, exec = TALLY, own_dirs, ports = ["db"], args = |node| tally(node))]
async fn a_wait_for_the_wrong_line(nodes: Nodes) -> peer::Result {
    ask(db(&nodes[0]), "set colour red").await?;
    nodes[0].restart().await?;
    nodes[0]
        .wait_for_line("recovery complete")
        .timeout(Duration::from_secs(3))
        .await?;
    Ok(())
}

/// After a restart of the primary, the test writes to a replica.
#[peer_test(
    nodes = 3,
    program = "redis-server",
    own_dirs,
    ports = ["db"],
    ready = Ready::Line(REDIS_READY),
    args = |node| redis(node, "")
)]
async fn a_write_to_the_wrong_node(nodes: Nodes) -> peer::Result {
    let is_complete = || async { has_replicas(Redis::connect(db(&nodes[0])).await?, 2).await };
    eventually(PATIENCE, is_complete).await?;
    nodes[0].kill().await?;
    sleep(Duration::from_millis(500)).await;
    nodes[0].restart().await?;
    eventually(PATIENCE, is_complete).await?;
    Redis::connect(db(&nodes[1]))
        .await?
        .run(&["SET", "colour", "red"])
        .await?;
    Ok(())
}

/// NATS keeps no message for a later subscriber.
#[peer_test(
    nodes = 3,
    program = "nats-server",
    ports = ["db", "route"],
    ready = Ready::Line(NATS_READY),
    args = |node| nats(node, "shop")
)]
async fn a_subscription_after_the_message(nodes: Nodes) -> peer::Result {
    sleep(Duration::from_secs(1)).await;
    nodes[2].kill().await?;
    Nats::connect(db(&nodes[0]))
        .await?
        .publish("orders", "one book")
        .await?;
    sleep(Duration::from_millis(1200)).await;
    nodes[2].restart().await?;
    let mut subscriber = Nats::connect(db(&nodes[2])).await?;
    subscriber.subscribe("orders").await?;
    assert_eq!(
        timeout(Duration::from_secs(2), subscriber.receive()).await??,
        "one book"
    );
    Ok(())
}
