//! This process as a node in a cluster. It routes signals between Erlang processes, both local and
//! remote.
//!
//! A *signal* is anything that one Erlang process sends to another: a message, a link, an exit and
//! so on. It consists of a control message and a payload. `attempt` is the number of one try to
//! connect to a node; a later try can replace it as the *current* one.

use std::collections::VecDeque;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use peer_base::util::buffers;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::background_sends::BackgroundSends;
use super::connect::{self, connect_error};
use super::connection::{DisconnectReason, DistConnection};
use super::control::{self, DistMessage, DistSpawnRequest, PidOrName};
use super::encoded::atom;
use super::functions::{ErpcKind, ErpcRequest, RpcCall, RpcHandler, RpcResponder, SpawnTask};
use super::handshake::{CapabilityFlags, DistIdentity};
use super::node_monitor::{NodeChange, NodeEvent, NodeMonitor};
use super::process_table::{ErlangProcessTable, InboxEvent, OutgoingSignal};
use super::remote_nodes::{ConnectAction, RemoteNodes};
use super::{epmd, socket};
use crate::diag::error::{DetailedKind, Error};
use crate::term::{Atom, Pid};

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
    pub(super) background_sends: Mutex<BackgroundSends>,
    /// The other nodes that are connected or connecting.
    remote_nodes: Mutex<RemoteNodes>,
    functions: Box<dyn RpcHandler>,
    monitors: Mutex<Vec<UnboundedSender<NodeChange>>>,
}

impl LocalNode {
    /// Creates the node. The closure `functions` receives a weak reference to the new node, and
    /// returns the functions that the node serves.
    pub(super) fn new(
        identity: DistIdentity,
        lookup: epmd::PortLookup,
        ticktime: Duration,
        functions: impl FnOnce(Weak<Self>) -> Box<dyn RpcHandler>,
    ) -> Arc<Self> {
        let processes = ErlangProcessTable::new(identity.name.clone(), identity.creation);
        Arc::new_cyclic(|this| Self {
            identity,
            lookup,
            ticktime,
            processes: Mutex::new(processes),
            user_pid: OnceLock::new(),
            background_sends: Mutex::default(),
            remote_nodes: Mutex::default(),
            functions: functions(Weak::clone(this)),
            monitors: Mutex::default(),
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

        let action = self.remote_nodes.lock().begin_outgoing(node);
        let result_rx = match action {
            ConnectAction::AlreadyConnected => return Ok(()),
            ConnectAction::Wait(result_rx) => result_rx,
            ConnectAction::Dial(attempt, result_rx) => {
                let this = Arc::clone(self);
                let node = node.clone();
                io_thread::spawn(async move { this.dial(&node, attempt).await });
                result_rx
            }
        };

        // The sender is dropped without a result only when this node is closed.
        result_rx.await.unwrap_or_else(|_| {
            let message = "this process has stopped its own node";
            Err(connect_error(
                node,
                DetailedKind::NoConnection(None),
                message,
            ))
        })
    }

    /// Makes an outgoing attempt to connect. After a success, serves the connection until it ends.
    async fn dial(self: Arc<Self>, node: &Atom, attempt: u64) {
        let deadline = Deadline::after(HANDSHAKE_TIMEOUT);
        let handshake = connect::dial(
            &self.identity,
            &self.remote_nodes,
            node,
            attempt,
            self.lookup,
        );

        let error = match io_thread::within(deadline, handshake).await {
            Some(Ok(Some((stream, capabilities)))) => {
                self.serve_connection(node, attempt, stream, capabilities)
                    .await;
                return;
            }
            Some(Err(error)) => error,
            // The other node is connecting to this node at the same time, and its attempt has
            // priority.
            Some(Ok(None)) => {
                // If that attempt arrives meanwhile, it replaces this one, and `fail_attempt`
                // ignores the error.
                deadline.wait().await;
                connect_error(
                    node,
                    DetailedKind::Timeout,
                    "the other node announced its own connection to this node, but never connected",
                )
            }
            None => {
                let message = format!(
                    "the handshake took longer than {}",
                    timeouts::format_duration(HANDSHAKE_TIMEOUT)
                );
                connect_error(node, DetailedKind::Timeout, message)
            }
        };
        self.remote_nodes.lock().fail_attempt(node, attempt, &error);
    }

    /// Accepts the connection of another node, and serves it until it ends.
    pub(super) async fn accept(self: Arc<Self>, stream: TcpStream) {
        let deadline = Deadline::after(HANDSHAKE_TIMEOUT);
        let handshake = connect::accept(&self.identity, &self.remote_nodes, stream);
        let Some(Ok(Some(accepted))) = io_thread::within(deadline, handshake).await else {
            // The handshake has timed out, has failed, or has refused the node.
            return;
        };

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
                let error = connect_error(node, DetailedKind::Io, error.to_string());
                self.remote_nodes.lock().fail_attempt(node, attempt, &error);
                return;
            }
        };
        let is_registered = self.register_connection(node, attempt, &connection);
        if !is_registered {
            return;
        }

        let this = Arc::clone(&self);
        let handle_frame = move |frame: &[u8]| this.handle_frame(frame);
        let probe = || self.probe(node);
        let reason = connection.serve(self.ticktime, probe, handle_frame).await;

        self.close_connection(node, Some(&connection), &reason);
    }

