//! Options of `#[peer_test]` that apply to all nodes of a test, and calls to all of them.

use std::ffi::OsString;
use std::path::Path;
use std::sync::OnceLock;

use peer::prelude::*;
use support::nodes::own_args;
use support::outcomes::failed_summary;
use support::{DEADLINE, says, under_libtest};

const PORT: u16 = 7000;

/// The rank of this node, once the test has set it.
static RANK: OnceLock<usize> = OnceLock::new();

/// What a node has received from the attribute of its test.
#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct Settings {
    rank: Option<usize>,
    args: Vec<OsString>,
    mode: Option<String>,
}

#[remote]
fn settings() -> Settings {
    Settings {
        rank: RANK.get().copied(),
        args: peer::node::args(),
        mode: std::env::var("MODE").ok(),
    }
}

#[remote]
fn set_rank(rank: usize) {
    RANK.set(rank).unwrap();
}

async fn start_member(node: Peer, rank: usize) -> peer::Result {
    // This runs on the runtime of the test, so its timers work.
    tokio::time::timeout(DEADLINE, node.call(set_rank, (rank,))).await??;
    Ok(())
}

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
    let expected = [0, 1, 2].map(|rank| Settings {
        rank: Some(rank),
        args: vec!["--port".into(), "7000".into()],
        mode: Some("strict".to_owned()),
    });
    assert_eq!(nodes.call_all(settings, ()).await?, expected);

    nodes[1].kill().await?;
    // With `continue` a killed node can still be stopped.
    nodes[1].stop().await?;
    let answers = nodes.try_call_all(settings, ()).await;
    assert_eq!(answers[0].as_ref().unwrap(), &expected[0]);
    assert!(answers[1].as_ref().unwrap_err().is_noproc());
    assert_eq!(answers[2].as_ref().unwrap(), &expected[2]);
    assert!(nodes.call_all(settings, ()).await.unwrap_err().is_noproc());

    nodes[1].restart().await?;
    assert_eq!(nodes.call_all(settings, ()).await?, expected);
    Ok(())
}

#[peer_test]
async fn an_argument_is_a_text_a_path_or_what_displays() -> peer::Result {
    let path = Path::new("/a b");
    let peer = ct_peer!(["--port", PORT, path, String::from("x"), &PORT, 1.5]).await?;
    assert_eq!(
        peer.call(own_args, ()).await?,
        ["--port", "7000", "/a b", "x", "7000", "1.5"]
    );
    Ok(())
}

#[peer_test]
fn a_member_that_does_not_start_fails_the_test() {
    let summary = failed_summary(&mut under_libtest!("second_member_does_not_start"));
    says(&summary["location"], &["under_libtest/nodes/all_nodes.rs:"]);
    says(&summary["cause"], &["no quorum"]);
}
