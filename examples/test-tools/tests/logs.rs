//! Starts a logger with test-log, in the test process or in each node.

use peer::prelude::*;

#[peer_test(nodes = 1)]
#[test_log::test]
async fn logs_in_the_test(nodes: Nodes) {
    log::error!("{} is running", nodes[0].name());
    assert!(log::log_enabled!(log::Level::Error));
}

#[peer_test(nodes = 2, everywhere)]
#[test_log::test]
async fn logs_in_each_node(rank: Rank) {
    log::error!("rank {} is running", rank.rank());
    assert!(log::log_enabled!(log::Level::Error));
}
