//! Uses Erlang distribution, the protocol between Erlang nodes, as the control connection of an
//! Erlang node. The origin acts as an Erlang node itself. One of its Erlang processes plays the
//! role of the control process in OTP's `peer` module.
//!
//! The rest of the origin speaks the same protocol as with any other Erlang node, over one end of a
//! socket pair. A bridge at the other end turns these control messages into calls and messages of
//! the distribution, and writes the replies and the node's own messages back to the socket.
//!
//! Terms are read with a [`Reader`], whose `skip` returns the next whole term, still encoded.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use peer_base::text::unique_name;
use peer_base::util::io_thread::{self, PendingFutures};
use peer_base::util::timeouts::{Deadline, UNLIMITED};
use peer_node::diag::error::Error;
use peer_node::distribution::gen_server::{self, GenServerRequest};
use peer_node::distribution::{
    self, ErlangFunction, InboxEvent, NodeChange, NodeEvent, Process, RpcOutcome,
};
use peer_node::protocol::erlang::term_socket::TermSocket;
use peer_node::term::reader::{DecodeError, Reader};
use peer_node::term::{Atom, Pid, Term, writer};
use tokio::sync::Mutex;

use crate::calls::connection::{ConnectionContext, ConnectionEvent};

/// The type of a node's name. Nodes with different types cannot connect. The host of a long name
/// contains a dot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NameType {
    Short,
    Long,
}

/// An Erlang node that the origin runs, with the settings for which it was started.
struct OriginNode {
    cookie: Option<String>,
    name_type: NameType,
    node: distribution::Node,
}

/// Returns the Erlang node that the origin itself runs for peers whose options name no cluster.
/// There is one such node for each combination of cookie and name type (short or long). The default
/// cookie is random.
pub(super) async fn origin_node(
    cookie: Option<&str>,
    name_type: NameType,
) -> Result<distribution::LocalNodeHandle, Error> {
    static NODES: Mutex<Vec<OriginNode>> = Mutex::const_new(Vec::new());

    let mut nodes = NODES.lock().await;
    for running in nodes.iter() {
        if running.cookie.as_deref() == cookie && running.name_type == name_type {
            return Ok(running.node.handle());
        }
    }

    let node = start_origin_node(cookie, name_type).await?;
    // A handle does not keep the node running, so `NODES` owns the node.
    let handle = node.handle();
    nodes.push(OriginNode {
        cookie: cookie.map(str::to_owned),
        name_type,
        node,
    });
    Ok(handle)
}

async fn start_origin_node(
    cookie: Option<&str>,
    name_type: NameType,
) -> Result<distribution::Node, Error> {
    let host = match name_type {
        NameType::Short => "localhost",
        NameType::Long => "127.0.0.1",
    };
    let name = format!("{}@{host}", unique_name::random_name(None));

    // Disable the timeout for ticks, which are Erlang's heartbeats. These peers run on this
    // machine, so the kernel reports when one exits. A peer that stops sending ticks is merely
    // paused.
    let mut options = distribution::node().name(name).ticktime(UNLIMITED);
    if let Some(cookie) = cookie {
        options = options.cookie(cookie);
    }
    options.start().await
}

/// Forwards control messages between `socket` and an Erlang node, until the socket is closed. The
/// node sends its messages to `process`, whose pid it was given at startup.
pub(super) fn spawn_bridge(
    local_node: distribution::LocalNodeHandle,
    mut process: Process,
    socket: UnixStream,
    context: ConnectionContext,
) -> io::Result<()> {
    let mut socket = TermSocket::new(socket)?;
    let mut node_monitor = local_node.monitor_nodes();

    io_thread::spawn(async move {
        let mut bridge = DistributionBridge {
            local_node: Arc::new(local_node),
            node: None,
            calls: PendingFutures::new(),
        };

        let no_deadline = Deadline::at(None);
        let any_event = |_: &InboxEvent| true;

        // Returning drops `process`, which makes the Erlang node exit.
        loop {
            let has_calls = !bridge.calls.is_empty();
            let to_origin = tokio::select! {
                message = socket.next() => {
                    let Some(message) = message else { return };
                    // A malformed message is ignored.
                    let _ = bridge.handle_origin_message(&process, &message).await;
                    None
                }
                Some(reply) = io_thread::next_completed(&mut bridge.calls), if has_calls => {
                    Some(reply)
                }
                Ok(change) = node_monitor.next_change(UNLIMITED) => {
                    bridge.report_silence(change, &context);
                    None
                }
                event = process.next(no_deadline, any_event) => match event {
                    Some(InboxEvent::Message(message)) => {
                        bridge.handle_node_message(&process, message).await
                    }
                    Some(_) => None,
                    None => return,
                },
            };

            if let Some(message) = to_origin {
                let result = socket.send(&message).await;
                if result.is_err() {
                    return;
                }
            }
        }
    });
    Ok(())
}

struct DistributionBridge {
    local_node: Arc<distribution::LocalNodeHandle>,
    /// The name of the Erlang node, known once the node has started.
    node: Option<Atom>,
    /// The calls in flight. Each future resolves to the encoded reply.
    calls: PendingFutures<Vec<u8>>,
}

impl DistributionBridge {
    /// Reports to the control process that the node has missed its ticks (Erlang's heartbeats). The
    /// origin then kills the node. Without this report, the node would exit with status 0, as if it
    /// had finished normally.
    fn report_silence(&self, change: NodeChange, context: &ConnectionContext) {
        if change.was_silent
            && let NodeEvent::Down { node, reason } = change.event
            && self.node == Some(node)
        {
            let note = format!("lost the control connection: {reason}");
            context.peer.console.note(&note);
            context.report(ConnectionEvent::HeartbeatsMissed);
        }
    }

