//! The disk faults of the nemesis.

use peer::nemesis::{Fault, Nemesis};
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

#[peer_test]
async fn a_torn_power_loss_keeps_unsynced_data_and_leaves_later_ones_plain() -> peer::Result {
    let script = "printf 1 >>log; echo ready; while :; do sync .; done";
    let nodes = [ct_peer!({ program: "sh", args: ["-c", script], ready: Ready::Line("ready"), disk: true }).await?];
    let short = Duration::from_millis(1)..Duration::from_millis(1);
    let nemesis = Nemesis::new(&nodes).faults([Fault::power_off().torn()]).seed(2).gaps(short.clone()).lasting(short);
    nemesis.run(Duration::from_millis(40), std::future::pending()).await?;
    assert_eq!(nodes[0].power_off().await?.seed(), None);
    let log = std::fs::read(nodes[0].priv_dir()?.join("log"))?;
    assert!(log.contains(&b'1') && log.len() < 19, "{log:?}");
    Ok(())
}

#[peer_test(nodes = 1, disks)]
async fn only_a_power_loss_can_be_torn(nodes: Nodes) {
    let nemesis = Nemesis::new(&nodes).faults([Fault::kill().torn()]);
    says(nemesis.run(Duration::ZERO, std::future::pending()).await.unwrap_err(), &["`kill`", "can be `torn()`"]);
}
