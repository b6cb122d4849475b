//! What a test prints about its exploration, and how a failed crash state is replayed.

use std::fs;
use std::path::Path;

use peer::prelude::*;
use peer_runtime::facade::verdicts::WarningMessage;
use support::disks::store::{LOST_PAGE, PAGE, SECOND_COMMIT, STORE_SOURCE};
use support::dumps::{bundles, dumping};
use support::outcomes::{ANY, lines_like};
use support::{Folder, command, run, says, under_main, wording};

#[peer_test]
async fn a_hang_is_reported_with_its_line() {
    run(&mut under_main!("hangs")).failed().says(&[
        SECOND_COMMIT,
        "did not end within",
        &STORE_SOURCE.location("thread::park"),
    ]);
}

#[peer_test]
async fn the_bundle_has_the_state_and_a_command_that_replays_it() -> peer::Result {
    let dump_dir = priv_dir()?;
    let mut first = under_main!("fails");
    first.env("PEER_DUMP_DIR", &dump_dir);
    first.env("PEER_TIMETRAP_FACTOR", "7");
    // Without the variable of cargo, the printed command runs the executable directly.
    first.env_remove("CARGO_PKG_NAME");
    let report = run(&mut first).failed().stdout;
    let replay_line = report
        .lines()
        .find_map(|line| line.trim().strip_prefix("replay: "))
        .unwrap();
    support::says(replay_line, &[" PEER_TIMETRAP_FACTOR=7 "]);

    // The workload does not run again, so its fix changes nothing.
    let mut replay = command("sh");
    replay
        .args(["-c", replay_line])
        .env("FIXED", "1")
        .env("PEER_DUMP_DIR", &dump_dir);
    run(&mut replay)
        .failed()
        .says(&[LOST_PAGE, "a page is missing", "replayed"]);

    // The command begins with `PEER_CRASH_STATE=PATH`.
    let first_value = replay_line.split(['=', ' ']).nth(1).unwrap();
    let saved_state = Path::new(first_value.trim_matches('\''));
    let bytes = fs::read(saved_state.with_file_name("files/crash-state/db"))?;
    let first_byte_of_each_page: Vec<u8> = bytes.into_iter().step_by(PAGE).collect();
    assert_eq!(first_byte_of_each_page, [2, 1, 1, 1, 2, 0, 2, 0, 0, 0]);

    run(under_main!("hangs").env("PEER_CRASH_STATE", saved_state))
        .failed()
        .says(&["belongs to the test `disks::exploration::reports::fails`"]);

    run(under_main!("fails").env("FIXED", "1"))
        .passed()
        .says(&["checked 34 crash states of 7 syncs", "skipped 0"]);
    Ok(())
}

#[peer_test]
async fn the_replay_of_a_state_says_that_its_secrets_are_masked() {
    let folder = Folder::new();
    let mut first = dumping(under_main!("stores_a_password"), &folder);
    run(first.env("DB_PASSWORD", "made-up-4711"))
        .failed()
        .says(&["secrets are masked"]);

    let [(bundle, _)] = bundles(&folder);
    let saved = fs::read(bundle.join("crash-state.bin")).unwrap();
    assert!(!String::from_utf8_lossy(&saved).contains("made-up"));

    run(under_main!("stores_a_password").env("PEER_CRASH_STATE", bundle))
        .failed()
        .says(&["the check fails", "secrets are masked", "replayed"]);
}

#[peer_test]
async fn a_pass_with_skipped_states_says_so() {
    run(&mut under_main!("skips_a_state"))
        .passed()
        .says(&["skipped crash states: 1, syncs without any check: 1"]);
}

#[peer_test]
async fn a_pass_names_a_file_that_the_workload_wrote_outside() {
    run(&mut under_main!("writes_outside"))
        .passed()
        .says(&[r#"/store/log", because that file changed outside"#]);
}

#[peer_test]
async fn the_caveats_and_leaks_of_a_check_are_printed() {
    let text = run(&mut under_main!("leaks_and_injects_in_vain"))
        .passed()
        .text();
    says(&text, &["in a check of the exploration", wording::LEAKED]);

    let fault_met_no_sync = WarningMessage::NoSync {
        node: ANY.into(),
        fault: ANY.into(),
    };
    assert_ne!(lines_like(&text, fault_met_no_sync), 0, "{text}");
}
