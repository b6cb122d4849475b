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
