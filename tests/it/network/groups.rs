//! A group shares its network with its tests.

use peer::Net;
use peer::prelude::*;
use support::fixtures::suite;
use support::{Harness, run};

/// The sequence is a subject, because nextest would run each of its tests in another process.
#[peer_test(weight = 4)]
fn the_tests_of_a_sequence_share_the_network_of_their_group() {
    let mut sequence = suite(Harness::Main.target(), &["network::groups::shared::"]);
    run(&mut sequence)
        .passed()
        .says(&["4 passed; 0 failed; 0 ignored"]);
}

#[peer_group(network)]
mod without_hooks {
    use super::*;

    #[peer_test(nodes = 1)]
    async fn a_test_has_a_network(nodes: Nodes, net: Net) {
        assert_eq!(net.endpoint(&nodes[0]).unwrap().host_name(), "n1");
    }
}
