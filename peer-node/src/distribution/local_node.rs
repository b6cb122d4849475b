//! This process as a node in a cluster. It routes signals between Erlang processes, both local and
//! remote.

use std::collections::VecDeque;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use peer_base::util::buffers;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::connect::{self, connect_error};
use super::connection::{DisconnectReason, DistConnection};
use super::control::{self, DistMessage, DistSpawnRequest, PidOrName};
use super::encoded::atom;
use super::functions::{RpcCall, RpcHandler, RpcResponder, SpawnTask};
use super::handshake::{CapabilityFlags, DistIdentity};
use super::process_table::{ErlangProcessTable, InboxEvent, OutgoingSignal};
use super::remote_nodes::{ConnectAction, RemoteNodes};
use super::{epmd, socket};
use crate::diag::error::{Error, ErrorKind};
use crate::term::{Atom, Pid, Reference};

/// The time limit for connecting to a node. It runs from the first attempt until both sides have
/// proved that they know the cookie. OTP has the same limit.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(7);
/// How long a sender waits for space in the send queue of a node that reads slowly.
const QUEUE_SPACE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct LocalNode {
    pub(super) identity: DistIdentity,
    pub(super) lookup: epmd::PortLookup,
    pub(super) ticktime: Duration,
    /// The processes of this node.
    pub(super) processes: Mutex<ErlangProcessTable>,
    /// The local `user` process, which prints the output of functions that this node calls on other
    /// nodes.
    pub(super) user_pid: OnceLock<Pid>,
    /// The other nodes that are connected or connecting.
    remote_nodes: Mutex<RemoteNodes>,
    functions: Box<dyn RpcHandler>,
    monitors: Mutex<Vec<UnboundedSender<NodeChange>>>,
}

/// An event that says that another node has connected to this node, or has disconnected.
/// [`NodeMonitor`] reports these events.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{self, NodeEvent};
/// # use std::time::Duration;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = erlang::node().start().await?;
/// let other = erlang::node().cookie(node.cookie()).start().await?;
/// let name = other.name().clone();
/// node.connect(name.as_str()).await?;
/// let mut monitor = node.monitor_node(name.as_str());
/// drop(other);
/// let NodeEvent::Down { node, reason } = monitor.next(Duration::from_secs(5)).await? else {
///     panic!()
/// };
/// assert_eq!((node, &*reason), (name, "it closed the connection"));
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeEvent {
    /// A connection to the named node was established. OTP's `nodeup`.
    #[doc(alias = "nodeup")]
    Up(Atom),
    /// The connection to a node is lost. OTP's `nodedown`.
    #[doc(alias = "nodedown")]
    Down {
        /// The full name of the node.
        node: Atom,
        /// A human-readable description of why the connection ended.
        reason: String,
    },
}

/// A [`NodeEvent`], and a flag that says whether the other node timed out. `NodeEvent` itself
/// mentions a time-out only in its `reason` text.
#[derive(Clone, Debug)]
pub struct NodeChange {
    /// The event that [`NodeMonitor::next`] returns.
    pub event: NodeEvent,
    /// Whether the node counts as down because it sent nothing, not even a keep-alive tick, for the
    /// whole ticktime.
    pub was_silent: bool,
}

