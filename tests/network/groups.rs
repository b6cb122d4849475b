//! A group shares its network with its tests.

use peer::Net;
use peer::prelude::*;
use support::*;

use crate::traffic::*;

#[peer_group(network, sequence)]
mod shared {
    use std::sync::OnceLock;

    use super::*;

    struct Cluster(Vec<Peer>, Net);

    static ENDED: OnceLock<(Net, Peer)> = OnceLock::new();

    #[init_per_group]
    async fn start(net: Net) -> peer::Result<Cluster> {
        let nodes = vec![ct_peer!().await?, ct_peer!().await?, ct_peer!().await?];
        for node in &nodes {
            serving(node.clone(), 0).await?;
        }
        net.cut(&nodes[0], &nodes[1]).await?;
        Ok(Cluster(nodes, net))
    }

    #[peer_test(nodes = 1)]
    async fn a_test_joins_and_leaves_a_fault(cluster: &Cluster, nodes: Nodes) -> peer::Result {
        nodes[0]
            .call(echo, (cluster.0[0].addr(ECHO).to_string(), 1))
            .await??;
        cluster.1.isolate(&cluster.0[2]).await?;
        nodes[0].call(send, (cluster.0[2].ip(), vec![9])).await?;
        while cluster.1.reserve().is_ok() {}
        Ok(())
    }

    #[peer_test]
    async fn only_the_fault_of_the_group_stays(cluster: &Cluster, net: Net) -> peer::Result {
        net.reserve()?;
        net.heal().await?;
        assert_eq!(heard(&net, &cluster.0).await?, ["2", "2", "01"]);
        Ok(())
    }

    #[peer_test(nodes = 1, network)]
    async fn a_node_of_another_network_is_refused(
        cluster: &Cluster,
        nodes: Nodes,
        net: Net,
    ) -> peer::Result {
        says(
            net.cut(&nodes[0], &cluster.0[1]).await.unwrap_err(),
            &[cluster.0[1].name(), "is in another network"],
        );
        round_trip(&std::net::TcpStream::connect(cluster.0[1].addr(ECHO))?, 1)?;
        ENDED.get_or_init(|| (net, nodes[0].clone()));
        Ok(())
    }

    #[peer_test]
    async fn an_ended_network_refuses_everything() {
        let Some((net, node)) = ENDED.get() else {
            skip("it follows the previous test in one process")
        };
        assert!(net.isolate(node).await.unwrap_err().is_noscope());
        says(
            ct_peer!(node.options().clone()).await.unwrap_err(),
            &["its network has ended"],
        );
        let error = std::net::TcpListener::bind(net.client().addr(0)).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::NetworkUnreachable);
    }
}

#[peer_group(network)]
mod without_hooks {
    use super::*;

    #[peer_test(nodes = 1)]
    async fn a_test_has_a_network(nodes: Nodes, net: Net) {
        assert_eq!(net.endpoint(&nodes[0]).unwrap().host_name(), "n1");
    }
}
