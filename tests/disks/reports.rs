//! What the report of a failed test says about disks.

use peer::prelude::*;
use support::outcomes::failed_result;
use support::{driven, run, says};

use crate::shell::after;

#[peer_test]
#[ignore = "another test runs it"]
async fn fails_after_a_power_loss() -> peer::Result {
    let synced =
        "put log 1; put old 2; put cut 34; put new 5; put ../x 6; sync log old cut new ../x";
    let shell = after(&format!(
        "{synced}; put log 789; rm old; : >cut; mv new state; put vote 0"
    ))
    .await;
    shell.disk().hold_syncs().await?;
    assert_eq!(shell.power_off().await?.bytes(), 0);
    Ok(())
}

#[peer_test]
async fn the_report_lists_what_each_file_lost() {
    run(&mut driven!("fails_after_a_power_loss"))
        .failed()
        .says(&[
            "syncs are held",
            "outside its directory, where no disk fault applies",
            "power loss: 5 files changed, 4 bytes lost",
            r#""cut" regained 2 truncated bytes"#,
            r#""log" lost 3 bytes"#,
            r#""old" is back (its removal was not synced)"#,
            r#""state" is "new" again (the rename was not synced)"#,
            r#""vote" lost 1 byte and is gone (its name was not synced)"#,
        ]);
}

#[remote]
fn sync() {
    std::fs::File::open(".").unwrap().sync_all().unwrap();
}

#[remote]
fn crash() {
    std::process::abort();
}

#[peer_test(nodes = 2, disks, env = [("PEER_TRACE", "1")])]
#[ignore = "another test runs it"]
async fn crashes_while_syncs_are_held(nodes: Nodes) -> peer::Result {
    for node in &nodes {
        node.call(sync, ()).await?;
        node.disk().hold_syncs().await?;
        node.cast(sync, ());
        node.disk().held().await?;
    }
    Ok(nodes[0].call(crash, ()).await?)
}

#[peer_test]
async fn a_traced_node_with_a_held_sync_has_a_crash_site() {
    let line = 1 + include_str!("reports.rs")
        .lines()
        .position(|line| line.contains("process::abort"))
        .unwrap();
    run(&mut driven!("crashes_while_syncs_are_held"))
        .failed()
        .says(&["SIGABRT", &format!("reports.rs:{line}")]);
}

#[peer_test]
async fn a_power_loss_says_what_it_could_not_test() -> peer::Result {
    says(
        after("put ../a 1").await.power_off().await?,
        &["the node has no file in its directory"],
    );
    let loss = after("printf 1 | dd of=a oflag=dsync; put a 2")
        .await
        .power_off()
        .await?;
    assert!(loss.had_files() && loss.exempt() == [std::path::Path::new("a")]);
    says(
        loss,
        &["nothing lost, 1 file not tested", r#""a" was not tested"#],
    );
    Ok(())
}

#[peer_test(nodes = 1, disks)]
#[ignore = "another test runs it"]
async fn crashes_before_a_power_loss(nodes: Nodes) -> peer::Result {
    let pid = nodes[0].os_pid().unwrap();
    nodes[0].cast(crash, ());
    support::until("the crash", async || support::is_gone(pid)).await;
    nodes[0].power_off().await?;
    Ok(nodes[0].restart().await?)
}

#[peer_test]
async fn a_power_loss_hides_no_crash() {
    assert_eq!(
        failed_result(&mut driven!("crashes_before_a_power_loss"))["verdict"],
        "crashed"
    );
}

#[peer_test]
async fn a_deleted_file_reports_its_lost_truncation() -> peer::Result {
    let loss = after("put log 12345; sync log; truncate -s 2 log; rm log")
        .await
        .power_off()
        .await?;
    says(loss, &[r#""log" regained 3 truncated bytes and is back"#]);
    Ok(())
}

#[peer_test(nodes = 1, disks)]
#[ignore = "another test runs it"]
async fn times_out_in_a_held_sync(nodes: Nodes) -> peer::Result {
    nodes[0].disk().hold_syncs().await?;
    nodes[0].cast(sync, ());
    nodes[0].disk().held().await?;
    Ok(nodes[0].call(sync, ()).timeout(support::SHORT).await?)
}

#[peer_test]
async fn a_call_that_times_out_in_a_held_sync_has_its_line() {
    let line = 1 + include_str!("reports.rs")
        .lines()
        .position(|line| line.contains("sync_all"))
        .unwrap();
    run(&mut driven!("times_out_in_a_held_sync"))
        .failed()
        .says(&["holding or delaying a sync", &format!("reports.rs:{line}")]);
}

#[peer_test(nodes = 1, disks)]
#[ignore = "another test runs it"]
async fn fails_after_a_triggered_fault(nodes: Nodes) -> peer::Result {
    let workload = async {
        while nodes[0].call(sync_log, ()).await.is_ok() {}
        Err("the node is down".into())
    };
    let schedule = "peer schedule 4\npower_off it for 1min when synced *.log\nwait 1min\nend";
    peer::nemesis::Nemesis::new(&nodes)
        .schedule(schedule)
        .run(Duration::ZERO, workload)
        .await
}

#[remote]
fn sync_log() {
    std::fs::File::create("17.log").unwrap().sync_all().unwrap();
}

#[peer_test]
async fn a_triggered_disk_fault_has_one_band_which_names_the_synced_file() {
    let report = run(&mut driven!("fails_after_a_triggered_fault"))
        .failed()
        .stdout;
    let bands: Vec<_> = report
        .lines()
        .skip_while(|line| *line != "faults:")
        .skip(1)
        .take_while(|line| !line.is_empty())
        .collect();
    assert_eq!(bands.len(), 1, "{report}");
    says(bands[0], &["power loss", r#"after it synced "17.log""#]);
}
