//! A node of a test before its start.

use std::sync::Arc;

use crate::api::options::NamedPorts;
use crate::diag::error::Error;
use crate::scope;

/// A node of a `#[peer_test]` before its start. A start option that is a closure receives it.
///
/// ```no_run
/// use peer::prelude::*;
/// fn seeds(node: &peer::Member) -> String {
///     node.all().map(|member| format!("127.0.0.1:{}", member.port("raft"))).collect::<Vec<_>>().join(",")
/// }
/// #[peer_test(nodes = 3, program = "mydb", ports = ["raft"],
///     args = |node| ["--id", node.rank(), "--port", node.port("raft"), "--seeds", seeds(node)])]
/// async fn forms_a_cluster(nodes: Nodes) {
///     assert_ne!(nodes[0].port("raft"), nodes[1].port("raft"));
/// }
/// # fn main() {}
/// ```
#[derive(Clone, Debug)]
pub struct Member {
    rank: usize,
    /// The ports of all nodes, by rank.
    ports: Arc<[NamedPorts]>,
}

impl Member {
    /// Plans `count` nodes, and leases their ports for the current scope.
    pub(crate) fn plan(count: u32, ports: &[&str]) -> Result<Vec<Self>, Error> {
        let lease = |name: &&str| Ok(((*name).to_owned(), scope::free_port()?));
        let of_one = |_| ports.iter().map(lease).collect::<Result<_, Error>>().map(NamedPorts);
        Ok(Self { rank: 0, ports: (0..count).map(of_one).collect::<Result<_, _>>()? }.all().collect())
    }

    /// Returns its index in [`Nodes`](crate::Nodes), from 0.
    pub fn rank(&self) -> usize {
        self.rank
    }

    /// Returns the port that was leased for it under this name.
    ///
    /// # Panics
    /// If the test's `ports` lack the name.
    #[track_caller]
    pub fn port(&self, name: &str) -> u16 {
        self.ports().get(name)
    }

    /// Returns all nodes of the test by rank, this one included.
    pub fn all(&self) -> impl Iterator<Item = Self> {
        (0..self.ports.len()).map(|rank| Self { rank, ports: Arc::clone(&self.ports) })
    }

    pub(crate) fn ports(&self) -> &NamedPorts {
        &self.ports[self.rank]
    }
}