impl LocalNode {
    /// Creates the node. The closure `functions` receives a weak reference to the new node, and
    /// returns the functions that the node serves.
    pub(super) fn new(
        own: DistIdentity,
        lookup: epmd::PortLookup,
        ticktime: Duration,
        functions: impl FnOnce(Weak<Self>) -> Box<dyn RpcHandler>,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this| {
            let table = Mutex::new(ErlangProcessTable::new(own.name.clone(), own.creation));
            let (peers, monitors) = Default::default();
            let user = OnceLock::new();
            Self {
                identity: own,
                lookup,
                ticktime,
                processes: table,
                user_pid: user,
                remote_nodes: peers,
                functions: functions(this.clone()),
                monitors,
            }
        })
    }

    /// Waits until all queued messages have been written to their connections.
    pub(super) async fn flush(&self) {
        let connections = self.remote_nodes.lock().connections();
        for connection in connections {
            connection.flush().await;
        }
    }

    /// Closes all connections, and ends all processes.
    pub(super) fn close(&self) {
        self.remote_nodes.lock().close();
        self.processes.lock().close();
        self.monitors.lock().clear();
    }

    /// The names of the connected nodes.
    pub(super) fn connected_nodes(&self) -> Vec<Atom> {
        self.remote_nodes.lock().connected_names()
    }

    /// Connects to `node`, unless it is already connected. Gives up after [`HANDSHAKE_TIMEOUT`].
    pub(super) async fn connect(self: &Arc<Self>, node: &Atom) -> Result<(), Error> {
        if *node == self.identity.name {
            return Ok(());
        }
        let next = self.remote_nodes.lock().begin_outgoing(node);
        let waiter = match next {
            ConnectAction::AlreadyConnected => return Ok(()),
            ConnectAction::Wait(waiter) => waiter,
            ConnectAction::Dial(attempt, waiter) => {
                let (this, node) = (self.clone(), node.clone());
                io_thread::spawn(async move { this.dial(&node, attempt).await });
                waiter
            }
        };
        let stopped = || {
            Err(connect_error(
                node,
                ErrorKind::NoConnection(None),
                "this process has stopped its own node",
            ))
        };
        waiter.await.unwrap_or_else(|_| stopped())
    }

    async fn dial(self: Arc<Self>, node: &Atom, attempt: u64) {
        let deadline = Deadline::after(HANDSHAKE_TIMEOUT);
        let dialled = connect::dial(
            &self.identity,
            &self.remote_nodes,
            node,
            attempt,
            self.lookup,
        );
        let error = match io_thread::within(deadline, dialled).await {
            Some(Ok(Some((stream, capabilities)))) => {
                return self
                    .serve_connection(node, attempt, stream, capabilities)
                    .await;
            }
            Some(Err(error)) => error,
            // The other node is connecting to this node at the same time, and its attempt has
            // priority.
            Some(Ok(None)) => {
                deadline.wait().await;
                connect_error(
                    node,
                    ErrorKind::Timeout,
                    "the other node announced its own connection to this node, but never connected",
                )
            }
            None => {
                let what = format!(
                    "the handshake took longer than {}",
                    timeouts::format_duration(HANDSHAKE_TIMEOUT)
                );
                connect_error(node, ErrorKind::Timeout, what)
            }
        };
        self.remote_nodes.lock().fail_attempt(node, attempt, &error);
    }

    /// Accepts the connection of another node.
    pub(super) async fn accept(self: Arc<Self>, stream: TcpStream) {
        let accepted = io_thread::within(
            Deadline::after(HANDSHAKE_TIMEOUT),
            connect::accept(&self.identity, &self.remote_nodes, stream),
        );
        // Ignore incoming connections that do not complete the handshake.
        if let Some(Ok(Some(accepted))) = accepted.await {
            // Ignore a write error: the next read from the connection fails, too.
            let _ = socket::write_message(&accepted.stream, &accepted.acknowledgement).await;
            self.serve_connection(
                &accepted.node,
                accepted.attempt,
                accepted.stream,
                accepted.capabilities,
            )
            .await;
        }
    }

    /// Runs a connection until it ends.
    async fn serve_connection(
        self: Arc<Self>,
        node: &Atom,
        attempt: u64,
        stream: TcpStream,
        capabilities: CapabilityFlags,
    ) {
        let connection = match stream.into_std() {
            Ok(stream) => Arc::new(DistConnection::new(stream, capabilities)),
            Err(error) => {
                return self.remote_nodes.lock().fail_attempt(
                    node,
                    attempt,
                    &connect_error(node, ErrorKind::Io, error.to_string()),
                );
            }
        };
        if self.remote_nodes.lock().is_current(node, attempt) {
            // An old connection to this node may still be recorded. The other node has already
            // given it up, so close it.
            self.disconnect(node, "the node has connected again");
        }
        {
            let mut peers = self.remote_nodes.lock();
            if !peers.complete_attempt(node, attempt, &connection) {
                return;
            }
            self.notify_monitors(&NodeChange {
                event: NodeEvent::Up(node.clone()),
                was_silent: false,
            });
        }
        let this = Arc::clone(&self);
        let receive = move |frame: &[u8]| {
            let received = control::decode(frame);
            if let Ok(Some((control, payload))) = received {
                this.route(this.receive(control, payload));
                return true;
            }
            received.is_ok()
        };
        let reason = connection
            .serve(self.ticktime, || self.probe(node), receive)
            .await;
        self.close_connection(node, Some(&connection), &reason);
    }

    /// Checks that `node` is alive by monitoring a name that is not registered there. A live node
    /// answers such a monitor request at once.
    fn probe(self: &Arc<Self>, node: &Atom) {
        let Some(from) = self.user_pid.get().cloned() else {
            return;
        };
        let (item, reference) = (
            PidOrName::Name(Atom::new("$peer_probe")),
            self.processes.lock().new_reference(),
        );
        let control = DistMessage::Monitor {
            from,
            item,
            reference,
        };
        self.route(vec![OutgoingSignal {
            node: node.clone(),
            control,
            payload: Vec::new(),
        }]);
    }

    /// Closes the connection to a node. Returns whether there was one.
    pub(super) fn disconnect(&self, node: &Atom, reason: &str) -> bool {
        self.close_connection(node, None, &DisconnectReason::Other(reason.to_owned()))
    }

    /// Closes the connection to `node`. If `only` holds a connection, does nothing unless that
    /// connection is still the current one to `node`.
    fn close_connection(
        &self,
        node: &Atom,
        only: Option<&Arc<DistConnection>>,
        reason: &DisconnectReason,
    ) -> bool {
        let connection = {
            let mut peers = self.remote_nodes.lock();
            let Some(connection) = peers.take_connection(node, only) else {
                return false;
            };
            let event = NodeEvent::Down {
                node: node.clone(),
                reason: reason.to_string(),
            };
            self.notify_monitors(&NodeChange {
                event,
                was_silent: matches!(reason, DisconnectReason::Silent(_)),
            });
            connection
        };
        // Close the connection before notifying the processes. Otherwise a signal that they send in
        // response could be queued on this connection, and be lost.
        connection.close();
        self.processes.lock().handle_node_down(node);
        true
    }

    pub(super) fn connection(&self, node: &Atom) -> Option<Arc<DistConnection>> {
        self.remote_nodes.lock().connection(node)
    }

    /// Sends an event to all node monitors. The caller must hold the `peers` lock, so that each
    /// monitor sees every change exactly once.
    fn notify_monitors(&self, change: &NodeChange) {
        self.monitors
            .lock()
            .retain(|monitor| monitor.send(change.clone()).is_ok());
    }

    /// Delivers each message to its destination node, and also routes any replies that this node
    /// generates.
    pub(super) fn route(self: &Arc<Self>, sent: Vec<OutgoingSignal>) {
        let mut left = VecDeque::from(sent);
        while let Some(OutgoingSignal {
            node,
            control,
            payload,
        }) = left.pop_front()
        {
            if node == self.identity.name {
                left.extend(self.receive(control, payload));
                continue;
            }
            let connection = self.connection(&node);
            // Hold back the spawn reply (`SpawnReply`), and send it together with the next frame. The
            // result of the spawned function often follows within microseconds.
            let is_start = matches!(control, DistMessage::SpawnReply { .. });
            let send = if is_start {
                DistConnection::send_with_next
            } else {
                DistConnection::send
            };
            let is_supported = !matches!(control, DistMessage::Spawn(_))
                || connection
                    .as_ref()
                    .is_none_or(|connection| connection.capabilities.has(CapabilityFlags::SPAWN));
            let is_sent = is_supported
                && connection.is_some_and(|connection| {
                    control
                        .encode_frame_head(&payload, connection.capabilities)
                        .is_some_and(|head| send(&connection, &head, &payload))
                });
            buffers::recycle(payload);
            if !is_sent && let Some(answer) = control.reply_if_unreachable() {
                left.extend(self.receive(
                    answer,
                    atom(if is_supported {
                        "noconnection"
                    } else {
                        "notsup"
                    }),
                ));
            }
        }
    }

    fn receive(self: &Arc<Self>, control: DistMessage, payload: Vec<u8>) -> Vec<OutgoingSignal> {
        match control {
            DistMessage::Spawn(spawn) => {
                self.handle_spawn_request(spawn, payload);
                Vec::new()
            }
            control => self.processes.lock().receive(control, payload),
        }
    }

    /// Handles a spawn request by starting a process that runs one function.
    fn handle_spawn_request(self: &Arc<Self>, spawn: DistSpawnRequest, arguments: Vec<u8>) {
        let task = SpawnTask::new(&spawn, arguments);
        let flags = spawn.reply_flags();
        let DistSpawnRequest {
            request,
            from,
            is_linked,
            is_monitored,
            ..
        } = spawn;
        let pid = {
            let mut table = self.processes.lock();
            let pid = table.create(unbounded_channel().0);
            if is_linked {
                table.receive(
                    DistMessage::Link {
                        from: from.clone(),
                        to: pid.clone(),
                    },
                    Vec::new(),
                );
            }
            if is_monitored {
                let (item, reference) = (PidOrName::Pid(pid.clone()), request.clone());
                table.receive(
                    DistMessage::Monitor {
                        from: from.clone(),
                        item,
                        reference,
                    },
                    Vec::new(),
                );
            }
            pid
        };
        let spawned = DistMessage::SpawnReply {
            request,
            to: from.clone(),
            flags,
            result: Ok(pid.clone()),
        };
        self.route(vec![OutgoingSignal::new(&from, spawned, Vec::new())]);
        let Ok(task) = task else {
            return self.end_process(&pid, &atom("badarg"));
        };
        let (call, tag) = task.into_parts();
        let this = self.clone();
        let done = RpcResponder::new(move |outcome| {
            let reason = SpawnTask::encode_exit_reason(tag, outcome);
            this.end_process(&pid, &reason);
            buffers::recycle(reason);
        });
        self.run_function(call, done);
    }

    /// Runs a function of this node.
    pub(super) fn run_function(&self, call: RpcCall, done: RpcResponder) {
        self.functions.run(call, done);
    }

    /// Ends a process of this node.
    pub(super) fn end_process(self: &Arc<Self>, pid: &Pid, reason: &[u8]) {
        let sent = self.processes.lock().end(pid, reason);
        self.route(sent);
    }

    /// Creates a process of this node, whose events arrive at `inbox`.
    pub(super) fn create_process(&self, inbox: UnboundedSender<InboxEvent>) -> Pid {
        self.processes.lock().create(inbox)
    }

    /// Asks a connected node to spawn a process. If `is_monitored` is set, `pid` monitors the new
    /// process.
    pub(super) fn request_spawn(
        self: &Arc<Self>,
        pid: &Pid,
        node: &Atom,
        [module, function]: [&'static str; 2],
        (arity, arguments): (u64, Vec<u8>),
        is_monitored: bool,
        leader: Option<Pid>,
    ) -> Reference {
        let request = {
            let mut table = self.processes.lock();
            if is_monitored {
                table.add_monitor(pid, node, PidOrName::Name(Atom::new("")))
            } else {
                table.new_reference()
            }
        };
        let spawn = DistSpawnRequest {
            request: request.clone(),
            from: pid.clone(),
            group_leader: leader
                .or_else(|| self.user_pid.get().cloned())
                .unwrap_or_else(|| pid.clone()),
            module: Atom::new(module),
            function: Atom::new(function),
            arity,
            is_linked: false,
            is_monitored,
        };
        self.route(vec![OutgoingSignal {
            node: node.clone(),
            control: DistMessage::Spawn(spawn),
            payload: arguments,
        }]);
        request
    }

    /// Connects to `node` if necessary, and then waits until the connection's send queue has space.
    pub(super) async fn prepare_to_send(self: &Arc<Self>, node: &Atom) -> Result<(), Error> {
        self.connect(node).await?;
        if let Some(connection) = self.connection(node)
            && io_thread::within(
                Deadline::after(QUEUE_SPACE_TIMEOUT),
                connection.wait_for_space(),
            )
            .await
            .is_none()
        {
            let what = format!(
                "the node has read no message from this process for {}",
                timeouts::format_duration(QUEUE_SPACE_TIMEOUT)
            );
            return Err(Error::new(ErrorKind::Timeout, "sending a message", what).on(node.as_str()));
        }
        Ok(())
    }

    /// Returns the node names that are registered with this node's EPMD.
    pub(super) async fn epmd_names(&self) -> Result<Vec<String>, Error> {
        let address = SocketAddr::from(([127, 0, 0, 1], self.lookup.epmd_port));
        let names = io_thread::run(async move { epmd::names(address).await }).await;
        let failed = |error| {
            Error::new(
                ErrorKind::Io,
                "asking EPMD for its names",
                format!("{address}: {error}"),
            )
        };
        names
            .unwrap_or_else(|| Err(std::io::ErrorKind::BrokenPipe.into()))
            .map_err(failed)
    }

    /// Creates a monitor for all nodes, or only for the node `only`. If `only` is not connected,
    /// the monitor reports it as down at once.
    pub(super) fn monitor_nodes(&self, only: Option<Atom>) -> NodeMonitor {
        let (monitor, events) = unbounded_channel();
        let peers = self.remote_nodes.lock();
        self.monitors.lock().push(monitor.clone());
        if let Some(node) = only.clone().filter(|node| peers.connection(node).is_none()) {
            let event = NodeEvent::Down {
                node,
                reason: "the node is not connected".to_owned(),
            };
            // Cannot fail: the receiver `events` still exists.
            let _ = monitor.send(NodeChange {
                event,
                was_silent: false,
            });
        }
        NodeMonitor { only, events }
    }
}

