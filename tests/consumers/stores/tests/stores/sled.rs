//! The `flush` of sled 0.34.7 calls `sync_file_range`, which makes nothing durable.

use peer::prelude::*;

use crate::assert_reports;

/// Returns whether the row existed before.
#[remote]
fn put() -> peer::Result<bool> {
    // By default, a thread calls `fsync` at its start and every 500 ms. That would save the row in
    // some runs.
    let db = Box::leak(Box::new(
        sled::Config::new().path("db").flush_every_ms(None).open()?,
    ));
    let old = db.insert("key", "value")?;
    db.flush()?;
    Ok(old.is_some())
}

#[peer_test(nodes = 1, disks)]
async fn a_flushed_row_is_lost(nodes: Nodes) -> peer::Result {
    nodes[0].call(put, ()).await?;
    assert_reports(nodes[0].power_off().await?, &["sync_file_range"]);
    nodes[0].restart().await?;
    assert!(!nodes[0].call(put, ()).await?);
    Ok(())
}
