//! A launcher that stays on this machine.

use peer::prelude::*;

use crate::same;

/// Runs the relay in an environment with a cache of its own.
pub(crate) fn here() -> peer::Result<Host> {
    let cache = format!("XDG_CACHE_HOME={}", peer::priv_dir()?.display());
    Ok(Host::command(("env", [cache])))
}

#[peer_test(nodes = 2, on = here().unwrap())]
async fn an_argument_of_a_test_names_the_host(nodes: Nodes) {
    assert!(nodes.iter().all(|node| node.os_pid().is_none()));
}

#[peer_test]
async fn all_works_behind_a_prefix() -> peer::Result {
    same::works(here()?).await
}

#[remote]
fn abort() {
    std::process::abort()
}
const ABORT_LINE: u32 = line!() - 2;

#[peer_test]
async fn a_crash_on_a_host_has_its_line() -> peer::Result {
    a_crash_has_its_line(here()?).await
}

pub(crate) async fn a_crash_has_its_line(host: Host) -> peer::Result {
    let node = ct_peer!({ on: host }).await?;
    let error = node.call(abort, ()).timeout(Duration::from_secs(30)).await.unwrap_err().to_string();
    assert!(error.contains(&format!("(SIGABRT) at tests/hosts/prefix.rs:{ABORT_LINE}:")), "{error}");
    Ok(())
}
