//! A member of the cluster, which runs inside each peer. `chitchat` neither knows nor needs this
//! crate.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use chitchat::transport::UdpTransport;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion,
    spawn_chitchat,
};
use peer::prelude::*;

/// The member that runs in this process.
static MEMBER: OnceLock<ChitchatHandle> = OnceLock::new();

/// Starts to gossip with the members at `seeds`. Returns the address of this member.
#[remote]
pub(crate) async fn join(seeds: Vec<SocketAddr>) -> Result<SocketAddr, String> {
    let port = peer::free_port().map_err(|error| error.to_string())?;
    join_at(peer::node::addr(port), seeds).await
}

/// Does the same at this address.
pub(crate) async fn join_at(
    address: SocketAddr,
    seeds: Vec<SocketAddr>,
) -> Result<SocketAddr, String> {
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(peer::node::name(), 0, address),
        cluster_id: "example".to_owned(),
        gossip_interval: Duration::from_millis(50),
        listen_addr: address,
        seed_nodes: seeds.iter().map(SocketAddr::to_string).collect(),
        // Declares a member dead when it has been silent eight times as long as usual.
        failure_detector_config: FailureDetectorConfig {
            phi_threshold: 8.0,
            initial_interval: Duration::from_millis(50),
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: Duration::from_secs(60),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    let member = spawn_chitchat(config, Vec::new(), &UdpTransport)
        .await
        .map_err(|error| format!("{error:#}"))?;
    match MEMBER.set(member) {
        Ok(()) => Ok(address),
        Err(_) => Err("this process is a member already".to_owned()),
    }
}

/// Waits until this member sees exactly `count` live ones, itself included, and returns their
/// names.
#[remote]
pub(crate) async fn live_members(count: usize) -> Vec<String> {
    wait_until(|live| live.len() == count).await
}

/// Waits until this member has declared the member `name` dead, and returns the live ones that are
/// left.
#[remote]
pub(crate) async fn declared_dead(name: String) -> Vec<String> {
    wait_until(|live| !live.contains(&name)).await
}

/// Waits until chitchat reports a set of live members that satisfies `wanted`.
async fn wait_until(wanted: impl Fn(&[String]) -> bool) -> Vec<String> {
    let member = MEMBER.get().expect("`join` was called first");
    let mut watcher = member
        .with_chitchat(|chitchat| chitchat.live_nodes_watcher())
        .await;
    loop {
        let live: Vec<String> = watcher
            .borrow_and_update()
            .keys()
            .map(|id| id.node_id.to_string())
            .collect();
        if wanted(&live) {
            return live;
        }
        watcher
            .changed()
            .await
            .expect("chitchat runs as long as this process");
    }
}
