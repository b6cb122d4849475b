//! Pauses, kills and restarts nodes, and expects a crash.

use std::sync::atomic::{AtomicU64, Ordering};

use peer::prelude::*;

static REQUESTS: AtomicU64 = AtomicU64::new(0);

fn count() -> u64 {
    REQUESTS.fetch_add(1, Ordering::Relaxed) + 1
}

#[peer_test(nodes = 1)]
async fn a_pause_keeps_memory_and_a_kill_does_not(nodes: Nodes) -> peer::Result {
    assert_eq!(nodes[0].call(count, ()).await?, 1);

    nodes[0].pause().await?; // it keeps its connections, and answers nothing
    nodes[0].resume().await?;
    assert_eq!(nodes[0].call(count, ()).await?, 2);

    nodes[0].kill().await?;
    nodes[0].restart().await?; // a new process with the same name, ports and directory
    assert_eq!(nodes[0].call(count, ()).await?, 1);
    Ok(())
}

fn give_up() {
    peer::node::halt(3)
}

#[peer_test(nodes = 1)]
async fn a_node_gives_up(nodes: Nodes) {
    nodes[0].cast(give_up, ());
    // a crash that the test does not read fails it
    assert_eq!(nodes[0].gone().await, Reason::Exited(3));
}
