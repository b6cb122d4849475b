//! A node that several failing tests inspect at the same time, such as the node of a group.

use std::time::Instant;

use peer::prelude::*;
use peer_base::diag::node_id::NodeId;
use peer_inspect::{InspectionBudget, RemoteFunctionPaths, Stacks};
use support::until;

use crate::hangs;

fn deadlocks(stacks: &Stacks) -> usize {
    stacks.inspect(
        None,
        Instant::now(),
        InspectionBudget::Full,
        &RemoteFunctionPaths {
            remote: Vec::new(),
            in_flight: Vec::new(),
            closures: Vec::new(),
        },
    );
    stacks.hang().cycles.len()
}

/// Each sample wakes the threads, which must not look like progress to the report of the other
/// test.
#[peer_test(nodes = 1)]
async fn a_deadlock_is_found_while_another_test_samples_its_node(nodes: Nodes) {
    let sample = || Stacks::sample(vec![(NodeId::named("bank"), nodes[0].os_pid())], |_| None);
    nodes[0].cast(hangs::transfer, ());
    until("the deadlock", async || deadlocks(&sample()) == 1).await;
    let all = [sample(), sample(), sample()];
    assert_eq!(all.each_ref().map(deadlocks), [1; 3]);
    nodes[0].kill().await.unwrap();
}
