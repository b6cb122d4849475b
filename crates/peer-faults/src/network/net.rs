//! The handle through which a test injects network faults.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use peer_node::diag::error::Error;
use peer_runtime::facade::faults::ScopeNetworkSession;
use peer_runtime::facade::scope::{self, Scope};
use peer_runtime::{Endpoint, Peer};
use peer_switch::rule::{Effect, MemberSet, Rule};
use peer_switch::subnet::NODE_MEMBERS;

use super::endpoints::Endpoints;
use super::fault::{self, NetFault, Operation, Overlap};
use super::link::Link;
use crate::switched::session::NetworkSession;

/// The virtual network of a test or a group that is declared with the `network` argument. Requires
/// Linux and the `faults` feature.
///
/// Each peer has its own address and ports. The test reaches the peers with ordinary clients,
/// regardless of cuts between the peers. Faults never affect calls, messages or barriers. Faults
/// accumulate, persist across restarts, and end with their test.
///
/// Many methods take *sides*, which are the sets of nodes that a fault affects. Such a method fails
/// with `ErrorKind::BadOption`, and changes nothing, if a side is empty or contains a node of
/// another network.
///
/// ```test_harness,no_run
/// use peer::prelude::*;
/// # async fn put(_: std::net::SocketAddr, _: &str, _: u32) -> peer::Result { Ok(()) }
/// #[peer_test(nodes = 3, network, program = "mydb", ready = Ready::Tcp(8080))]
/// async fn survives(nodes: Nodes, net: peer::Net) -> peer::Result {
///     net.isolate(&nodes[0]).await?;
///     put(nodes[1].addr(8080), "colour", 1).await?;
///     net.heal().await?;
///     Ok(())
/// }
/// ```
///
/// # Addresses
///
/// Every peer that the test starts joins its network, unless it has the start option
/// `network: None`. Faults apply to TCP and UDP, including broadcast and multicast. `Ready::Tcp`,
/// `Ready::Http` and `Ready::Probe` check from inside the node's namespace, so no fault affects
/// them.
///
/// Faults never affect Unix sockets. The test reaches a node's Unix socket if it has a path. An
/// abstract Unix socket is reachable only for the peers at the same address.
///
/// A network has IPv4 only, at most 253 addresses, and no route out. So its peers cannot reach a
/// shared server. Only the peers resolve the host names `n1`, `n2` and so on. They run on this
/// machine: the options `on` and `connection`, and Erlang's `distributed()`, are refused.
///
/// Peers do not inherit `http_proxy`, `https_proxy` and `all_proxy`. They do not use the machine's
/// nscd, not even for user names.
///
/// # Privileges
///
/// Peers have no privileges. If the tests run as root, peers see themselves as the user 65534, and
/// own the files of root but of no other user. So run the tests as the owner of the checkout. In
/// Docker, peers cannot listen below port 1024, and root must keep its default capability
/// `CAP_SETFCAP`.
///
/// The test's thread, and the processes that it starts, cannot use `sudo` or run tests with
/// networks or disks.
///
/// # Half-open connections
///
/// After `kill` or `power_off`, the kernel closes the node's sockets, and the other ends notice at
/// once. A machine that loses power sends nothing, so a client without a time-out hangs. To test
/// that, cut the node off first:
///
/// ```no_run
/// async fn lose_power_silently(nodes: peer::Nodes, net: peer::Net) -> peer::Result {
///     net.isolate(&nodes[0]).await?;
///     net.cut(net.client(), &nodes[0]).await?;
///     nodes[0].power_off().await?; // or `kill`, without `disks`
///
///     // The connections to the node are open and silent. Check here that your clients time out.
///
///     net.reset(&nodes[0], &nodes).await?;
///     net.reset(&nodes[0], net.client()).await?;
///     net.heal().await?;
///     nodes[0].restart().await?;
///     Ok(())
/// }
/// ```
///
/// The resets stand for the rebooted machine, which no longer knows the connections. Unlike that
/// machine, they also reach a client that sends nothing. Reset before you heal, or the other ends
/// may see an orderly close.
///
/// # Groups
///
/// With `#[peer_group(network)]` or `peer::main!(network)`, the tests join the network in which the
/// `init` hook has started its nodes. Hooks and tests can take a `Net`. The faults of the `init`
/// hook last until the group ends. The end of a test heals the faults of that test, and then stops
/// its nodes. Add `sequence` if tests cut shared nodes.
///
/// A test with its own argument `network` gets a separate network. In that test, and on a thread
/// that belongs to no test, a fault that is injected through the group's `Net` lasts until the
/// group ends. Heal it with its [`NetFault`].
///
/// # Clients in the test
///
/// A socket of the test moves into the network when it first connects, binds or sends to an address
/// there, such as one that the cluster advertises. Its duplicates and its epoll registrations move
/// with it. All other sockets stay on your machine. So tests with and without networks can share a
/// runtime, or a TCP client with a pool. They cannot share a UDP socket: it stays in its first
/// network, and no longer reaches your machine. If a thread blocks on a UDP socket before its first
/// datagram is sent, bind that socket to [`client`](Self::client).
///
/// An HTTP client of the test follows the machine's proxy variables. Behind a proxy, add
/// `198.19.0.0/16` to `NO_PROXY`. The report of a failure says if that is missing.
///
/// This works on every thread of the test process, because the feature `faults` defines the symbols
/// `connect`, `bind`, `sendto`, `sendmsg` and `sendmmsg`. Invalid arguments result in the C
/// library's errors. With an address outside the networks, these functions are safe in a signal
/// handler and after `fork`. On a thread with a seccomp filter, they are not cancellation points
/// for `pthread_cancel`. If the executable defines one of these symbols itself, its own function
/// runs, and counts as a direct system call. Such an executable does not build with `lto = "fat"`
/// or a sanitizer.
///
/// For child processes and direct system calls, the test's thread gets a seccomp filter, which the
/// threads and processes that it starts inherit. A thread that is older than the network has no
/// filter, for example a worker of a shared runtime or of `#[tokio::main]`.
///
/// ## Signals
///
/// Signals have their usual effect on the calls that the test process makes through those five
/// functions, unless a preloaded library also overrides them.
///
/// In a child process, and for a direct system call, a signal can cancel the call while the filter
/// holds it, whatever its address. Linux has no way to prevent that, and before version 5.19 it
/// happens more often. If the handler has `SA_RESTART`, as those of Go and tokio do, the kernel
/// repeats the call. Otherwise the call fails with `EINTR` before it has begun. Python then takes a
/// `connect` for successful, and the first `send` fails with `EPIPE`. Set `SA_RESTART`, in Python
/// with `signal.siginterrupt(number, False)`, or start the client as a `program`, which has no such
/// filter.
///
/// ## Clients that cannot join
///
/// Start these clients as a `program`, or let them use [`forward`](Self::forward) for TCP:
///
/// | client | result |
/// |---|---|
/// | a socket that is bound to an address of your machine, or is in another network | `ENETUNREACH` |
/// | a forked child, before `exec`, of a thread without the filter | `ENETUNREACH` |
/// | a child that has cleared `PR_SET_DUMPABLE`, if the test lacks `CAP_SYS_PTRACE` | `EPERM` for a node's address |
/// | another process that the test may not trace | `EPERM`, also for other addresses |
/// | a client on io_uring, or a 32-bit program | uses your machine's routes |
/// | a child process or a direct system call of a thread without the filter | uses your machine's routes |
///
/// Do not give a node's address to a client that uses your machine's routes.
///
/// The test may not trace, for example, a fork of a child that has cleared `PR_SET_DUMPABLE`, a
/// daemon under Yama, or another user's process in a container. `peer` cannot read the addresses
/// that such a process uses. So while a network exists, it refuses each address that has the usual
/// size of an IP address (16, 28 or 128 bytes), and each `sendmsg` and `sendmmsg`.
///
/// # Reports
///
/// The report of a failed test counts the frames of each link. `dropped` counts those that a fault
/// has dropped, and `overload` those for which the switch had no room. The switch holds 32 MiB of
/// delayed frames, and for each sender as much as `net.core.rmem_max` allows, up to 4 MiB.
///
/// The report calls a node by its label, or else by its host name, such as `n2`. `network.txt` in
/// the bundle has only host names. `network.pcapng` has the first 256 bytes of the last 10,000
/// packets.
///
/// # Limits
/// - In Docker, `/sys/class/net` shows the container's interfaces. Where `/proc/sys` is read-only,
///   one address can make about 28,000 connections a minute to one port.
/// - A daemon among the test's children cannot connect after the test process has ended.
/// - Do not close a duplicate of a socket while another thread first connects it. In a child with
///   over 256 descriptors, a duplicate may stay outside the network. With 10,000 descriptors, a
///   `connect` takes milliseconds.
#[derive(Clone)]
pub struct Net {
    scope: Scope,
    session: Arc<NetworkSession>,
}

