//! The argument `each` of `#[peer_test]`, which runs for one node after the other.

use std::sync::OnceLock;

use peer::prelude::*;
use support::outcomes::failed_summary;
use support::{says, under_libtest};

/// A part of the hint about the order.
const ORDER_HINT: &str = "one node after the other";

fn comments_of(subject: &str) -> String {
    failed_summary(&mut under_libtest!(subject))["comments"].to_string()
}

#[peer_test]
fn a_time_out_names_the_nodes_that_had_no_turn() {
    for (subject, running, waiting) in [
        ("call_times_out", "`_nodes[0]`", "the 2 later nodes"),
        ("node_times_out", "`_nodes[0]`", "the 2 later nodes"),
        ("eventually_times_out", "`_nodes[1]`", "`_nodes[2]`"),
    ] {
        let comments = comments_of(subject);
        says(&comments, &[ORDER_HINT, running, waiting]);
        says(
            &comments,
            &["`_nodes.call_all(..)`", "`_nodes.hold_all(..)`"],
        );
    }
}

#[peer_test]
fn the_time_limit_of_the_test_names_the_nodes_that_had_no_turn() {
    says(comments_of("test_times_out"), &[ORDER_HINT, "`_nodes[1]`"]);
}

#[peer_test]
fn a_body_that_runs_everywhere_is_not_told_to_call_all_nodes() {
    let comments = comments_of("call_times_out_before_everywhere");
    says(&comments, &[ORDER_HINT]);
    assert!(!comments.contains("call_all"), "{comments}");
}

#[peer_test]
fn other_failures_are_not_blamed_on_the_order() {
    for subject in ["last_node_times_out", "returns_an_error", "body_times_out"] {
        let comments = comments_of(subject);
        assert!(!comments.contains(ORDER_HINT), "{subject}: {comments}");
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

#[peer_test]
fn the_error_of_a_closure_fails_the_test() {
    let summary = failed_summary(&mut under_libtest!("closure_returns_an_error"));
    says(
        &summary["location"],
        &["tests/fixtures/under_libtest/calls/each.rs:"],
    );
    says(&summary["cause"], &["no seed"]);
}
