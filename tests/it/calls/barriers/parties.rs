//! Barriers of a given number of parties, and barriers among nodes.

use peer::prelude::*;
use support::says;

use super::participants::{Among, NodeWait, all_passed};

#[peer_test(nodes = 4)]
async fn a_barrier_is_passed_by_the_given_number_of_parties(nodes: Nodes) -> peer::Result {
    // Two nodes of four, and not the test.
    let first = NodeWait::arrive(&nodes[3], "pair", Among::Parties(2)).await?;
    let second = NodeWait::spawn(&nodes[1], "pair", Among::Parties(2));
    all_passed([first, second]).await?;

    // Two tasks of one node, and the test.
    let first = NodeWait::arrive(&nodes[0], "three", Among::Parties(3)).await?;
    let second = NodeWait::arrive(&nodes[0], "three", Among::Parties(3)).await?;
    assert!(!first.is_finished());
    assert!(!second.is_finished());
    peer::barrier("three").parties(3).await?;
    all_passed([first, second]).await?;

    // Two tasks of the test.
    let task = tokio::spawn(peer::barrier("own").parties(2));
    peer::barrier("own").parties(2).await?;
    task.await??;

    peer::barrier("alone").parties(1).await?;
    Ok(())
}

#[peer_test(nodes = 3)]
async fn nodes_wait_for_one_another_without_the_test(nodes: Nodes) -> peer::Result {
    for among in [Among::Nodes, Among::Parties(nodes.len())] {
        all_passed(NodeWait::spawn_all(&nodes, "loaded", among)).await?;
    }
    Ok(())
}

#[peer_test(nodes = 2)]
async fn a_disagreement_lists_what_each_participant_said(nodes: Nodes) -> peer::Result {
    let left = nodes[0].node();
    let right = nodes[1].node();

    // A node disagrees with the test.
    let wait = NodeWait::arrive(&nodes[0], "loaded", Among::Parties(2)).await?;
    let error = peer::barrier("loaded").await.unwrap_err();
    assert!(error.is_barrier(), "{error}");
    assert!(!error.is_timeout(), "{error}");
    assert_eq!(error.down_reason(), None);
    let expected = format!(
        "barrier `loaded` failed: the participants disagree on who takes part:\n  \
         `{left}` says `.parties(2)`\n  the test says all nodes and the origin\n  \
         help: use the same barrier options in all participants"
    );
    assert_eq!(error.to_string(), expected);
    assert_eq!(wait.error().await?.text, expected);

    // The name is free again.
    all_passed(NodeWait::spawn_all(&nodes, "loaded", Among::Nodes)).await?;

    // Two nodes disagree.
    let first = NodeWait::arrive(&nodes[1], "loaded", Among::Nodes).await?;
    let second = NodeWait::spawn(&nodes[0], "loaded", Among::Parties(3));
    let error = second.error().await?;
    says(&error.text, &[&format!("`{right}` says all nodes\n")]);
    says(&error.text, &[&format!("`{left}` says `.parties(3)`")]);
    assert_eq!(first.error().await?, error);
    Ok(())
}

/// With a number of parties, the barrier cannot know which nodes would have arrived.
#[peer_test(nodes = 3)]
async fn with_parties_only_a_participant_that_arrived_breaks_the_barrier(
    nodes: Nodes,
) -> peer::Result {
    let wait = NodeWait::arrive(&nodes[0], "loaded", Among::Parties(2)).await?;
    nodes[1].kill().await?;
    peer::barrier("loaded").parties(2).await?;
    wait.passed().await?;

    let _doomed_wait = NodeWait::arrive(&nodes[2], "loaded", Among::Parties(3)).await?;
    let wait = NodeWait::arrive(&nodes[0], "loaded", Among::Parties(3)).await?;
    nodes[2].kill().await?;
    let error = wait.error().await?;
    assert_eq!(error.reason, Some(Reason::Killed(9)));
    assert_eq!(error.node, Some(nodes[2].node()));
    Ok(())
}