    /// Makes `connection` the current one to `node`, and reports the node as up. Returns false if
    /// `attempt` is no longer the current attempt.
    fn register_connection(
        &self,
        node: &Atom,
        attempt: u64,
        connection: &Arc<DistConnection>,
    ) -> bool {
        if self.remote_nodes.lock().is_current(node, attempt) {
            // An old connection to this node may still be recorded. The other node has already
            // given it up, so close it.
            self.disconnect(node, "the node has connected again");
        }

        // `disconnect` takes this lock itself, so it was free until now. Another attempt may have
        // become current meanwhile, which is why `complete_attempt` checks again.
        let mut remote_nodes = self.remote_nodes.lock();
        let is_registered = remote_nodes.complete_attempt(node, attempt, connection);
        if is_registered {
            self.notify_monitors(&NodeChange {
                event: NodeEvent::Up(node.clone()),
                was_silent: false,
            });
        }
        is_registered
    }

    /// Handles a frame from another node. Returns whether the frame is valid.
    fn handle_frame(self: &Arc<Self>, frame: &[u8]) -> bool {
        let Ok(message) = control::decode(frame) else {
            return false;
        };
        // `None` is a valid message that concerns no local process.
        if let Some((control, payload)) = message {
            let replies = self.receive(control, payload);
            self.route(replies);
        }
        true
    }

    /// Checks that `node` is alive by monitoring a name that is not registered there. A live node
    /// answers such a monitor request at once.
    fn probe(self: &Arc<Self>, node: &Atom) {
        let Some(from) = self.user_pid.get().cloned() else {
            return;
        };

        let reference = self.processes.lock().new_reference();
        let monitor = DistMessage::Monitor {
            from,
            item: PidOrName::Name(Atom::new("$peer_probe")),
            reference,
        };
        self.route_to(node, monitor, Vec::new());
    }

    /// Closes the connection to a node. Returns whether there was one.
    pub(super) fn disconnect(&self, node: &Atom, reason: &str) -> bool {
        let any_connection = None;
        self.close_connection(
            node,
            any_connection,
            &DisconnectReason::Other(reason.to_owned()),
        )
    }

