//! The tests with nodes that the bench runs under the harness of `peer::main!()`.

use std::time::Duration;

use peer::prelude::*;
use tokio::task::JoinSet;

use crate::Outcome;

/// The number of empty tests with one node, and also of those with four.
pub(crate) const TESTS: u32 = 100;
/// The number of tests with four nodes that wait `WAIT` milliseconds in each node, on `SLOTS`
/// slots.
pub(crate) const BUSY: u32 = 40;
pub(crate) const WAIT: u64 = 50;
pub(crate) const SLOTS: u32 = 8;

#[remote]
#[expect(
    clippy::disallowed_methods,
    reason = "this wait stands for the work of a test body"
)]
async fn wait(milliseconds: u64) {
    // busy: stands for a test body that waits for something else.
    tokio::time::sleep(Duration::from_millis(milliseconds)).await;
}

/// Runs the body of a test: calls all its nodes concurrently.
pub(crate) async fn body(nodes: &[Peer], milliseconds: u64) -> Outcome {
    let mut calls = JoinSet::new();
    for node in nodes {
        calls.spawn(node.call(wait, (milliseconds,)));
    }
    while let Some(answer) = calls.join_next().await {
        answer??;
    }
    Ok(())
}

mod with_1_node {
    ten! { ten! {
        #[peer::peer_test(nodes = 1)]
        async fn starts(_nodes: peer::Nodes) {}
    } }
}

mod with_4_nodes {
    ten! { ten! {
        #[peer::peer_test(nodes = 4)]
        async fn starts(_nodes: peer::Nodes) {}
    } }
}

macro_rules! four {
    ($($test:tt)*) => {
        mod w { $($test)* }
        mod x { $($test)* }
        mod y { $($test)* }
        mod z { $($test)* }
    };
}

mod busy {
    four! { ten! {
        #[peer::peer_test(nodes = 4)]
        async fn waits(nodes: peer::Nodes) {
            crate::suite::body(&nodes, crate::suite::WAIT).await.expect("its nodes answer");
        }
    } }
}
