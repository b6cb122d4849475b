//! The new functions and types, and their traits. `libtest.rs` has the scenarios.

use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::path::PathBuf;

use peer::prelude::*;
use peer::{block_on, Error, Exec, ScenarioResult, Warning};

use crate::support::{IDLE, LONG};

const _: fn(Warning) = peer::allow;

fn _warning(kind: Warning) -> impl Send + Sync + Unpin + Copy + Debug + Display + Eq + Hash {
    kind
}

fn _scenario<E: Debug + 'static>(
    name: String,
    body: impl FnOnce() -> Result<(), E> + Send + 'static,
) -> impl Send + Sync + Unpin + Clone + Debug + Eq {
    let result: ScenarioResult = peer::scenario(&name, LONG, body);
    let _: Result<(), String> = result.clone().into_result();
    result
}

/// A call would run cargo.
fn _cargo_bin(name: impl Into<Exec>) -> peer::Result<[peer::Start; 3]> {
    let built: Result<PathBuf, Error> = peer::cargo_bin(name);
    Ok([
        ct_peer!({ exec: built? }),
        ct_peer!({ program: peer::cargo_bin("frozen")? }),
        ct_peer!({ program: peer::cargo_bin(("frozen", ["--features", "optional"]))? }),
    ])
}

#[peer_test]
fn a_thread_belongs_to_its_test() -> peer::Result {
    let thread = std::thread::spawn(|| (priv_dir(), block_on(ct_peer!({ program: IDLE }))));
    let (directory, server) = thread.join().unwrap();
    assert_eq!((directory?, server?.state()), (priv_dir()?, PeerState::Running));
    Ok(())
}

#[peer_test]
async fn eventually_waits_while_a_wrapped_answer_is_false() -> peer::Result {
    let calls = std::cell::Cell::new(0);
    let is_odd = || calls.replace(calls.get() + 1) % 2 == 1;
    assert!(eventually(LONG, async || Ok::<_, String>(is_odd())).await?);
    assert!(eventually(LONG, async || Some(is_odd())).await?);
    Ok(())
}

#[cfg(feature = "faults")]
#[peer_group]
mod kernel {
    use super::*;

    #[init_per_group]
    async fn require() -> peer::Result {
        crate::support::require_kernel().await
    }

    #[remote]
    fn write() -> peer::Result {
        Ok(std::fs::write("data", "not synced")?)
    }

    /// Such a disk may miss a synced write, so the test checks only the loss.
    #[peer_test(nodes = 1, disks, incremental_syncs)]
    async fn a_disk_has_incremental_syncs(nodes: Nodes) -> peer::Result {
        for node in [&nodes[0], &ct_peer!({ incremental_syncs: true }).await?] {
            node.call(write, ()).timeout(LONG).await?;
            node.power_off().await?;
            assert!(!node.priv_dir()?.join("data").exists());
        }
        Ok(())
    }

    const _: [fn(StartOptions, bool) -> StartOptions; 2] = [StartOptions::incremental_syncs, StartOptions::clock];
}
