//! The Docker example of OTP's manual: nodes in two containers form a cluster. They learn of each
//! other by their control connections alone.

use std::net::{SocketAddr, ToSocketAddrs};
use std::process::Command;

use peer::prelude::*;

use crate::docker::Image;

#[path = "../../examples/gossip/member.rs"]
#[allow(dead_code, reason = "the example uses the rest of it")]
mod member;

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
async fn join(seeds: Vec<SocketAddr>) -> peer::Result<chitchat::ChitchatHandle> {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname")?;
    let mut addresses = (host.trim(), 7280).to_socket_addrs()?;
    member::start_at(addresses.next().ok_or("no address")?, seeds).await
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
        let first = one.hold(Vec::new(), join).await?;
        let address = first.with((), async |it, ()| it.chitchat_id().gossip_advertise_addr);
        let second = two.hold(vec![address.await?], join).await?;

        let mut both = vec![one.node(), two.node()];
        both.sort();
        let members = [first, second];
        let seen = members.agree(Duration::from_secs(30), 2, member::sees);
        assert_eq!(seen.await?, Some(both));
        Ok(())
    }
}
