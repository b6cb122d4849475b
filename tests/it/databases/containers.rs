//! The end of a container kills the hosts of shared functions before they have cleaned up.

use std::path::PathBuf;

use peer::prelude::*;
use rustix::process::{Signal, getpid, kill_process};
use support::*;

use super::whole_run;

#[peer::shared]
async fn killed_before_its_cleanup() -> peer::Result<PathBuf> {
    peer::at_end(|_| kill_process(getpid(), Signal::KILL).unwrap());
    Ok(peer::priv_dir()?)
}

#[peer::shared]
async fn still_running() -> peer::Result<PathBuf> {
    Ok(peer::priv_dir()?)
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    std::os::unix::fs::symlink(killed_before_its_cleanup().await?, variable("LINK"))?;
    assert!(!variable("LINK").ends_with("failed"));
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn the_next_run_removes_the_directories_of_a_run_that_has_passed() -> peer::Result {
    let (links, in_use) = (Folder::new(), still_running().await?);
    if rustix::fs::setxattr(&in_use, "user.test", b"1", rustix::fs::XattrFlags::empty()).is_err() {
        skip("the target directory has no extended attributes");
    }
    let run = |name, keeps| {
        whole_run(
            driven!("driven", unhurried)
                .env("LINK", links.path(name))
                .env("PEER_KEEP_DIRS", keeps),
        )
    };
    run("failed", "0").failed();
    run("passed", "0").passed();
    run("kept", "1").passed();
    run("last", "0").passed();
    // Another run may be in the middle of the removal.
    eventually(DEADLINE, || async { !links.path("passed").exists() }).await?;
    assert!(in_use.exists());
    for name in ["failed", "kept"] {
        std::fs::remove_dir_all(links.path(name).read_link()?).expect(name);
    }
    Ok(())
}
