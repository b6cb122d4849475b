// tests/replicas.rs
use std::sync::atomic::{AtomicU64, Ordering};

use peer::prelude::*;

static APPLIED: AtomicU64 = AtomicU64::new(0);

fn apply(offset: String) {
    println!("applying {offset:?}");
    std::thread::spawn(move || APPLIED.store(offset.parse().unwrap(), Ordering::SeqCst));
}

fn has_applied(offset: u64) -> bool {
    APPLIED.load(Ordering::SeqCst) == offset
}

#[peer_test(nodes = 2)]
async fn replicas_catch_up(nodes: Nodes) -> peer::Result {
    nodes[0].call(apply, ("7".into(),)).await?;
    nodes[1].call(apply, ("7\n".into(),)).await?;

    let limit = Duration::from_secs(1);
    nodes.agree(limit, has_applied, (7,)).await?; // waits until all nodes answer `true`
    Ok(())
}
