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

/// Which of the acknowledged commits have survived.
struct Survivors {
    before_fault: bool,
    after_fault: bool,
}

/// Fails the second of three commits, and then cuts the power.
async fn survivors(
    node: &Peer,
    fault: impl Future<Output = Result<(), peer::Error>>,
) -> peer::Result<Survivors> {
    node.call(put, (1,)).await?;
    fault.await?;
    let failed = node.call(put, (2,)).await;
    assert!(failed.is_err_and(|error| error.is_returned()));
    node.disk().heal().await?;
    node.call(put, (3,)).await?;

    node.power_off().await?;
    node.restart().await?;
    Ok(Survivors {
        before_fault: node.call(has, (1,)).await?,
        after_fault: node.call(has, (3,)).await?,
    })
}

#[peer_test(nodes = 2, disks)]
async fn a_commit_after_dropped_pages_is_lost(nodes: Nodes) -> peer::Result {
    let with_pages = survivors(&nodes[0], nodes[0].disk().fail_syncs()).await?;
    assert!(with_pages.before_fault);
    assert!(with_pages.after_fault);

    let without_pages = survivors(&nodes[1], nodes[1].disk().fail_syncs_and_drop_pages()).await?;
    assert!(without_pages.before_fault);
    assert!(
        !without_pages.after_fault,
        "the bug has not lost the commit"
    );
    Ok(())
}