impl Net {
    /// Creates a network for the current scope. Peers that the scope starts afterwards join this
    /// network. Use this function outside tests, and in tests that can also run without a network.
    ///
    /// A child process can reach the nodes only if it is started by this thread, or by a thread
    /// that this thread starts later. Other processes need [`forward`](Self::forward).
    ///
    /// # Errors
    /// Fails with `ErrorKind::NotAvailable` if this machine does not allow creating a network, and
    /// with `ErrorKind::BadOption` if the scope already has a network.
    ///
    /// ```no_run
    /// # use peer::ErrorKind;
    /// # async fn test() -> peer::Result {
    /// let net = match peer::Net::create().await {
    ///     Err(error) if error.kind() == ErrorKind::NotAvailable => peer::skip(error.to_string()),
    ///     net => net?,
    /// };
    /// # Ok(()) }
    /// ```
    pub async fn create() -> Result<Self, Error> {
        let scope = scope::require_open("creating a network")?;
        scope
            .network()
            .create(scope.network_loss_callback())
            .await?;
        Ok(Self::of_scope(scope).expect("the scope has just got a network"))
    }

    /// Returns the network of the current scope, if it has one.
    pub fn current() -> Option<Self> {
        Self::of_scope(scope::scope())
    }

    fn of_scope(scope: Scope) -> Option<Self> {
        let session: Arc<dyn Any + Send + Sync> = scope.network().session().ok()??;
        Some(Self {
            session: session.downcast().ok()?,
            scope,
        })
    }

