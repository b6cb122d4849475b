//! Networks and their faults.

use std::future::{Future, IntoFuture};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;

use peer::prelude::*;
use peer::{Endpoint, Endpoints, Error, Link, Net, NetFault};

use crate::support::{require_networks_and_disks, LONG};

/// Programs, and servers that were built with 64f5adeb, read their address from this variable.
#[remote]
fn own_ip() -> IpAddr {
    assert_eq!(std::env::var("PEER_IP"), Ok(peer::node::ip().to_string()));
    peer::node::ip()
}

#[peer_group]
mod kernel {
    use super::*;

    #[init_per_group]
    async fn require() -> peer::Result {
        require_networks_and_disks().await
    }

    #[peer_test(nodes = 3, network, args = |node| [node.addr(7000)])]
    async fn faults(nodes: Nodes, net: Net) -> peer::Result {
        assert!(nodes[0].command_line().ends_with(&[nodes[0].addr(7000).to_string().into()]));
        let isolated: NetFault = net.isolate(&nodes[0]).await?;
        assert_eq!(nodes[0].call(own_ip, ()).timeout(LONG).await?, nodes[0].ip());
        let () = isolated.heal().await?;
        let _: NetFault = net.partition([&nodes[..1], &nodes[1..]]).await?;
        let _: NetFault = net.cut(net.client(), [&nodes[0], &nodes[2]]).one_way().port(7000).await?;
        let link: Link = net.link(&nodes, nodes.to_vec()).delay(Duration::from_millis(2));
        link.jitter(Duration::from_millis(1)).loss(0.1).duplicate(0.1).reorder(0.1).rate(125_000_u64).await?;
        assert_eq!(net.reset(nodes[0].clone(), &nodes[1..]).await?, 0_usize);
        let () = net.heal().await?;
        Ok(())
    }

    #[peer_test(network)]
    async fn addresses(net: Net) -> peer::Result {
        let (current, seed): (Option<Net>, u64) = (Net::current(), net.seed());
        assert_eq!(current.unwrap().seed(), seed);
        let reserved: Endpoint = net.reserve()?;
        let node = ct_peer!({ network: reserved }).await?;
        assert_eq!(net.endpoint(&node)?, reserved);
        let (ip, address, name): (IpAddr, SocketAddr, String) = (reserved.ip(), reserved.addr(7), reserved.host_name());
        assert_eq!((ip, address, &*name), (node.ip(), node.addr(7), "n1"));
        assert!(ip.to_string().starts_with("198.19."));
        assert!(ct_peer!({ network: None }).await?.ip().is_loopback());
        let forwarded: SocketAddr = net.forward(&node, 7000).await?;
        assert!(forwarded.ip().is_loopback());
        Ok(())
    }

    #[peer_group(network, sequence)]
    mod shared {
        use super::*;

        #[init_per_group]
        async fn start(net: Net) -> peer::Result<Peer> {
            Ok(peer::start_link(StartOptions::new().network(Some(net.reserve()?))).await?)
        }

        #[peer_test]
        async fn joins_the_network_of_its_group(node: &Peer, net: Net) -> peer::Result {
            assert_eq!(net.endpoint(node)?.ip(), node.ip());
            Ok(())
        }
    }
}

fn _link(link: Link) -> Pin<Box<dyn Future<Output = Result<NetFault, Error>> + Send>> {
    link.into_future()
}

/// Users can write functions that take any side, and spawn them.
fn _sides(net: Net, node: Peer) -> impl Future<Output = Result<NetFault, Error>> + Send + 'static {
    async fn isolate(net: &Net, side: impl Endpoints) -> Result<NetFault, Error> {
        net.isolate(side).await
    }
    async move {
        let other: Net = Net::create().await?;
        other.reset(&node, net.client()).await?;
        other.partition(vec![vec![node.clone()]]).await?.heal().await?;
        other.forward(&node, 7).await?;
        other.heal().await?;
        isolate(&net, node).await
    }
}
