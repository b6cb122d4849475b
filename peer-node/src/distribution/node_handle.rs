//! The crate-internal handle to an Erlang node in this process. The node runs as long as its
//! [`Node`](super::Node) exists.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;

use super::background_sends::WaitingMessage;
use super::control::DistMessage;
use super::epmd::server;
use super::functions::{ErlangFunction, ErpcRequest, RpcOutcome};
use super::local_node::LocalNode;
use super::node_monitor::NodeMonitor;
use super::process::Process;
use super::process_table::OutgoingSignal;
use super::{built_in, call};
use crate::diag::error::Error;
use crate::term::{Atom, Pid, Term};

/// A handle to a node of this process.
#[derive(Clone, Debug)]
pub struct LocalNodeHandle(pub(super) Arc<LocalNode>);

impl PartialEq for LocalNodeHandle {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for LocalNodeHandle {}

impl LocalNodeHandle {
    pub fn name(&self) -> &str {
        self.0.identity.name.as_str()
    }

    /// The part of the name after `@`.
    pub fn host(&self) -> &str {
        self.name().split_once('@').map_or("", |(_, host)| host)
    }

    pub fn cookie(&self) -> &str {
        &self.0.identity.cookie
    }

    pub fn epmd_port(&self) -> u16 {
        self.0.lookup.epmd_port
    }

    /// Makes the shared EPMD also listen on `ip`, so that the cluster can find nodes whose host has
    /// this address.
    pub async fn serve_epmd_on(&self, ip: IpAddr) -> io::Result<()> {
        server::also_listen_on(self.epmd_port(), ip).await
    }

    /// Reports when any other node connects or disconnects.
    pub fn monitor_nodes(&self) -> NodeMonitor {
        self.0.monitor_nodes(None)
    }

    pub fn create_process(&self) -> Process {
        Process::new(Arc::clone(&self.0))
    }

    /// Runs a built-in node function, such as `erlang:nodes/0`, and yields its encoded result.
    /// Returns `None` if the call is not to such a function.
    pub(crate) fn run_node_function(
        &self,
        module: &str,
        function: &str,
        arguments: &[Term],
    ) -> Option<Pin<Box<dyn Future<Output = Vec<u8>> + Send>>> {
        built_in::run_node_function(&self.0, module, function, arguments)
    }

    pub async fn connect(&self, node: &str) {
        // Ignore a failure here: each later operation tries to connect again, and reports its own
        // error.
        let _ = self.0.connect(&Atom::new(node.to_owned())).await;
    }

    /// Calls a function on `node` with an encoded argument list. The function's output goes to
    /// `group_leader`.
    pub async fn call(
        &self,
        group_leader: Pid,
        node: &Atom,
        function: ErlangFunction<'_>,
        arguments: &[u8],
        timeout: Duration,
    ) -> Result<RpcOutcome, Error> {
        call::erpc_call(
            Arc::clone(&self.0),
            Some(group_leader),
            node,
            function,
            arguments,
            timeout,
        )
        .await
    }

    /// Calls a function of a connected node, and does not wait for it. The function's output goes
    /// to `process`.
    pub fn cast(
        &self,
        process: &Process,
        node: &Atom,
        function: ErlangFunction<'_>,
        arguments: &[u8],
    ) {
        let request = ErpcRequest::cast(function, arguments);
        let group_leader = Some(process.pid().clone());
        self.0
            .request_spawn(process.pid(), node, request, group_leader);
    }

    /// Sends an encoded message. As in Erlang, the message is silently lost if its node is
    /// unreachable.
    pub async fn send(&self, to: &Pid, message: Vec<u8>) {
        self.route(&to.node, DistMessage::Send { to: to.clone() }, message)
            .await;
    }

    /// Like [`send`](Self::send), but does not wait for the connection. The messages to one node
    /// keep their order.
    pub fn send_in_background(&self, to: Pid, payload: Vec<u8>) {
        let node = to.node.clone();
        let message = WaitingMessage { to, payload };

        let needs_task = self.0.background_sends.lock().add(message);
        if needs_task {
            io_thread::spawn(self.clone().send_waiting_messages(node));
        }
    }

    async fn send_waiting_messages(self, node: Atom) {
        loop {
            let Some(messages) = self.0.background_sends.lock().take(&node) else {
                return;
            };

            // As in Erlang, the messages are lost if their node is unreachable.
            if let Ok(()) = self.0.prepare_to_send(&node).await {
                for WaitingMessage { to, payload } in messages {
                    self.0.route_to(&node, DistMessage::Send { to }, payload);
                }
            }
        }
    }

    /// Sends an encoded message to a connected node, and waits until it is written or the
    /// connection has ended.
    pub(crate) async fn send_and_flush(&self, to: &Pid, message: Vec<u8>) {
        self.0.route(vec![OutgoingSignal::message(to, message)]);
        if let Some(connection) = self.0.connection(&to.node) {
            connection.flush().await;
        }
    }

    pub async fn send_to_name(&self, node: &Atom, name: &Atom, message: Vec<u8>) {
        // The message needs a sender pid. The process that provides it ends at once.
        let from = self.create_process().pid().clone();
        let control = DistMessage::SendToName {
            from,
            name: name.clone(),
        };
        self.route(node, control, message).await;
    }

    /// Connects to `node` if necessary, and sends a signal. The signal is lost after an error.
    async fn route(&self, node: &Atom, control: DistMessage, payload: Vec<u8>) {
        if let Ok(()) = self.0.prepare_to_send(node).await {
            self.0.route_to(node, control, payload);
        }
    }
}