    /// Creates the context for one method call. If a test uses its group's `Net`, the call is
    /// attributed to the test instead of the group.
    fn operation(&self, name: &'static str) -> Operation {
        let current = Self::current().filter(|current| current.client() == self.client());
        let Self { scope, session } = current.unwrap_or_else(|| self.clone());
        Operation {
            name,
            scope,
            session,
        }
    }

    /// Reserves an address for the start option [`network`](peer_runtime::StartOptions::network).
    /// See [`Endpoint`].
    ///
    /// # Errors
    /// `ErrorKind::BadOption` if all 253 addresses are in use.
    pub fn reserve(&self) -> Result<Endpoint, Error> {
        self.operation("reserve").session.reserve_endpoint()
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
        self.operation("endpoint").endpoint_of(peer)
    }

    /// Returns the endpoint of the test itself. A fault affects the test's traffic only if the
    /// fault names this endpoint.
    ///
    /// To accept connections from nodes, listen at this endpoint. A listener on `0.0.0.0` stays
    /// outside the network.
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

    /// Returns the random seed for losses, duplicates and jitter. It is `PEER_SEED` if that is set,
    /// and otherwise chosen at random. A failure report shows the seed. It repeats the random
    /// choices of each link, but not the timing of the nodes.
    pub fn seed(&self) -> u64 {
        self.session.seed()
    }

    /// Cuts `nodes` off from all other nodes, including nodes that start later. The isolated nodes
    /// can still reach each other.
    pub async fn isolate(&self, nodes: impl Endpoints) -> Result<NetFault, Error> {
        let operation = self.operation("isolate");
        let mut sides = operation.resolve_sides(&[nodes.__endpoints()], Overlap::Forbidden)?;
        let text = format!("isolate: {}", operation.format_sides(&sides, ""));

        // The other side has all other addresses of nodes, including those that are not yet in use.
        let isolated = fault::union(&sides);
        sides.push(
            NODE_MEMBERS
                .filter(|member| !isolated.contains(member))
                .collect(),
        );
        operation.inject(cut_between(sides), text, isolated).await
    }