impl fmt::Debug for LocalNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("name", &self.identity.name)
            .finish_non_exhaustive()
    }
}

/// Reports when nodes connect and disconnect. [`Node::monitor_node`](super::Node::monitor_node) and
/// [`Node::monitor_nodes`](super::Node::monitor_nodes) create it.
///
/// Needs the feature `erlang`.
///
/// ```no_run
/// use peer::erlang::{self, NodeEvent};
/// # use std::time::Duration;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = erlang::node().start().await?;
/// let mut nodes = node.monitor_nodes();
/// node.connect("store@localhost").await?;
/// assert!(
///     matches!(nodes.next(Duration::from_secs(5)).await?, NodeEvent::Up(name) if name == "store@localhost")
/// );
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct NodeMonitor {
    only: Option<Atom>,
    events: UnboundedReceiver<NodeChange>,
}

impl NodeMonitor {
    /// Waits until a monitored node connects or disconnects.
    ///
    /// # Errors
    /// Fails if no event occurs within `timeout`, or if the local node has stopped.
    pub async fn next(&mut self, timeout: Duration) -> Result<NodeEvent, Error> {
        Ok(self.next_change(timeout).await?.event)
    }

    /// Like [`next`](Self::next), but also returns whether a node went down because it sent nothing
    /// for the whole ticktime.
    #[doc(hidden)]
    pub async fn next_change(&mut self, timeout: Duration) -> Result<NodeChange, Error> {
        let deadline = Deadline::after_unless_debugging(timeout);
        let waited_for = "node event";
        loop {
            let event = io_thread::within(deadline, self.events.recv()).await;
            let event =
                event.ok_or_else(|| Error::timeout("monitoring nodes", timeout, waited_for))?;
            let stopped = || {
                Error::new(
                    ErrorKind::NoConnection(None),
                    "monitoring nodes",
                    "the local node has stopped",
                )
            };
            let change = event.ok_or_else(stopped)?;
            let (NodeEvent::Up(node) | NodeEvent::Down { node, .. }) = &change.event;
            if self.only.as_ref().is_none_or(|only| only == node) {
                return Ok(change);
            }
        }
    }
}
