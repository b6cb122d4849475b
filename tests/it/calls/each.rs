//! The argument `each` of `#[peer_test]`, which runs for one node after the other.

use std::sync::OnceLock;
use std::time::Duration;

use peer::prelude::*;
use support::outcomes::failed_summary;
use support::*;

const SHORT: Duration = Duration::from_millis(20);

/// A part of the hint about the order.
const IN_TURN: &str = "one node after the other";

#[remote]
async fn wait_for_quorum() {
    std::future::pending().await
}

#[remote]
async fn give_up_on_quorum() -> peer::Result {
    Ok(tokio::time::timeout(SHORT, wait_for_quorum()).await?)
}

async fn joins(node: Peer, _: usize) -> peer::Result {
    Ok(node.call(wait_for_quorum, ()).timeout(SHORT).await?)
}

async fn joins_with_own_limit(node: Peer, _: usize) -> peer::Result {
    Ok(node.call(give_up_on_quorum, ()).await?)
}

async fn second_polls(_: Peer, rank: usize) -> peer::Result {
    if rank == 1 {
        eventually(SHORT, || async { false }).await?;
    }
    Ok(())
}

async fn hangs(_: Peer, _: usize) {
    wait_for_quorum().await
}

async fn refuses(_: Peer, _: usize) -> peer::Result {
    Err("a bad configuration")?
}

async fn does_nothing(_: Peer, _: usize) {}

#[peer_test(nodes = 3, each = joins)]
#[ignore = "fails; run by `a_time_out_names_the_nodes_that_had_no_turn`"]
async fn driven_call(_nodes: Nodes) {}

#[peer_test(nodes = 3, each = joins_with_own_limit)]
#[ignore = "fails; run by `a_time_out_names_the_nodes_that_had_no_turn`"]
async fn driven_limit_in_the_node(_nodes: Nodes) {}

#[peer_test(nodes = 3, each = second_polls)]
#[ignore = "fails; run by `a_time_out_names_the_nodes_that_had_no_turn`"]
async fn driven_eventually(_nodes: Nodes) {}

#[peer_test(nodes = 2, each = hangs, timetrap = "3s")]
#[ignore = "fails; run by `the_time_limit_of_the_test_names_the_nodes_that_had_no_turn`"]
async fn driven_timetrap(_nodes: Nodes) {}

#[peer_test(nodes = 2, everywhere, each = joins)]
#[ignore = "fails; run by `a_body_that_runs_everywhere_is_not_told_to_call_all_nodes`"]
async fn driven_everywhere(_rank: Rank) {}

#[peer_test(nodes = 2, each = second_polls)]
#[ignore = "fails; run by `other_failures_are_not_blamed_on_the_order`"]
async fn driven_last_node(_nodes: Nodes) {}

#[peer_test(nodes = 2, each = refuses)]
#[ignore = "fails; run by `other_failures_are_not_blamed_on_the_order`"]
async fn driven_error(_nodes: Nodes) {}

#[peer_test(nodes = 2, each = does_nothing)]
#[ignore = "fails; run by `other_failures_are_not_blamed_on_the_order`"]
async fn driven_body(nodes: Nodes) -> peer::Result {
    joins(nodes[0].clone(), 0).await
}

fn comments_of(test: &str) -> String {
    failed_summary(&mut driven!(test))["comments"].to_string()
}

#[test]
fn a_time_out_names_the_nodes_that_had_no_turn() {
    for (test, running, waiting) in [
        ("driven_call", "`_nodes[0]`", "the 2 later nodes"),
        (
            "driven_limit_in_the_node",
            "`_nodes[0]`",
            "the 2 later nodes",
        ),
        ("driven_eventually", "`_nodes[1]`", "`_nodes[2]`"),
    ] {
        says(
            comments_of(test),
            &[
                IN_TURN,
                running,
                waiting,
                "`_nodes.call_all(..)`",
                "`_nodes.hold_all(..)`",
            ],
        );
    }
}

#[test]
fn the_time_limit_of_the_test_names_the_nodes_that_had_no_turn() {
    says(comments_of("driven_timetrap"), &[IN_TURN, "`_nodes[1]`"]);
}

#[test]
fn a_body_that_runs_everywhere_is_not_told_to_call_all_nodes() {
    let comments = comments_of("driven_everywhere");
    says(&comments, &[IN_TURN]);
    assert!(!comments.contains("call_all"), "{comments}");
}

#[test]
fn other_failures_are_not_blamed_on_the_order() {
    for test in ["driven_last_node", "driven_error", "driven_body"] {
        let comments = comments_of(test);
        assert!(!comments.contains(IN_TURN), "{test}: {comments}");
    }
}

static RANK: OnceLock<usize> = OnceLock::new();

#[remote]
fn set_rank(rank: usize) {
    RANK.set(rank).unwrap();
}

#[remote]
fn own_rank() -> Option<usize> {
    RANK.get().copied()
}

#[peer_test(nodes = 2, each = |node, rank| node.call(set_rank, (rank,)), strict)]
async fn a_closure_returns_a_call(nodes: Nodes) -> peer::Result {
    nodes[1].restart().await?;
    assert_eq!(nodes.call_all(own_rank, ()).await?, [Some(0), Some(1)]);
    Ok(())
}

#[peer_test(nodes = 2, each = async |node, _| {
    node.call(set_rank, ("7".parse()?,)).await?;
    Ok(())
})]
async fn an_async_closure_can_return_any_error(nodes: Nodes) -> peer::Result {
    assert_eq!(nodes.call_all(own_rank, ()).await?, [Some(7), Some(7)]);
    Ok(())
}

#[peer_test(nodes = 1, each = async |_, _| Ok(Err("no seed")?))]
#[ignore = "fails; run by `the_error_of_a_closure_fails_the_test`"]
async fn driven_closure(_nodes: Nodes) {}

#[test]
fn the_error_of_a_closure_fails_the_test() {
    let summary = failed_summary(&mut driven!("driven_closure"));
    says(&summary["location"], &["tests/it/each.rs:"]);
    says(&summary["cause"], &["no seed"]);
}