    /// Closes the connection to `node`. If `expected` holds a connection, does nothing unless that
    /// connection is still the current one to `node`. Returns whether a connection was closed. Node
    /// monitors, and local processes with links or monitors to that node, are notified.
    fn close_connection(
        &self,
        node: &Atom,
        expected: Option<&Arc<DistConnection>>,
        reason: &DisconnectReason,
    ) -> bool {
        let connection = {
            let mut remote_nodes = self.remote_nodes.lock();
            let Some(connection) = remote_nodes.take_connection(node, expected) else {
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

    /// Sends an event to all node monitors, and forgets those that were dropped. The caller must
    /// hold the `remote_nodes` lock, so that each monitor sees every change exactly once.
    fn notify_monitors(&self, change: &NodeChange) {
        let mut monitors = self.monitors.lock();
        for monitor in monitors.iter() {
            // The send fails only if the monitor was dropped.
            let _ = monitor.send(change.clone());
        }
        monitors.retain(|monitor| !monitor.is_closed());
    }

    /// Delivers each message to its destination node, and also routes any replies that this node
    /// generates.
    pub(super) fn route(self: &Arc<Self>, signals: Vec<OutgoingSignal>) {
        let mut pending = VecDeque::from(signals);
        while let Some(signal) = pending.pop_front() {
            if signal.node == self.identity.name {
                let replies = self.receive(signal.control, signal.payload);
                pending.extend(replies);
                continue;
            }

            let result = self.send_to_remote(&signal);
            buffers::recycle(signal.payload);
            // A link, monitor or spawn that cannot be sent fails as if the remote process had
            // exited. Other signals are lost silently, as in Erlang.
            if let Err(reason) = result
                && let Some(exit) = signal.control.reply_if_unreachable()
            {
                let replies = self.receive(exit, atom(reason));
                pending.extend(replies);
            }
        }
    }

    /// Routes a single message to `node`.
    pub(super) fn route_to(self: &Arc<Self>, node: &Atom, control: DistMessage, payload: Vec<u8>) {
        self.route(vec![OutgoingSignal {
            node: node.clone(),
            control,
            payload,
        }]);
    }

    /// Queues a signal on the connection to its node. The error is the exit reason for the link or
    /// monitor that the signal was to create.
    fn send_to_remote(&self, signal: &OutgoingSignal) -> Result<(), &'static str> {
        const NO_CONNECTION: &str = "noconnection";

        let connection = self.connection(&signal.node).ok_or(NO_CONNECTION)?;
        let is_spawn = matches!(signal.control, DistMessage::Spawn(_));
        if is_spawn && !connection.capabilities.has(CapabilityFlags::SPAWN) {
            return Err("notsup");
        }

        let head = signal
            .control
            .encode_frame_head(&signal.payload, connection.capabilities)
            .ok_or(NO_CONNECTION)?;
        let is_queued = match signal.control {
            // Hold back a spawn reply, and send it together with the next frame. The result of the
            // spawned function often follows within microseconds.
            DistMessage::SpawnReply { .. } => connection.send_with_next(&head, &signal.payload),
            _ => connection.send(&head, &signal.payload),
        };
        if is_queued {
            Ok(())
        } else {
            Err(NO_CONNECTION)
        }
    }

    /// Handles a message for this node, and returns the replies that the caller must route.
    fn receive(self: &Arc<Self>, control: DistMessage, payload: Vec<u8>) -> Vec<OutgoingSignal> {
        match control {
            DistMessage::Spawn(spawn) => {
                self.handle_spawn_request(spawn, payload);
                Vec::new()
            }
            control => self.processes.lock().receive(control, payload),
        }
    }

    /// Handles a spawn request by starting a process that runs one function. The spawn itself
    /// always succeeds. The requester learns the outcome, even invalid arguments, from the exit
    /// reason of the process.
    fn handle_spawn_request(self: &Arc<Self>, spawn: DistSpawnRequest, arguments: Vec<u8>) {
        let task = SpawnTask::new(&spawn, arguments);
        let pid = self.create_spawned_process(&spawn);

        let reply = DistMessage::SpawnReply {
            flags: spawn.reply_flags(),
            request: spawn.request,
            to: spawn.from.clone(),
            result: Ok(pid.clone()),
        };
        self.route_to(&spawn.from.node, reply, Vec::new());

        let Ok(SpawnTask { call, erpc_tag }) = task else {
            self.end_process(&pid, &atom("badarg"));
            return;
        };
        let this = Arc::clone(self);
        let responder = RpcResponder::new(move |outcome| {
            let reason = SpawnTask::encode_exit_reason(erpc_tag, outcome);
            this.end_process(&pid, &reason);
            buffers::recycle(reason);
        });
        self.run_function(call, responder);
    }

    /// Creates the process for a spawn request, with the link and the monitor that it asks for.
    fn create_spawned_process(&self, spawn: &DistSpawnRequest) -> Pid {
        // The process only runs one function, so nothing reads its inbox.
        let (closed_inbox, _) = unbounded_channel();
        let mut processes = self.processes.lock();
        let pid = processes.create(closed_inbox);

        // Act as if the requester had sent these signals, which have no payload. They cause a reply
        // only if the process does not exist, that is, if this node has stopped.
        if spawn.is_linked {
            let link = DistMessage::Link {
                from: spawn.from.clone(),
                to: pid.clone(),
            };
            processes.receive(link, Vec::new());
        }
        if spawn.is_monitored {
            let monitor = DistMessage::Monitor {
                from: spawn.from.clone(),
                item: PidOrName::Pid(pid.clone()),
                reference: spawn.request.clone(),
            };
            processes.receive(monitor, Vec::new());
        }
        pid
    }

    /// Runs a function of this node.
    pub(super) fn run_function(&self, call: RpcCall, responder: RpcResponder) {
        self.functions.run(call, responder);
    }

    /// Ends a process of this node.
    pub(super) fn end_process(self: &Arc<Self>, pid: &Pid, reason: &[u8]) {
        let signals = self.processes.lock().end(pid, reason);
        self.route(signals);
    }

    /// Creates a process of this node, whose events arrive at `inbox`.
    pub(super) fn create_process(&self, inbox: UnboundedSender<InboxEvent>) -> Pid {
        self.processes.lock().create(inbox)
    }

    /// Asks a connected node to spawn the process for a call or a cast. For a call, `caller`
    /// monitors the new process. Without a `group_leader`, the output goes to the `user` process.
    pub(super) fn request_spawn(
        self: &Arc<Self>,
        caller: &Pid,
        node: &Atom,
        erpc: ErpcRequest,
        group_leader: Option<Pid>,
    ) {
        let is_monitored = matches!(erpc.kind, ErpcKind::Call);
        // A reference identifies the request. For a call, it is also that of the monitor.
        let request = if is_monitored {
            self.processes
                .lock()
                .add_monitor(caller, node, PidOrName::NOT_YET_SPAWNED)
        } else {
            self.processes.lock().new_reference()
        };
        let group_leader =
            group_leader.unwrap_or_else(|| self.user_pid.get().unwrap_or(caller).clone());

        let spawn = DistSpawnRequest {
            request,
            from: caller.clone(),
            group_leader,
            module: Atom::new("erpc"),
            function: Atom::new(erpc.kind.function()),
            arity: erpc.kind.arity().into(),
            is_linked: false,
            is_monitored,
        };
        self.route_to(node, DistMessage::Spawn(spawn), erpc.arguments);
    }

    /// Connects to `node` if necessary, and then waits until the connection's send queue has space.
    pub(super) async fn prepare_to_send(self: &Arc<Self>, node: &Atom) -> Result<(), Error> {
        self.connect(node).await?;
        // There is no queue if `node` is this node, or if the connection has just been lost.
        let Some(connection) = self.connection(node) else {
            return Ok(());
        };

        let deadline = Deadline::after(QUEUE_SPACE_TIMEOUT);
        match io_thread::within(deadline, connection.wait_for_space()).await {
            Some(()) => Ok(()),
            None => {
                let limit = timeouts::format_duration(QUEUE_SPACE_TIMEOUT);
                let message = format!("the node has read no message from this process for {limit}");
                Err(
                    Error::new(DetailedKind::Timeout, "sending a message", message)
                        .on(node.as_str()),
                )
            }
        }
    }

    /// Returns the node names that are registered with this node's EPMD.
    pub(super) async fn epmd_names(&self) -> Result<Vec<String>, Error> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.lookup.epmd_port));
        let result = match io_thread::run(epmd::names(address)).await {
            Some(result) => result,
            // The I/O thread has stopped.
            None => Err(std::io::ErrorKind::BrokenPipe.into()),
        };

        result.map_err(|error| {
            let message = format!("{address}: {error}");
            Error::new(DetailedKind::Io, "asking EPMD for its names", message)
        })
    }

    /// Creates a monitor for all nodes, or only for the node `only`. If `only` is another node
    /// and is not connected, the monitor reports it as down at once.
    pub(super) fn monitor_nodes(&self, only: Option<Atom>) -> NodeMonitor {
        let (events_tx, events_rx) = unbounded_channel();
        // Hold the lock to the end, so that no change falls between subscribing and checking.
        let remote_nodes = self.remote_nodes.lock();
        self.monitors.lock().push(events_tx.clone());

        if let Some(node) = &only
            && *node != self.identity.name
            && remote_nodes.connection(node).is_none()
        {
            let event = NodeEvent::Down {
                node: node.clone(),
                reason: "the node is not connected".to_owned(),
            };
            // The send cannot fail, because the receiver `events_rx` still exists.
            let _ = events_tx.send(NodeChange {
                event,
                was_silent: false,
            });
        }
        NodeMonitor {
            only,
            events: events_rx,
        }
    }
}

impl fmt::Debug for LocalNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("name", &self.identity.name)
            .finish_non_exhaustive()
    }
}
