//! Where a node accepts connections.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use tokio::net::TcpListener;

use super::connect;

/// What the flags of `erl` say about it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listen {
    /// `-dist_listen false`.
    pub(crate) is_off: bool,
    /// `inet_dist_use_interface`.
    pub(crate) interface: Option<IpAddr>,
    /// `inet_dist_listen_min` and `inet_dist_listen_max`.
    pub(crate) ports: Option<RangeInclusive<u16>>,
    /// `-erl_epmd_port`: the port of all nodes, which then need no EPMD.
    pub(crate) node_port: Option<u16>,
}

impl Listen {
    /// Listens on the first free port. A node whose `host` is on the loopback interface stays there by default.
    pub(super) async fn bind(&self, host: &str) -> io::Result<TcpListener> {
        // A host that does not resolve here may do so elsewhere.
        let loopback = connect::address(host).await.ok().filter(IpAddr::is_loopback);
        let ip = self.interface.or(loopback).unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let ports = self.node_port.map(|port| port..=port).or_else(|| self.ports.clone()).unwrap_or(0..=0);
        for port in ports.clone() {
            match TcpListener::bind((ip, port)).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                bound => return bound,
            }
        }
        Err(io::Error::other(format!("{ip} has no free port from {} to {}", ports.start(), ports.end())))
    }
}
