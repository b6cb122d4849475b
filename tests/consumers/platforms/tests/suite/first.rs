//! The cluster test of the README.

use peer::prelude::*;

#[remote] // nodes can run this function
fn sum(values: Vec<u64>) -> u64 {
    values.iter().sum()
}

#[peer_test(nodes = 4)] // starts four nodes for this test
async fn every_node_adds_up(nodes: Nodes) -> peer::Result {
    for node in &nodes {
        assert_eq!(node.call(sum, (vec![1, 2, 3],)).await?, 6);
    }
    Ok(())
}
