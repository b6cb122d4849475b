//! Shares two nodes between the tests of a module.

use peer::prelude::*;

#[peer_group(timetrap = "30s", weight = 2)] // the two nodes of the group
mod with_two_nodes {
    use super::*;

    struct Cluster(Vec<Peer>);

    #[init_per_group] // its nodes run until the group ends
    async fn start() -> peer::Result<Cluster> {
        Ok(Cluster(vec![ct_peer!().await?, ct_peer!().await?]))
    }

    #[peer_test(nodes = 1)] // and one node of its own
    async fn a_new_node_joins(nodes: Nodes, cluster: &Cluster) {
        for member in &cluster.0 {
            assert_ne!(member.name(), nodes[0].name());
        }
    }
}
