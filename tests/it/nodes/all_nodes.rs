//! Options of `#[peer_test]` that apply to all nodes of a test, and calls to all of them.

use std::ffi::OsString;
use std::sync::atomic::{AtomicUsize, Ordering};

use peer::prelude::*;
use support::outcomes::failed_summary;
use support::*;

/// The rank of this node, once the test has set it.
static RANK: AtomicUsize = AtomicUsize::new(usize::MAX);

#[remote]
fn join(rank: usize) {
    RANK.store(rank, Ordering::Relaxed);
}

#[remote]
fn state() -> (usize, Vec<OsString>, String) {
    (
        RANK.load(Ordering::Relaxed),
        peer::node::args(),
        std::env::var("MODE").unwrap_or_default(),
    )
}

async fn start_member(node: Peer, rank: usize) -> peer::Result {
    // This runs on the runtime of the test, so its timers work.
    tokio::time::timeout(DEADLINE, node.call(join, (rank,))).await??;
    Ok(())
}

const PORT: u16 = 7000;

#[peer_test(
    nodes = 3,
    args = ["--port", PORT],
    env = [("MODE", "strict")],
    peer_down = "continue",
    shutdown = Shutdown::HaltWithin(DEADLINE),
    each = start_member
)]
async fn all_nodes_have_the_options_and_the_state_of_the_test_again_and_again(
    nodes: Nodes,
) -> peer::Result {
    let state_of = |rank| {
        (
            rank,
            vec!["--port".into(), "7000".into()],
            "strict".to_owned(),
        )
    };
    assert_eq!(nodes.call_all(state, ()).await?, [0, 1, 2].map(state_of));
    nodes[1].kill().await?;
    // With `continue` a killed node can still be stopped.
    nodes[1].stop().await?;
    let states = nodes.try_call_all(state, ()).await;
    assert_eq!(
        [&states[0], &states[2]].map(|state| state.as_ref().unwrap()),
        [&state_of(0), &state_of(2)]
    );
    assert!(states[1].as_ref().unwrap_err().is_noproc());
    assert!(nodes.call_all(state, ()).await.unwrap_err().is_noproc());
    nodes[1].restart().await?;
    assert_eq!(nodes.call_all(state, ()).await?, [0, 1, 2].map(state_of));
    Ok(())
}

#[peer_test]
async fn an_argument_is_a_text_a_path_or_what_displays() -> peer::Result {
    let path = std::path::Path::new("/a b");
    let peer = ct_peer!(["--port", PORT, path, String::from("x"), &PORT, 1.5]).await?;
    assert_eq!(
        peer.call(state, ()).await?.1,
        ["--port", "7000", "/a b", "x", "7000", "1.5"]
    );
    Ok(())
}

async fn refuses(_: Peer, rank: usize) -> peer::Result {
    if rank == 1 { Err("no quorum")? } else { Ok(()) }
}

#[peer_test(nodes = 2, each = refuses)]
#[ignore = "fails; run by `a_member_that_does_not_start_fails_the_test`"]
async fn driven_member(_nodes: Nodes) {}

#[test]
fn a_member_that_does_not_start_fails_the_test() {
    let summary = failed_summary(&mut driven!("driven_member"));
    says(&summary["location"], &["tests/it/nodes.rs:"]);
    says(&summary["cause"], &["no quorum"]);
}
