//! The disk faults of the nemesis.

use peer::nemesis::Nemesis;
use peer::prelude::*;
use support::{DEADLINE, SHORT, says};

#[remote]
fn sync_a_file() -> peer::Result {
    Ok(std::fs::File::create("data")?.sync_all()?)
}

#[peer_test(nodes = 1, disks)]
async fn syncs_are_slow_until_the_fault_ends(nodes: Nodes) -> peer::Result {
    let is_slow = async || nodes[0].call(sync_a_file, ()).timeout(SHORT).await.is_err_and(|error| error.is_timeout());
    // The first call begins before the fault.
    let workload = async { Ok(eventually(DEADLINE, async || is_slow().await && is_slow().await).await?) };
    Nemesis::new(&nodes)
        .schedule("peer schedule 1\ndelay_syncs 1h 0 for 1h\nend")
        .run(Duration::ZERO, workload)
        .await?;
    Ok(nodes[0].call(sync_a_file, ()).timeout(DEADLINE).await?)
}

#[peer_test(nodes = 1, disks)]
async fn a_power_loss_without_a_file_fails(nodes: Nodes) {
    let nemesis = Nemesis::new(&nodes).schedule("peer schedule 1\npower_off all for 1ms\nend");
    says(nemesis.run(Duration::ZERO, std::future::pending()).await.unwrap_err(), &["tested nothing"]);
}
