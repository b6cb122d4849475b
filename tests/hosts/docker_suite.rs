//! The Docker example of OTP's manual: nodes in two containers form a cluster. They learn of each
//! other by their control connections alone.

use std::net::{SocketAddr, ToSocketAddrs};
use std::process::Command;

use peer::prelude::*;

use crate::docker::Image;

#[path = "../../examples/gossip/node.rs"]
#[allow(dead_code, reason = "the example uses the rest of it")]
mod node;

/// A network of its own.
struct Network(String);

impl Network {
    fn new() -> Self {
        let network = Self(peer::random_name("peer-net"));
        assert!(
            Command::new("docker")
                .args(["network", "create", &network.0])
                .output()
                .unwrap()
                .status
                .success()
        );
        network
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let _ = Command::new("docker")
            .args(["network", "rm", &self.0])
            .output();
    }
}

/// Joins the cluster at the address of this container. Docker gives it the name of its host.
#[remote]
async fn join(seeds: Vec<SocketAddr>) -> Result<SocketAddr, String> {
    let host =
        std::fs::read_to_string("/proc/sys/kernel/hostname").map_err(|error| error.to_string())?;
    let mut addresses = (host.trim(), 7280)
        .to_socket_addrs()
        .map_err(|error| format!("{host}: {error}"))?;
    node::join_at(addresses.next().ok_or("no address")?, seeds).await
}

#[peer_group]
mod manual {
    use super::*;

    /// They outlive the containers.
    #[init_per_group]
    async fn init_per_group() -> peer::Result<(Image, Network)> {
        Ok((Image::empty()?, Network::new()))
    }

    #[peer_test]
    async fn two_containers_form_a_cluster((image, network): &(Image, Network)) -> peer::Result {
        let host = || {
            image
                .name()
                .parse::<Host>()
                .unwrap()
                .args(["--network", &network.0])
        };
        let (one, two) = tokio::try_join!(ct_peer!({ on: host() }), ct_peer!({ on: host() }))?;
        let first = one.call(join, (Vec::new(),)).await??;
        two.call(join, (vec![first],)).await??;
        let mut both = [one.node(), two.node()];
        both.sort();
        for node in [&one, &two] {
            let seen = node
                .call(node::live_members, (2,))
                .timeout(Duration::from_secs(30))
                .await?;
            assert_eq!(seen, both, "as {} sees it", node.node());
        }
        Ok(())
    }
}
