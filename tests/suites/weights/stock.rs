//! Tests and groups that take slots, under the stock harness.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::unused_async,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

mod weights;

use peer::prelude::*;

/// These tests need different numbers of slots, up to the whole budget.
mod sized {
    use super::weights::works;
    use super::*;

    async fn work(nodes: &Nodes) -> peer::Result {
        let mut calls = tokio::task::JoinSet::new();
        for node in nodes {
            calls.spawn(node.call(works, ()));
        }
        while let Some(worked) = calls.join_next().await {
            worked??;
        }
        Ok(())
    }

    #[peer_test(nodes = 1)]
    #[ignore = "run by tests/harness/slots.rs"]
    async fn one(nodes: Nodes) -> peer::Result {
        work(&nodes).await
    }

    #[peer_test(nodes = 2)]
    #[ignore = "run by tests/harness/slots.rs"]
    async fn two(nodes: Nodes) -> peer::Result {
        work(&nodes).await
    }

    #[peer_test(nodes = 3)]
    #[ignore = "run by tests/harness/slots.rs"]
    async fn three(nodes: Nodes) -> peer::Result {
        work(&nodes).await
    }

    #[peer_test(nodes = 4)]
    #[ignore = "run by tests/harness/slots.rs"]
    async fn four(nodes: Nodes) -> peer::Result {
        work(&nodes).await
    }
}
