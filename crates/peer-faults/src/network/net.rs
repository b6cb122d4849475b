//! The handle through which a test injects network faults.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use peer_node::diag::error::Error;
use peer_runtime::api::options::Endpoint;
use peer_runtime::faults::session::Session;
use peer_runtime::origin::Peer;
use peer_runtime::scope::{self, Scope};
use peer_switch::rule::{Effect, Rule};
use peer_switch::subnet::NODES;

use super::endpoints::Endpoints;
use super::fault::{self, NetFault, Operation};
use super::link::Link;
use crate::switched::session::NetworkSession;

/// The virtual network of a test or a group that is declared with the `network` argument. Requires Linux and the
/// `faults` feature.
///
/// Each peer has its own address and ports. The test reaches the peers with ordinary clients, regardless of cuts
/// between the peers. Faults never affect calls, messages or barriers. Faults accumulate, persist across restarts, and
/// end with their test.
///
/// Many methods take *sides*, which are the sets of nodes that a fault affects. Such a method fails with
/// `is_bad_option`, and changes nothing, if a side is empty or contains a node of another network.
///
/// ```no_run
/// use peer::prelude::*;
/// # async fn put(_: std::net::SocketAddr, _: &str, _: u32) -> peer::Result { Ok(()) }
/// #[peer_test(nodes = 3, network, program = "mydb", ready = Ready::Tcp(8080))]
/// async fn survives(nodes: Nodes, net: peer::Net) -> peer::Result {
///     net.isolate(&nodes[0]).await?;
///     put(nodes[1].addr(8080), "colour", 1).await?;
///     net.heal().await?;
///     Ok(())
/// }
/// # fn main() {}
/// ```
#[derive(Clone)]
pub struct Net {
    scope: Scope,
    session: Arc<NetworkSession>,
}

impl Net {
    /// Creates a network for the current scope. Peers that the scope starts afterwards join this network. Use this
    /// function outside tests, and in tests that can also run without a network.
    ///
    /// A child process can reach the nodes only if it is started by this thread, or by a thread that this thread starts
    /// later. Other processes need [`forward`](Self::forward).
    ///
    /// # Errors
    /// Fails with `is_not_available` if this machine does not allow creating a network, and with `is_bad_option` if the
    /// scope already has a network.
    ///
    /// ```no_run
    /// # async fn test() -> peer::Result {
    /// let net = match peer::Net::create().await {
    ///     Err(error) if error.is_not_available() => peer::skip(error.to_string()),
    ///     net => net?,
    /// };
    /// # Ok(()) }
    /// ```
    pub async fn create() -> Result<Self, Error> {
        let scope = scope::checked("creating a network")?;
        scope.network().create(scope.on_network_lost()).await?;
        Ok(Self::of(scope).expect("the scope has just got a network"))
    }

    /// Returns the network of the current scope, if it has one.
    pub fn current() -> Option<Self> {
        Self::of(scope::scope())
    }

    fn of(scope: Scope) -> Option<Self> {
        let session: Arc<dyn Any + Send + Sync> = scope.network().session().ok()??;
        Some(Self { session: session.downcast().ok()?, scope })
    }

    /// Creates the context for one method call. If a test uses its group's `Net`, the call is attributed to the test
    /// instead of the group.
    fn operation(&self, name: &'static str) -> Operation {
        let current = Self::current().filter(|current| current.client() == self.client());
        let Self { scope, session } = current.unwrap_or_else(|| self.clone());
        Operation { name, scope, session }
    }

    /// Reserves an address for the start option [`network`](peer_runtime::StartOptions::network). See [`Endpoint`].
    ///
    /// # Errors
    /// `is_bad_option` if all 253 addresses are in use.
    pub fn reserve(&self) -> Result<Endpoint, Error> {
        self.operation("reserve").session.reserve()
    }

    /// Returns the endpoint of a peer, so that another peer can be started at the same address.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// let sidecar = ct_peer!({ program: "exporter", network: net.endpoint(&nodes[0])? }).await?;
    /// # Ok(()) }
    /// ```
    pub fn endpoint(&self, peer: &Peer) -> Result<Endpoint, Error> {
        self.operation("endpoint").endpoint(&format!("node `{}`", peer.name()), peer.options().endpoint())
    }

    /// Returns the endpoint of the test itself. A fault affects the test's traffic only if the fault names this
    /// endpoint.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// let for_nodes = std::net::TcpListener::bind(net.client().addr(9000))?;
    /// net.cut(net.client(), &nodes[0]).await?;
    /// # Ok(()) }
    /// ```
    pub fn client(&self) -> Endpoint {
        self.session.client()
    }