    /// Handles a message from the Erlang node. A `gen_server` call is answered here, and an unknown
    /// message is dropped. Returns any other message, which is for the origin's end of the socket.
    async fn handle_node_message(
        &mut self,
        process: &Process,
        message: Vec<u8>,
    ) -> Option<Vec<u8>> {
        if let GenServerRequest::Call { from, tag, request } = GenServerRequest::read(&message) {
            let mut answer = Vec::new();
            match Reader::new(request).atom() {
                // The node asks for its group leader, the process that prints its output.
                Ok(name) if name == "group_leader" => process.pid().append(&mut answer),
                // The request is `{starting, Node}`, which OTP 27 and later send.
                _ => writer::atom(&mut answer, "ok"),
            }
            self.local_node
                .send(&from, gen_server::encode_reply(tag, &answer))
                .await;
            return None;
        }

        let mut parts = Reader::new(&message);
        parts.tuple().ok()?;
        match &*parts.atom().ok()? {
            // `{started, Node}`
            "started" => {
                let node_name = parts.atom().ok()?.into_owned();
                self.node = Some(Atom::new(node_name));
                Some(message)
            }
            "io_request" | "message" => Some(message),
            _ => None,
        }
    }

    /// Handles a message from the origin's end of the socket. A call or a cast is dropped if the
    /// node has not started yet. A message with an unknown tag is ignored.
    async fn handle_origin_message(
        &mut self,
        process: &Process,
        message: &[u8],
    ) -> Result<(), DecodeError> {
        let mut parts = Reader::new(message);
        parts.tuple()?;

        match &*parts.atom()? {
            "call" => self.start_call(process, &mut parts)?,
            // `{cast, Module, Function, Arguments}`
            "cast" => {
                let module = parts.atom()?;
                let function = parts.atom()?;
                if let Some(node) = &self.node {
                    let function = ErlangFunction::new(&module, &function);
                    self.local_node.cast(process, node, function, parts.rest());
                }
            }
            // `{message, To, Message}`
            "message" => {
                let to = Term::decode(parts.skip()?)?;
                self.deliver(to, parts.rest().to_vec()).await;
            }
            // `{io_reply, To, Reference, Reply}`, which the recipient gets without `To`.
            "io_reply" => {
                let to = Term::decode(parts.skip()?)?;
                let mut reply = Vec::new();
                writer::tuple(&mut reply, 3);
                writer::atom(&mut reply, "io_reply");
                reply.extend_from_slice(parts.rest());
                self.deliver(to, reply).await;
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads the rest of `{call, Seq, Module, Function, Arguments}`, and adds the call to `calls`.
    fn start_call(&mut self, process: &Process, parts: &mut Reader<'_>) -> Result<(), DecodeError> {
        let Some(node) = self.node.clone() else {
            return Ok(());
        };
        let seq = parts.skip()?.to_vec();
        let module = parts.atom()?.into_owned();
        let function = parts.atom()?.into_owned();
        let arguments = parts.rest().to_vec();

        let local_node = Arc::clone(&self.local_node);
        let group_leader = process.pid().clone();
        self.calls.push(Box::pin(async move {
            let function = ErlangFunction::new(&module, &function);
            let outcome = local_node
                .call(group_leader, &node, function, &arguments, UNLIMITED)
                .await;
            if outcome.as_ref().is_err_and(Error::is_noconnection) {
                // Never reply here: when the node goes down, all its calls are answered with the
                // reason.
                return std::future::pending().await;
            }
            encode_reply(&seq, outcome)
        }));
        Ok(())
    }

    /// Sends a message. A message to a pid of a third node is sent in the background, so that a
    /// slow connection attempt does not delay this peer. The message is dropped if `to` is neither
    /// a pid nor `{Name, Node}`.
    async fn deliver(&mut self, to: Term, message: Vec<u8>) {
        match to {
            Term::Pid(to) if self.node.as_ref() == Some(&to.node) => {
                self.local_node.send(&to, message).await;
            }
            Term::Pid(to) => self.local_node.send_in_background(to, message),
            Term::Tuple(parts) => {
                if let [Term::Atom(name), Term::Atom(node)] = &parts[..] {
                    self.local_node.send_to_name(node, name, message).await;
                }
            }
            _ => {}
        }
    }
}

/// Encodes the reply to a call in the format of OTP's `peer` module: `{reply, Seq, ok, Value}` or
/// `{reply, Seq, Class, {Reason, Stack}}`.
fn encode_reply(seq: &[u8], outcome: Result<RpcOutcome, Error>) -> Vec<u8> {
    let mut reply = Vec::new();
    writer::tuple(&mut reply, 4);
    writer::atom(&mut reply, "reply");
    reply.extend_from_slice(seq);

    match outcome {
        Ok(RpcOutcome::Returned(value)) => {
            writer::atom(&mut reply, "ok");
            reply.extend(value);
        }
        Ok(RpcOutcome::Raised {
            class,
            reason,
            stack,
        }) => {
            writer::atom(&mut reply, class.name());
            writer::tuple(&mut reply, 2);
            reply.extend(reason);
            reply.extend(stack);
        }
        Err(error) => {
            writer::atom(&mut reply, "error");
            writer::tuple(&mut reply, 2);
            writer::binary(&mut reply, error.to_string().as_bytes());
            writer::nil(&mut reply);
        }
    }
    reply
}

/// Returns the value of the `-origin` flag that identifies the process `pid`.
pub(super) fn origin_flag_value(pid: &Pid) -> String {
    BASE64_STANDARD.encode(Term::Pid(pid.clone()).to_binary())
}
