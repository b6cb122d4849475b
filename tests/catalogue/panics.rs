//! Panics and errors, in the test and in its nodes.

use peer::prelude::*;

use crate::waits::{at_rest, time_out};

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn assertion_in_origin(nodes: Nodes) {
    assert_eq!(nodes.len(), 3, "a node is missing"); // <- assertion_in_origin
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn error_by_question_mark(nodes: Nodes) -> peer::Result {
    let port: u16 = nodes[1].name().parse()?; // <- error_by_question_mark
    assert_eq!(port, 0);
    Ok(())
}

#[remote]
fn read_rows() -> peer::Result<usize> {
    Ok(std::fs::read("/nowhere/rows")?.len()) // <- error_from_remote
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn error_from_remote(nodes: Nodes) -> peer::Result {
    nodes[1].call(read_rows, ()).await?;
    Ok(())
}

#[remote]
fn apply() {
    panic!("the log has a gap"); // <- panic_in_sync_fn
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panic_in_sync_fn(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(apply, ()).await?)
}

#[remote]
async fn apply_later() {
    tokio::task::yield_now().await;
    panic!("the log has a gap"); // <- panic_in_async_fn
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panic_in_async_fn(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(apply_later, ()).await?)
}

#[remote]
fn replicate() {
    panic!("the disk is full"); // <- panic_in_cast
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panic_in_cast(nodes: Nodes) -> peer::Result {
    nodes[1].cast(replicate, ());
    at_rest(&nodes[1]).await?;
    time_out().await
}

#[remote]
async fn replicate_in_a_task() {
    drop(tokio::spawn(async {
        panic!("the disk is full"); // <- panic_in_detached_task
    }));
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panic_in_detached_task(nodes: Nodes) -> peer::Result {
    nodes[1].call(replicate_in_a_task, ()).await?;
    at_rest(&nodes[1]).await?;
    time_out().await
}

#[remote]
fn replicate_in_a_thread() {
    drop(std::thread::spawn(|| {
        panic!("the disk is full"); // <- panic_in_thread
    }));
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panic_in_thread(nodes: Nodes) -> peer::Result {
    nodes[1].call(replicate_in_a_thread, ()).await?;
    at_rest(&nodes[1]).await?;
    time_out().await
}

struct Snapshot;

impl Drop for Snapshot {
    fn drop(&mut self) {
        panic!("the snapshot is still in use"); // <- panic_in_drop
    }
}

#[remote]
fn compact() {
    let _snapshot = Snapshot;
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panic_in_drop(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(compact, ()).await?)
}

#[remote]
fn compact_and_fail() {
    let _snapshot = Snapshot;
    panic!("the log has a gap"); // <- panic_while_panicking
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn panic_while_panicking(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(compact_and_fail, ()).await?)
}
