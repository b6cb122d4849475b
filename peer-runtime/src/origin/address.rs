//! Where a test reaches a peer.

use std::net::IpAddr;

use super::shared::PeerShared;
use crate::ip;

pub(super) fn ip(peer: &PeerShared) -> IpAddr {
    // The start has refused an invalid address.
    let chosen = ip::of_peer(&peer.options).ok().flatten();
    chosen.or_else(|| Some(peer.process.host_address()?.ip)).unwrap_or_else(ip::own)
}

/// Says that loopback does not reach this peer, if that is so.
pub(super) fn loopback_hint(peer: &PeerShared) -> Option<String> {
    peer.process.host_address().filter(|host| host.has_own_loopback)?;
    Some(match ip(peer) {
        ip if ip.is_loopback() => "its host has only its own 127.0.0.1, which no other host reaches".to_owned(),
        ip => format!(
            "its host has its own 127.0.0.1; other hosts reach it at {ip}: use `Peer::addr` and `peer::node::addr`"
        ),
    })
}
