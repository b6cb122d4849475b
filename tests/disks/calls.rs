//! The ways to sync besides `fsync`, and calls that only resemble a sync.

use peer::prelude::*;
use support::{command, root, run, says};

use crate::shell::{after, check, list};

/// Compiles the program. Returns a script that lacks only its argument.
fn script() -> String {
    let (program, source) = (priv_dir().unwrap().join("calls"), root().join("tests/disks/calls.c"));
    run(command("cc").arg("-o").args([program, source])).passed();
    "put a old; sync a; ../calls".to_owned()
}

#[peer_test]
async fn every_way_to_sync_is_seen() {
    let script = script();
    let opens = ["O_SYNC", "O_DSYNC", "reopen", "openat2", "O_CREAT", "O_TMPFILE", "O_TMPFILE+O_SYNC"];
    for way in opens.iter().chain(&["RWF_DSYNC", "RWF_SYNC", "MS_SYNC", "aio_fsync", "aio_dsync"]) {
        check(&[(&format!("{script} {way}"), "a=new")]).await;
    }
    check(&[
        ("printf 1 | dd of=$PWD/a oflag=dsync; put b 2", "a=1"),
        ("ln -s a link; printf 1 | dd of=link oflag=sync", "a=1"),
    ])
    .await;
}

#[peer_test]
async fn a_file_from_outside_keeps_what_it_has_synced() {
    let script = script();
    for way in ["mapped_outside", "moved_in", "linked_in"] {
        check(&[(&format!("{script} {way}"), "a=new")]).await;
    }
}

#[peer_test]
async fn other_calls_sync_nothing() {
    let script = script();
    for way in ["pwritev2", "MS_ASYNC", "aio_write", "sync_file_range", "O_PATH", "io_uring"] {
        check(&[(&format!("{script} {way}"), "a=old")]).await;
    }
    check(&[(&format!("{script} reused_inode"), "a=")]).await;
}

#[peer_test]
async fn a_sync_that_cannot_be_inspected_is_not_lost() -> peer::Result {
    let shell = after(&format!("{} undumpable", script())).await;
    match shell.power_off().await {
        Ok(_) => assert!(rustix::process::geteuid().is_root()),
        Err(error) => says(error, &["cannot tell what the node has synced", "PR_SET_DUMPABLE"]),
    }
    assert_eq!(list(&shell.priv_dir()?), "a=new");
    Ok(())
}

#[peer_test]
async fn a_sync_that_cannot_be_inspected_meets_the_fault() -> peer::Result {
    let shell = after(&format!("{} pwritev2", script())).await;
    shell.disk().hold_syncs().await?;
    shell.input("../calls undumpable\n")?;
    shell.disk().held().await?;
    Ok(shell.kill().await?)
}
