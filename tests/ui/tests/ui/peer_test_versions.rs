use peer::prelude::*;

#[peer_test(versions("v1", "self"))]
async fn without_a_program(_nodes: Nodes) {}

#[peer_test(exec = "mydb", versions(1, 2))]
async fn with_numbers(_nodes: Nodes) {}

#[peer_test(exec = "mydb", nodes = 1, versions("v1", "self"))]
async fn with_too_few_nodes(_nodes: Nodes) {}

#[peer_test(exec = "mydb", nodes = 2, everywhere)]
async fn in_another_program(_rank: Rank) {}

fn main() {}
