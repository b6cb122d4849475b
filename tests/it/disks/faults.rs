//! Held, delayed and failed syncs, and a full disk.

use std::path::Path;
use std::time::Instant;

use peer::prelude::*;
use support::disks::shell::{
    assert_io_error, power_off_and_list, run_script, shell_after, shell_options, try_script,
    wait_for_script,
};
use support::says;

/// Starts a shell that has synced one byte, and waits in the sync of a second one.
async fn shell_in_a_held_sync() -> peer::Result<Peer> {
    let shell = shell_after("put a 1; sync a").await;
    shell.disk().hold_syncs().await?;
    shell.input("put ../outside 0; sync ../outside; put a 2; sync a\n")?;
    assert_eq!(shell.disk().held().await?, Path::new("a"));
    Ok(shell)
}

#[peer_test]
async fn a_held_sync_completes_when_the_disk_heals() -> peer::Result {
    let shell = shell_in_a_held_sync().await?;
    shell.pause().await?;
    shell.resume().await?;

    shell.disk().heal().await?;
    assert_eq!(wait_for_script(&shell).await, Ok(()));
    assert_eq!(power_off_and_list(&shell).await, "a=12");
    Ok(())
}

#[peer_test]
async fn a_hold_ends_with_the_process_and_saves_nothing() -> peer::Result {
    let shell = shell_in_a_held_sync().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1");

    let shell = shell_in_a_held_sync().await?;
    shell.kill().await?;
    shell.restart().await?;
    run_script(&shell, "put b 3; sync b").await;
    assert_eq!(power_off_and_list(&shell).await, "a=1 b=3");
    Ok(())
}

#[peer_test]
async fn a_stop_releases_held_syncs() -> peer::Result {
    let script = "trap 'printf 1 >a; sync a; exit' TERM; echo ready; while :; do sync .; done";
    let options = shell_options()
        .program(("sh", ["-c", script]))
        .ready(Ready::Line("ready"));
    let shell = ct_peer!(options).await?;
    shell.disk().hold_syncs().await?;
    shell.disk().held().await?;

    shell.stop().await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1");
    Ok(())
}

#[peer_test]
async fn a_delayed_sync_takes_effect_after_its_delay() -> peer::Result {
    let shell = shell_after("put a 1").await;
    let delay = Duration::from_millis(200);
    shell.disk().delay_syncs(delay).await?;
    let begun = Instant::now();
    run_script(&shell, "sync a").await;
    assert!(begun.elapsed() >= delay);

    // The hold only lets the test know that the sync has begun.
    shell.disk().hold_syncs().await?;
    shell.input("put a 2; sync a\n")?;
    shell.disk().held().await?;
    shell.disk().delay_syncs(peer::UNLIMITED).await?;
    assert_eq!(power_off_and_list(&shell).await, "a=1");
    Ok(())
}

#[peer_test]
async fn a_failed_sync_saves_nothing() -> peer::Result {
    let shell = shell_after("put a 1; put b 2").await;
    shell.disk().fail_syncs().await?;
    shell.restart().await?;
    for script in ["sync a", "sync -d a", "sync .", "sync -f a"] {
        assert_io_error(&shell, script).await;
    }

    shell.disk().heal().await?;
    run_script(&shell, "sync b").await;
    assert_eq!(power_off_and_list(&shell).await, "b=2");
    Ok(())
}

#[peer_test]
async fn a_full_disk_takes_only_overwrites() -> peer::Result {
    let shell = ct_peer!(shell_options().fillable(true)).await?;
    let prepare = "put a 12; truncate -s 1M sparse; fallocate -l 1M reserved";
    run_script(&shell, prepare).await;

    shell.disk().fill().await?;
    for needs_space in [
        "env echo >>a",
        "env echo >b",
        "cat a >b",
        "fallocate -l 1M b",
        "env echo 1<>sparse",
    ] {
        let result = try_script(&shell, needs_space).await;
        says(result.expect_err(needs_space), &["No space left on device"]);
    }
    let needs_no_space =
        "printf x 1<>a; echo 1<>reserved; put ../outside 1; rm b sparse reserved; sync a .";
    run_script(&shell, needs_no_space).await;

    shell.disk().heal().await?;
    run_script(&shell, "put a 3; sync a").await;
    assert_eq!(power_off_and_list(&shell).await, "a=x23");
    Ok(())
}