    /// Cuts two or more sides off from each other. A node that is on no side can still reach all
    /// nodes. Listing a node on two sides is an error.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// net.partition([&nodes[..2], &nodes[2..]]).await?;
    /// # Ok(()) }
    /// ```
    pub async fn partition(
        &self,
        sides: impl IntoIterator<Item: Endpoints>,
    ) -> Result<NetFault, Error> {
        let operation = self.operation("partition");
        let sides: Vec<_> = sides.into_iter().map(|side| side.__endpoints()).collect();
        if sides.len() < 2 {
            return Err(operation
                .bad_option("it needs at least two sides")
                .hint("`isolate` takes one side"));
        }

        let sides = operation.resolve_sides(&sides, Overlap::Forbidden)?;
        let text = format!("partition: {}", operation.format_sides(&sides, " | "));
        let members = fault::union(&sides);
        operation.inject(cut_between(sides), text, members).await
    }

    /// Places `nodes` in a ring, and cuts each node off from all but its `reach` nearest neighbours
    /// on either side.
    pub(crate) async fn ring(&self, nodes: &[Peer], reach: usize) -> Result<NetFault, Error> {
        let operation = self.operation("ring");
        let sides: Vec<_> = nodes.iter().map(Peer::__endpoints).collect();
        let sides = operation.resolve_sides(&sides, Overlap::Forbidden)?;

        let text = format!("ring: {}", operation.format_sides(&sides, " - "));
        let members = fault::union(&sides);
        let rule = Rule {
            ring_reach: reach,
            ..cut_between(sides)
        };
        operation.inject(rule, text, members).await
    }

    /// Silently drops all frames between two sides. See [`Link`] to restrict the cut to one
    /// direction or one port.
    pub fn cut(&self, one: impl Endpoints, other: impl Endpoints) -> Link {
        Link::new(
            self.operation("cut"),
            [one.__endpoints(), other.__endpoints()],
            Effect::cut(),
        )
    }

    /// Degrades the links between two sides, which may overlap. See [`Link`].
    pub fn link(&self, one: impl Endpoints, other: impl Endpoints) -> Link {
        Link::new(
            self.operation("link"),
            [one.__endpoints(), other.__endpoints()],
            Effect::default(),
        )
    }

    /// Resets both ends of each open TCP connection between two sides, even across a cut. Returns
    /// the number of connections that were reset.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// assert!(net.reset(&nodes[0], &nodes).await? > 0);
    /// # Ok(()) }
    /// ```
    pub async fn reset(&self, one: impl Endpoints, other: impl Endpoints) -> Result<usize, Error> {
        let operation = self.operation("reset");
        let sides = [one.__endpoints(), other.__endpoints()];
        let sides = operation.resolve_sides(&sides, Overlap::Allowed)?;

        let text = format!("reset: {}", operation.format_sides(&sides, " <-> "));
        let rule = Rule {
            sides,
            ..Rule::default()
        };
        let (connections, band) = operation.session.reset(rule, text).await?;
        operation.scope.faults().add_band(&band);
        Ok(connections)
    }

    /// Ends all faults that this test injected. In a shared network, faults injected by the group's
    /// hooks or by other tests remain.
    ///
    /// An open TCP connection resumes only at its next retransmission. Because TCP backs off, that
    /// can take as long as the cut lasted.
    pub async fn heal(&self) -> Result<(), Error> {
        self.operation("heal").session.heal(None).await
    }

    /// Forwards a loopback port of this machine to a TCP port of `node`, until the test ends.
    /// Returns the loopback address.
    ///
    /// Use it for clients outside the network, such as a browser or a peer with `network: None`.
    /// Connecting to the returned address succeeds even if the node's port is closed or cut off.
    ///
    /// ```no_run
    /// # use peer::prelude::*;
    /// # async fn test(nodes: Nodes, net: peer::Net) -> peer::Result {
    /// println!("open http://{}", net.forward(&nodes[0], 8080).await?);
    /// # Ok(()) }
    /// ```
    pub async fn forward(&self, node: &Peer, port: u16) -> Result<SocketAddr, Error> {
        let operation = self.operation("forward");
        let endpoint = operation.endpoint_of(node)?;
        operation.session.forward(endpoint.addr(port)).await
    }
}

fn cut_between(sides: Vec<MemberSet>) -> Rule {
    Rule {
        sides,
        effect: Effect::cut(),
        ..Rule::default()
    }
}

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Net")
            .field("scope", &self.scope.name())
            .field("seed", &self.seed())
            .finish_non_exhaustive()
    }
}
