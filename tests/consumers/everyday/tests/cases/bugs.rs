//! Bugs of `tally` that are neither a hang nor a crash. Each is adapted from the public report at
//! its URL.

use everyday::tally::ask;
use peer::prelude::*;
use tokio::time::sleep;

use crate::clusters::{PATIENCE, TALLY, bug, db, has_keys, tally};

/// The leader sends the whole backlog in one frame, which is larger than a follower accepts.
/// <https://github.com/fluvio-community/fluvio/issues/4472>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("frame")
)]
async fn a_follower_catches_up(nodes: Nodes) -> peer::Result {
    ask(db(&nodes[0]), "set title album").await?;
    eventually(PATIENCE, || has_keys(&nodes[2], 1)).await?;
    nodes[2].kill().await?;
    for photo in 0..30 {
        ask(
            db(&nodes[0]),
            &format!("set photo-{photo} {}", "x".repeat(1000)),
        )
        .await?;
    }
    nodes[2].restart().await?;
    eventually(PATIENCE, || has_keys(&nodes[2], 31)).await?;
    Ok(())
}

/// Recovery ignores deletions. Nothing is logged.
/// <https://github.com/input-output-hk/iodb/issues/17>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("tombstone")
)]
async fn a_deleted_key_stays_deleted(nodes: Nodes) -> peer::Result {
    for request in ["set alice admin", "put bob guest", "del alice"] {
        ask(db(&nodes[0]), request).await?;
    }
    sleep(Duration::from_secs(1)).await;
    nodes[0].kill().await?;
    nodes[0].restart().await?;
    assert_eq!(ask(db(&nodes[0]), "get bob").await?, "guest");
    assert_eq!(ask(db(&nodes[0]), "get alice").await?, "nil");
    Ok(())
}

/// The server keeps a descriptor of each connection that has ended.
/// <https://github.com/Pumpkin-MC/Pumpkin/issues/2627>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("leak")
)]
async fn many_short_connections_are_served(nodes: Nodes) -> peer::Result {
    ask(db(&nodes[0]), "set motd welcome").await?;
    eventually(PATIENCE, || has_keys(&nodes[1], 1)).await?;
    for _ in 0..160 {
        assert_eq!(ask(db(&nodes[1]), "get motd").await?, "welcome");
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// A follower forwards a request without its id, so the leader applies each repetition.
/// <https://github.com/ArcadeData/arcadedb/issues/7603>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("resend")
)]
async fn an_increment_counts_once(nodes: Nodes) -> peer::Result {
    assert_eq!(ask(db(&nodes[0]), "incr visits first").await?, "1");
    nodes[0].pause().await?;
    let port = db(&nodes[1]);
    let request = tokio::spawn(ask(port, "incr visits second"));
    sleep(Duration::from_millis(1300)).await;
    nodes[0].resume().await?;
    request.await??;
    sleep(Duration::from_millis(800)).await;
    assert_eq!(ask(db(&nodes[0]), "get visits").await?, "2");
    Ok(())
}

/// Recovery sorts the snapshots as text, and loads an old one. Only an info line shows it.
/// <https://github.com/goraft/raft/issues/235>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("order")
)]
async fn all_keys_survive_a_restart(nodes: Nodes) -> peer::Result {
    for order in 0..20 {
        ask(db(&nodes[0]), &format!("set order-{order} paid")).await?;
        sleep(Duration::from_millis(100)).await;
    }
    nodes[0].restart().await?;
    assert_eq!(ask(db(&nodes[0]), "count").await?, "20");
    Ok(())
}

/// The length of a record counts characters instead of bytes, so recovery drops the rest of the
/// log.
/// <https://github.com/patrickrb/FT8AF/pull/525>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("length")
)]
async fn a_rolling_restart_keeps_the_values(nodes: Nodes) -> peer::Result {
    for request in ["set de Berlin", "set ch Zürich", "set no Oslo"] {
        ask(db(&nodes[0]), request).await?;
    }
    for rank in [2, 1, 0] {
        nodes[rank].restart().await?;
        sleep(Duration::from_millis(800)).await;
    }
    assert_eq!(ask(db(&nodes[0]), "get de").await?, "Berlin");
    assert_eq!(ask(db(&nodes[0]), "get no").await?, "Oslo");
    Ok(())
}
