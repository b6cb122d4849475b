// tests/replicas.rs
use std::sync::atomic::{AtomicU64, Ordering};

use peer::prelude::*;

static APPLIED: AtomicU64 = AtomicU64::new(0);

#[remote]
fn apply(offset: String) {
    println!("applying {offset:?}");
    std::thread::spawn(move || APPLIED.store(offset.parse().unwrap(), Ordering::SeqCst));
}

#[remote]
fn applied() -> u64 {
    APPLIED.load(Ordering::SeqCst)
}

#[peer_test(nodes = 2)]
async fn replicas_catch_up(nodes: Nodes) -> peer::Result {
    nodes[0].call(apply, ("7".into(),)).await?;
    nodes[1].call(apply, ("7\n".into(),)).await?;
    let agree = || async {
        let offsets = nodes.call_all(applied, ()).await;
        offsets.map(|offsets| offsets == [7, 7])
    };
    eventually(Duration::from_secs(1), agree).await?;
    Ok(())
}
