//! What the report of a failed test says about disks.

use std::path::Path;

use peer::prelude::*;
use support::disks::shell::shell_after;
use support::outcomes::failed_result;
use support::{EmbeddedSource, run, says, under_main};

const SUBJECTS: EmbeddedSource = EmbeddedSource {
    path: "reports.rs",
    text: include_str!("../../fixtures/under_main/disks/reports.rs"),
};

#[peer_test]
async fn the_report_lists_what_each_file_lost() {
    run(&mut under_main!("fails_after_a_power_loss"))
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

#[peer_test]
async fn a_traced_node_with_a_held_sync_has_a_crash_site() {
    let location = SUBJECTS.location("process::abort");
    run(&mut under_main!("crashes_while_syncs_are_held"))
        .failed()
        .says(&["SIGABRT", &location]);
}

#[peer_test]
async fn a_power_loss_says_what_it_could_not_test() -> peer::Result {
    let shell = shell_after("put ../a 1").await;
    let loss = shell.power_off().await?;
    says(loss, &["the node has no file in its directory"]);

    let shell = shell_after("printf 1 | dd of=a oflag=dsync; put a 2").await;
    let loss = shell.power_off().await?;
    assert!(loss.had_files());
    assert_eq!(loss.exempt(), [Path::new("a")]);
    says(
        loss,
        &["nothing lost, 1 file not tested", r#""a" was not tested"#],
    );
    Ok(())
}

#[peer_test]
async fn a_power_loss_hides_no_crash() {
    let result = failed_result(&mut under_main!("crashes_before_a_power_loss"));
    assert_eq!(result["verdict"], "crashed");
}

#[peer_test]
async fn a_deleted_file_reports_its_lost_truncation() -> peer::Result {
    let shell = shell_after("put log 12345; sync log; truncate -s 2 log; rm log").await;
    let loss = shell.power_off().await?;
    says(loss, &[r#""log" regained 3 truncated bytes and is back"#]);
    Ok(())
}

#[peer_test]
async fn a_call_that_times_out_in_a_held_sync_has_its_line() {
    let location = SUBJECTS.location("sync_all");
    run(&mut under_main!("times_out_in_a_held_sync"))
        .failed()
        .says(&["holding or delaying a sync", &location]);
}

#[peer_test]
async fn a_triggered_disk_fault_has_one_band_which_names_the_synced_file() {
    let report = run(&mut under_main!("fails_after_a_triggered_fault"))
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
