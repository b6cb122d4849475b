//! Hangs of `tally`. Each is adapted from the public report at its URL.

use everyday::tally::ask;
use peer::prelude::*;
use tokio::time::timeout;

use crate::clusters::{PATIENCE, TALLY, bug, db, has_keys, tally};

/// A scan takes its read lock a second time, while a writer waits for the first one.
/// <https://github.com/mobilecoinfoundation/mobilecoin/issues/3984>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("reread"),
    timetrap = "8s"
)]
async fn a_write_succeeds_during_a_scan(nodes: Nodes) -> peer::Result {
    for block in 0..12 {
        ask(db(&nodes[0]), &format!("set block-{block} signed")).await?;
    }
    let scan = tokio::spawn(ask(db(&nodes[0]), "verify"));
    nodes[0].wait_for_line("verification started").await?;
    ask(db(&nodes[0]), "set block-12 signed").await?;
    assert_eq!(scan.await??, "72");
    Ok(())
}

/// The server waits for a child before it reads the child's output, which fills the pipe.
/// <https://github.com/lune-org/lune/pull/353>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("pipe")
)]
async fn a_backup_has_all_data(nodes: Nodes) -> peer::Result {
    for document in 0..40 {
        ask(
            db(&nodes[0]),
            &format!("set document-{document} {}", "x".repeat(2000)),
        )
        .await?;
    }
    let bytes: usize = timeout(PATIENCE, ask(db(&nodes[0]), "backup"))
        .await??
        .parse()?;
    assert!(bytes > 80_000);
    Ok(())
}

/// The commit index follows the slowest follower, even if it is dead.
/// <https://github.com/kurrent-io/KurrentDB/issues/2244>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("quorum"),
    timetrap = "7s"
)]
async fn two_members_accept_writes(nodes: Nodes) -> peer::Result {
    ask(db(&nodes[0]), "set before 1").await?;
    nodes[2].kill().await?;
    ask(db(&nodes[0]), "set after 2").await?;
    eventually(PATIENCE, || has_keys(&nodes[1], 2)).await?;
    Ok(())
}

/// A task sends to a full channel, behind an earlier send of its own that it no longer polls.
/// <https://github.com/oxidecomputer/omicron/issues/9272>
#[peer_test(
    nodes = 3,
    exec = TALLY,
    own_dirs,
    ports = ["db"],
    args = |node| tally(node),
    env = bug("select")
)]
async fn a_purge_removes_its_keys(nodes: Nodes) -> peer::Result {
    for key in ["cart-1", "cart-2", "cart-3", "cart-4", "cart-5", "user-1"] {
        ask(db(&nodes[0]), &format!("put {key} open")).await?;
    }
    assert_eq!(
        timeout(PATIENCE, ask(db(&nodes[0]), "purge cart-")).await??,
        "5"
    );
    has_keys(&nodes[0], 1).await?;
    Ok(())
}
