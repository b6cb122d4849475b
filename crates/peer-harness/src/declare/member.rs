//! Describes a node of a test before the node starts.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use peer_node::api::ip;
use peer_node::diag::error::Error;
use peer_runtime::options::{Endpoint, NamedPorts, StartOptions};
use peer_runtime::scope::{self, Scope};

/// Describes a node of a `#[peer_test]` before the node starts. A start option that is written as a
/// closure receives a `Member` as its argument, and so does the closure of
/// [`cluster`](crate::cluster()).
///
/// Needs the feature `test`.
///
/// The closure can use `?`, for example to write a configuration file into `peer::priv_dir()?`.
/// With `ready = |node| Ready::Tcp(node.port("raft"))`, the start of each node waits for that
/// node's own port.
///
/// ```test_harness,no_run
/// use peer::prelude::*;
/// fn seeds(node: &peer::Member) -> String {
///     node.all()
///         .map(|member| format!("127.0.0.1:{}", member.port("raft")))
///         .collect::<Vec<_>>()
///         .join(",")
/// }
/// #[peer_test(nodes = 3, program = "mydb", ports = ["raft"],
///     args = |node| ["--id", node.rank(), "--port", node.port("raft"), "--seeds", seeds(node)])]
/// async fn forms_a_cluster(nodes: Nodes) {
///     assert_ne!(nodes[0].port("raft"), nodes[1].port("raft"));
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Member {
    rank: usize,
    /// The ports of all nodes, by rank.
    ports: Arc<[NamedPorts]>,
    /// The network endpoints of all nodes, by rank. They are `None` if the test has no network.
    endpoints: Arc<[Option<Endpoint>]>,
}

impl Member {
    /// Creates the descriptions of `count` nodes, and leases their ports and addresses for the
    /// current scope.
    pub(crate) fn reserve_all(
        count: usize,
        port_names: &[&str],
        scope: &Scope,
    ) -> Result<Vec<Self>, Error> {
        let endpoints = (0..count)
            .map(|_| scope.network().reserve_endpoint())
            .collect::<Result<_, _>>()?;
        let ports = (0..count)
            .map(|_| Self::lease_ports(port_names))
            .collect::<Result<_, _>>()?;

        let first = Self {
            rank: 0,
            ports,
            endpoints,
        };
        Ok(first.all().collect())
    }

    /// Leases one port for each name.
    fn lease_ports(names: &[&str]) -> Result<NamedPorts, Error> {
        let mut ports = Vec::new();
        for &name in names {
            ports.push((name.to_owned(), scope::free_port()?));
        }
        Ok(NamedPorts(ports))
    }

    /// Returns this node's index in [`Nodes`](peer_runtime::Nodes), starting at 0.
    pub fn rank(&self) -> usize {
        self.rank
    }

    /// Returns the port that was leased for this node under `name`. After the start,
    /// [`Peer::port`](peer_runtime::Peer::port) returns the same port.
    ///
    /// # Panics
    /// If `name` is not listed in the `ports` of the test or the cluster.
    #[track_caller]
    pub fn port(&self, name: &str) -> u16 {
        self.ports().get(name)
    }

    /// Returns this node's IP address in the test's `network`, or this machine's address if the
    /// test has no network. A node on another host has no address before it starts: use
    /// [`Peer::ip`](peer_runtime::Peer::ip) for such a node.
    pub fn ip(&self) -> IpAddr {
        self.endpoint()
            .map_or_else(ip::own, |endpoint| endpoint.ip())
    }

    /// Returns the socket address that consists of this node's [`ip`](Self::ip) and `port`.
    pub fn addr(&self, port: u16) -> SocketAddr {
        (self.ip(), port).into()
    }

    /// Returns all nodes of the test or the cluster in rank order, including this node.
    pub fn all(&self) -> impl Iterator<Item = Self> {
        (0..self.ports.len()).map(|rank| Self {
            rank,
            ..self.clone()
        })
    }

    /// Puts this node's ports before those in `options`. Also sets the node's endpoint, unless the
    /// options already say which network to use.
    pub(crate) fn add_ports_and_endpoint(&self, mut options: StartOptions) -> StartOptions {
        options.ports.0.splice(..0, self.ports().0.iter().cloned());
        if options.network.is_none()
            && let Some(endpoint) = self.endpoint()
        {
            // The outer `Some` marks the option as set. An inner `None` would mean "no network".
            options.network = Some(Some(endpoint));
        }
        options
    }

    fn endpoint(&self) -> Option<Endpoint> {
        self.endpoints[self.rank]
    }

    fn ports(&self) -> &NamedPorts {
        &self.ports[self.rank]
    }
}