    /// Returns the random seed for losses, duplicates and jitter. It is `PEER_SEED` if that is set, and otherwise
    /// chosen at random. A failure report shows the seed.
    pub fn seed(&self) -> u64 {
        self.session.seed()
    }

    /// Cuts `nodes` off from all other nodes, including nodes that start later. The isolated nodes can still reach each
    /// other.
    pub async fn isolate(&self, nodes: impl Endpoints) -> Result<NetFault, Error> {
        let operation = self.operation("isolate");
        let mut sides = operation.hosts(&[nodes.__endpoints()], false)?;
        let (text, isolated) = (format!("isolate: {}", operation.names(&sides, "")), fault::union(&sides));
        sides.push(NODES.filter(|host| !isolated.contains(host)).collect());
        operation.inject(Rule { sides, effect: Effect::cut(), ..Rule::default() }, text, isolated).await
    }

    /// Cuts two or more sides off from each other. A node that is on no side can still reach all nodes. Listing a node
    /// on two sides is an error.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// net.partition([&nodes[..2], &nodes[2..]]).await?;
    /// # Ok(()) }
    /// ```
    pub async fn partition(&self, sides: impl IntoIterator<Item: Endpoints>) -> Result<NetFault, Error> {
        let operation = self.operation("partition");
        let sides: Vec<_> = sides.into_iter().map(|side| side.__endpoints()).collect();
        if sides.len() < 2 {
            return Err(operation.invalid("it needs at least two sides").hint("`isolate` takes one side"));
        }
        let sides = operation.hosts(&sides, false)?;
        let (text, hosts) = (format!("partition: {}", operation.names(&sides, " | ")), fault::union(&sides));
        operation.inject(Rule { sides, effect: Effect::cut(), ..Rule::default() }, text, hosts).await
    }

    /// Places `nodes` in a ring, and cuts each node off from all but its `reach` nearest neighbours on either side.
    pub(crate) async fn ring(&self, nodes: &[Peer], reach: usize) -> Result<NetFault, Error> {
        let operation = self.operation("ring");
        let sides = operation.hosts(&Vec::from_iter(nodes.iter().map(Peer::__endpoints)), false)?;
        let (text, hosts) = (format!("ring: {}", operation.names(&sides, " - ")), fault::union(&sides));
        operation.inject(Rule { sides, ring_reach: reach, effect: Effect::cut(), ..Rule::default() }, text, hosts).await
    }

    /// Silently drops all frames between two sides. See [`Link`] to restrict the cut to one direction or one port.
    pub fn cut(&self, one: impl Endpoints, other: impl Endpoints) -> Link {
        Link::new(self.operation("cut"), [one.__endpoints(), other.__endpoints()], Effect::cut())
    }

    /// Degrades the links between two sides, which may overlap. See [`Link`].
    pub fn link(&self, one: impl Endpoints, other: impl Endpoints) -> Link {
        Link::new(self.operation("link"), [one.__endpoints(), other.__endpoints()], Effect::default())
    }

    /// Resets both ends of each open TCP connection between two sides, even across a cut. Returns the number of
    /// connections that were reset.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// assert!(net.reset(&nodes[0], &nodes).await? > 0);
    /// # Ok(()) }
    /// ```
    pub async fn reset(&self, one: impl Endpoints, other: impl Endpoints) -> Result<usize, Error> {
        let operation = self.operation("reset");
        let sides = operation.hosts(&[one.__endpoints(), other.__endpoints()], true)?;
        let text = format!("reset: {}", operation.names(&sides, " <-> "));
        let (connections, band) = operation.session.reset(Rule { sides, ..Rule::default() }, text).await?;
        operation.scope.add_band(&band);
        Ok(connections)
    }

    /// Ends all faults that this test injected. In a shared network, faults injected by the group's hooks or by other
    /// tests remain.
    ///
    /// An open TCP connection resumes only at its next retransmission. Because TCP backs off, that can take as long as
    /// the cut lasted.
    pub async fn heal(&self) -> Result<(), Error> {
        self.operation("heal").session.heal(None).await
    }

    /// Forwards a loopback port of this machine to a TCP port of `node`, until the test ends. Returns the loopback
    /// address.
    ///
    /// Use it for clients outside the test, such as a browser. Connecting to the returned address succeeds even if the
    /// node's port is closed or cut off.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// println!("open http://{}", net.forward(&nodes[0], 8080).await?);
    /// # Ok(()) }
    /// ```
    pub async fn forward(&self, node: &Peer, port: u16) -> Result<SocketAddr, Error> {
        let operation = self.operation("forward");
        let endpoint = operation.endpoint(&format!("node `{}`", node.name()), node.options().endpoint())?;
        operation.session.forward(endpoint.addr(port)).await
    }
}

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Net").field("scope", &self.scope.name()).field("seed", &self.seed()).finish_non_exhaustive()
    }
}
