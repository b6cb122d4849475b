//! A keeper that fails says why, on this machine and on another host.

use peer::prelude::*;
use rustix::process::{Pid, Resource, Rlimit, kill_process, prlimit};
use support::*;

use crate::survivors::drive;
use crate::{checks, prefix};

async fn reports_its_error(host: Host) -> peer::Result {
    let peer = ct_peer!({ on: host }).await?;
    let keeper = Pid::from_raw(
        parent(peer.call(checks::pid, ()).await?)
            .unwrap()
            .cast_signed(),
    )
    .unwrap();
    // `poll` refuses more descriptors than this limit.
    prlimit(
        Some(keeper),
        Resource::Nofile,
        Rlimit {
            current: Some(1),
            maximum: Some(1),
        },
    )?;
    // Wakes it, unless it has failed already.
    let _ = kill_process(keeper, rustix::process::Signal::CHILD);
    assert_eq!(peer.gone().await, Reason::KeeperLost);
    says(
        peer.call(checks::pid, ()).await.unwrap_err(),
        &["the keeper failed: poll: Invalid argument"],
    );
    Ok(())
}

#[peer_test]
#[ignore = "run by `the_error_of_a_keeper_is_reported`"]
async fn driven() -> peer::Result {
    reports_its_error(prefix::here()?).await?;
    reports_its_error(Host::here()).await
}

#[peer_test]
async fn the_error_of_a_keeper_is_reported() {
    run(&mut drive("keeper::driven", "here", &[]))
        .passed()
        .says(&[" 1 passed"]);
}
