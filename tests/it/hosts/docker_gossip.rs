//! The Docker example of OTP's manual, with Rust nodes: nodes in two containers form a cluster.
//! They learn of each other by their control connections alone.

use std::net::{SocketAddr, ToSocketAddrs};
use std::process::Command;

use peer::prelude::*;
use support::DEADLINE;

use super::images::{Image, docker};

#[path = "../../../examples/gossip/member.rs"]
#[allow(dead_code, reason = "the example uses the rest of it")]
mod member;

/// A Docker network that is removed when this is dropped.
struct Network {
    name: String,
}

impl Network {
    fn create() -> Self {
        // The tests that look for leaked networks ignore this prefix.
        let name = peer::random_name("peer-net");
        docker(&["network", "create", &name]);
        Self { name }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // No failure of this cleanup should fail the test.
        let _ = Command::new("docker")
            .args(["network", "rm", &self.name])
            .output();
    }
}

/// Joins the cluster at the address of this container, to which Docker resolves its host name.
async fn join(seeds: Vec<SocketAddr>) -> peer::Result<chitchat::ChitchatHandle> {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname")?;
    let mut addresses = (host.trim(), 7280).to_socket_addrs()?;
    member::start_at(addresses.next().ok_or("no address")?, seeds).await
}

#[peer_group]
mod manual {
    use super::*;

    /// A hook creates the image and the network, because they must outlive the containers.
    #[init_per_group]
    async fn init_per_group() -> peer::Result<(Image, Network)> {
        Ok((Image::empty()?, Network::create()))
    }

    #[peer_test]
    async fn two_containers_form_a_cluster((image, network): &(Image, Network)) -> peer::Result {
        let host = || image.host().args(["--network", &network.name]);
        let (one, two) = tokio::try_join!(ct_peer!({ on: host() }), ct_peer!({ on: host() }))?;

        let first = one.hold(Vec::new(), join).await?;
        let address = first.with((), async |member, ()| {
            member.chitchat_id().gossip_advertise_addr
        });
        let second = two.hold(vec![address.await?], join).await?;

        let mut both = vec![one.node(), two.node()];
        both.sort();
        let members = [first, second];
        let seen = members.agree(DEADLINE, 2, member::sees).await?;
        assert_eq!(seen, Some(both));
        Ok(())
    }
}
