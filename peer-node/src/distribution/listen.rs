//! Where a node accepts connections.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use tokio::net::TcpListener;

use super::connect;

/// The listening options of a node, as set by the flags of `erl`.
#[derive(Clone, Debug, Default)]
pub struct ListenOptions {
    /// True if the node does not listen for connections, as set by `-dist_listen false`.
    pub is_off: bool,
    /// The address to listen on, from `inet_dist_use_interface`.
    pub interface: Option<IpAddr>,
    /// The range of ports to try, from `inet_dist_listen_min` and `inet_dist_listen_max`.
    pub ports: Option<RangeInclusive<u16>>,
    /// The fixed port that all nodes use, from `-erl_epmd_port`. Such nodes need no EPMD.
    pub(crate) node_port: Option<u16>,
}

impl ListenOptions {
    /// Listens on the first free port. If `host` resolves to a loopback address, the node listens
    /// only on that address by default.
    pub(super) async fn bind(&self, host: &str) -> io::Result<TcpListener> {
        // A failed lookup is not an error, because other machines may be able to resolve the host
        // name.
        let loopback = connect::resolve_host(host)
            .await
            .ok()
            .filter(IpAddr::is_loopback);
        let ip = self
            .interface
            .or(loopback)
            .unwrap_or(Ipv4Addr::UNSPECIFIED.into());

        let ports = match (self.node_port, &self.ports) {
            (Some(port), _) => port..=port,
            (None, Some(ports)) => ports.clone(),
            // With port 0, the kernel chooses a free port.
            (None, None) => 0..=0,
        };
        for port in ports.clone() {
            match TcpListener::bind((ip, port)).await {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                result => return result,
            }
        }

        Err(io::Error::other(format!(
            "{ip} has no free port from {} to {}",
            ports.start(),
            ports.end()
        )))
    }
}
