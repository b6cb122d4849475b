//! surrealkv 0.21.2 keeps appending to its log after a failed sync. Recovery stops at the pages
//! that this sync dropped.

use std::sync::LazyLock;

use peer::prelude::*;
use surrealkv::{Durability, Tree, TreeBuilder};

use crate::value;

static TREE: LazyLock<Tree> =
    LazyLock::new(|| TreeBuilder::new().with_path("db".into()).build().unwrap());

#[remote]
async fn put(key: u32) -> peer::Result {
    let mut tx = TREE.begin()?;
    tx.set_durability(Durability::Immediate);
    tx.set(&key.to_be_bytes()[..], &value(key)[..])?;
    Ok(tx.commit().await?)
}

#[remote]
async fn has(key: u32) -> peer::Result<bool> {
    Ok(TREE
        .begin()?
        .get(&key.to_be_bytes()[..])?
        .is_some_and(|row| *row == value(key)))
}

/// Fails the second of three commits. Returns whether the two acknowledged ones survive a power
/// loss.
async fn survivors(
    node: &Peer,
    fault: impl Future<Output = Result<(), peer::Error>>,
) -> peer::Result<[bool; 2]> {
    node.call(put, (1,)).await?;
    fault.await?;
    assert!(
        node.call(put, (2,))
            .await
            .is_err_and(|error| error.is_returned())
    );
    node.disk().heal().await?;
    node.call(put, (3,)).await?;
    node.power_off().await?;
    node.restart().await?;
    Ok([node.call(has, (1,)).await?, node.call(has, (3,)).await?])
}

#[peer_test(nodes = 2, disks)]
async fn a_commit_after_dropped_pages_is_lost(nodes: Nodes) -> peer::Result {
    assert_eq!(
        survivors(&nodes[0], nodes[0].disk().fail_syncs()).await?,
        [true, true]
    );
    assert_eq!(
        survivors(&nodes[1], nodes[1].disk().fail_syncs_and_drop_pages()).await?,
        [true, false]
    );
    Ok(())
}
