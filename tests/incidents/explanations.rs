//! Errors and reports name what lies behind an incident.

use peer::prelude::*;
use support::{DEADLINE, says};

#[remote]
fn crash() {
    std::process::abort();
}

#[peer_test(nodes = 1, crashes = "ignore", timetrap = "2m")]
async fn each_error_about_a_crashed_node_has_the_source_line(nodes: Nodes) {
    let node = &nodes[0];
    node.cast(crash, ());
    let wait = node.wait_for_line("elected").timeout(DEADLINE).await;
    for error in [wait.unwrap_err(), node.pause().await.unwrap_err(), node.stop().await.unwrap_err()] {
        says(error.to_string().lines().next().unwrap(), &["explanations.rs:"]);
    }
}
