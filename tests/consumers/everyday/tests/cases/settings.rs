//! Wrong settings of Redis and NATS. Each is adapted from the public report at its URL.

use everyday::nats::Nats;
use everyday::redis::Redis;
use peer::Member;
use peer::prelude::*;
use tokio::time::{sleep, timeout};

use crate::HAS_BUGS;
use crate::clusters::{NATS_READY, PATIENCE, REDIS_READY, db, has_replicas, nats, redis};

const PASSWORD: &str = "sesame";

fn with_passwords(node: &Member) -> Vec<String> {
    match node.rank() {
        0 if HAS_BUGS => redis(node, &format!("--requirepass {PASSWORD}")), // planted: password
        _ => redis(
            node,
            &format!("--requirepass {PASSWORD} --masterauth {PASSWORD}"),
        ),
    }
}

/// Only the first replicas have `masterauth`, so the first primary cannot become a replica.
/// <https://github.com/redis/redis/issues/9009>
#[peer_test(
    nodes = 3,
    program = "redis-server",
    own_dirs,
    ports = ["db"],
    ready = Ready::Line(REDIS_READY),
    args = |node| with_passwords(node)
)]
async fn the_old_primary_rejoins(nodes: Nodes) -> peer::Result {
    let client = |rank: usize| Redis::log_in(db(&nodes[rank]), PASSWORD);
    eventually(PATIENCE, || async {
        has_replicas(client(0).await?, 2).await
    })
    .await?;
    nodes[0].kill().await?;
    sleep(Duration::from_millis(500)).await;

    let port = db(&nodes[1]).to_string();
    client(1).await?.run(&["REPLICAOF", "NO", "ONE"]).await?;
    client(2)
        .await?
        .run(&["REPLICAOF", "127.0.0.1", &port])
        .await?;
    nodes[0].restart().await?;
    client(0)
        .await?
        .run(&["REPLICAOF", "127.0.0.1", &port])
        .await?;
    eventually(PATIENCE, || async {
        has_replicas(client(1).await?, 2).await
    })
    .await?;
    Ok(())
}

fn with_buffer_limit(node: &Member) -> Vec<String> {
    let limit = if HAS_BUGS { "256kb" } else { "32mb" }; // planted: buffer
    redis(
        node,
        &format!("--client-output-buffer-limit pubsub {limit} 0 0"),
    )
}

/// The output buffer of a subscriber is too small, so Redis disconnects it.
/// <https://github.com/redis/redis-py/issues/1261>
#[peer_test(
    nodes = 3,
    program = "redis-server",
    own_dirs,
    ports = ["db"],
    ready = Ready::Line(REDIS_READY),
    args = |node| with_buffer_limit(node)
)]
async fn a_subscriber_gets_every_frame(nodes: Nodes) -> peer::Result {
    eventually(PATIENCE, || async {
        has_replicas(Redis::connect(db(&nodes[0])).await?, 2).await
    })
    .await?;
    let (mut camera, mut viewer) = (
        Redis::connect(db(&nodes[0])).await?,
        Redis::connect(db(&nodes[2])).await?,
    );
    viewer.run(&["SUBSCRIBE", "video"]).await?;
    for bytes in [2_000, 3_000, 600_000, 2_000] {
        camera
            .run(&["PUBLISH", "video", &"x".repeat(bytes)])
            .await?;
        assert_eq!(viewer.receive().await?.len(), bytes);
        sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

fn with_memory_limit(node: &Member) -> Vec<String> {
    #[rustfmt::skip]
    let policy = if HAS_BUGS { "allkeys-lru" } else { "volatile-lru" }; // planted: eviction
    redis(
        node,
        &format!("--maxmemory 4mb --maxmemory-policy {policy}"),
    )
}

/// A queue shares its server with a cache, and the policy evicts any key. Nothing is logged.
/// <https://github.com/fleetyards/fleetyards/issues/4335>
#[peer_test(
    nodes = 1,
    program = "redis-server",
    own_dirs,
    ports = ["db"],
    ready = Ready::Line(REDIS_READY),
    args = |node| with_memory_limit(node)
)]
async fn jobs_outlast_a_full_cache(nodes: Nodes) -> peer::Result {
    let mut client = Redis::connect(db(&nodes[0])).await?;
    client
        .run(&["RPUSH", "jobs", "mail", "invoice", "export"])
        .await?;
    sleep(Duration::from_millis(2100)).await;
    let page = "x".repeat(10_000);
    for number in 0..2000 {
        client
            .run(&["SET", &format!("page-{number}"), &page, "EX", "600"])
            .await?;
    }
    assert_eq!(client.run(&["LLEN", "jobs"]).await?, "3");
    Ok(())
}

fn with_cluster_name(node: &Member) -> Vec<String> {
    let is_wrong = HAS_BUGS && node.rank() == 2;
    nats(node, if is_wrong { "shop-eu" } else { "shop" }) // planted: name
}

/// One server has another cluster name, so it gets no routes.
/// <https://github.com/nats-io/nats-server/issues/2429>
#[peer_test(
    nodes = 3,
    program = "nats-server",
    ports = ["db", "route"],
    ready = Ready::Line(NATS_READY),
    args = |node| with_cluster_name(node)
)]
async fn a_message_reaches_every_server(nodes: Nodes) -> peer::Result {
    for node in &nodes {
        eventually(PATIENCE, || async {
            let (mut publisher, mut subscriber) = (
                Nats::connect(db(&nodes[0])).await?,
                Nats::connect(db(node)).await?,
            );
            subscriber.subscribe("orders").await?;
            sleep(Duration::from_millis(100)).await;
            publisher.publish("orders", "one book").await?;
            timeout(Duration::from_millis(300), subscriber.receive()).await?
        })
        .await?;
    }
    Ok(())
}
