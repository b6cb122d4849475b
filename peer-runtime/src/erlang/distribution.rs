//! Uses Erlang distribution, the protocol between Erlang nodes, as the control connection of an
//! Erlang node. The origin acts as an Erlang node itself. One of its Erlang processes plays the
//! role of the control process in OTP's `peer` module.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use peer_base::util::io_thread::{self, PendingFutures};
use peer_base::util::name;
use peer_base::util::timeouts::{Deadline, UNLIMITED};
use peer_node::diag::error::Error;
use peer_node::distribution::gen_server::{self, GenServerRequest};
use peer_node::distribution::{self, InboxEvent, NodeChange, NodeEvent, Process, RpcOutcome};
use peer_node::protocol::erlang::term_socket::TermSocket;
use peer_node::term::reader::Reader;
use peer_node::term::{Atom, Pid, Term, writer};
use tokio::sync::Mutex;

use crate::calls::connection::{ConnectionContext, ConnectionEvent};

/// Returns the Erlang node that the origin itself runs for peers whose options name no cluster.
/// There is one such node for each combination of cookie and name type (short or long). The default
/// cookie is random.
pub(super) async fn origin_node(
    cookie: Option<&str>,
    is_long: bool,
) -> Result<distribution::LocalNodeHandle, Error> {
    static NODES: Mutex<Vec<(Option<String>, bool, distribution::Node)>> =
        Mutex::const_new(Vec::new());
    let mut nodes = NODES.lock().await;
    if let Some((.., node)) = nodes
        .iter()
        .find(|node| (node.0.as_deref(), node.1) == (cookie, is_long))
    {
        return Ok(node.member());
    }
    let name = format!(
        "{}@{}",
        name::random_name(None),
        if is_long { "127.0.0.1" } else { "localhost" }
    );
    let options = cookie.map_or_else(distribution::node, |cookie| {
        distribution::node().cookie(cookie)
    });
    // Disable the timeout for ticks, which are Erlang's heartbeats. These peers run on this
    // machine, so the kernel reports when one exits. A peer that stops sending ticks is merely
    // paused.
    let node = options.name(name).ticktime(UNLIMITED).start().await?;
    let member = node.member();
    nodes.push((cookie.map(str::to_owned), is_long, node));
    Ok(member)
}

/// Forwards control messages between `socket` and an Erlang node, until the socket is closed. The
/// node sends its messages to `process`, whose pid it was given at startup.
pub(super) fn spawn_bridge(
    member: distribution::LocalNodeHandle,
    mut process: Process,
    socket: UnixStream,
    context: ConnectionContext,
) -> io::Result<()> {
    let mut socket = TermSocket::new(socket)?;
    let mut nodes = member.monitor_nodes();
    io_thread::spawn(async move {
        let mut control = DistributionBridge {
            member: Arc::new(member),
            node: None,
            calls: PendingFutures::new(),
        };
        loop {
            let answer = tokio::select! {
                sent = socket.next() => match sent {
                    Some(term) => {
                        control.handle_control_message(&process, &term).await;
                        None
                    }
                    // Returning drops `process`, which makes the Erlang node exit.
                    None => return,
                },
                Some(reply) = io_thread::next_completed(&mut control.calls), if !control.calls.is_empty() => Some(reply),
                Ok(change) = nodes.next_change(UNLIMITED) => {
                    control.report_silence(change, &context);
                    None
                }
                event = process.next(Deadline::at(None), |_| true) => match event {
                    Some(InboxEvent::Message(message)) => control.handle_node_message(&process, message).await,
                    Some(_) => None,
                    None => return,
                },
            };
            if let Some(answer) = answer
                && socket.send(&answer).await.is_err()
            {
                return;
            }
        }
    });
    Ok(())
}

struct DistributionBridge {
    member: Arc<distribution::LocalNodeHandle>,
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
        if let NodeChange {
            event: NodeEvent::Down { node, reason },
            was_silent: true,
        } = change
            && self.node == Some(node)
        {
            context
                .peer
                .console
                .note(&format!("lost the control connection: {reason}"));
            context.report(ConnectionEvent::HeartbeatsMissed);
        }
    }

    /// Handles a message from the Erlang node. Returns the message to forward to the control
    /// process, if any.
    async fn handle_node_message(
        &mut self,
        process: &Process,
        message: Vec<u8>,
    ) -> Option<Vec<u8>> {
        if let GenServerRequest::Call { from, tag, request } = GenServerRequest::read(&message) {
            let mut answer = Vec::new();
            match Reader::new(request).atom() {
                // The node asks for its group leader, the process that prints its output.
                Ok(request) if request == "group_leader" => process.pid().append(&mut answer),
                // The request is `{starting, Node}`, which OTP 27 and later send.
                _ => writer::atom(&mut answer, "ok"),
            }
            self.member
                .send(&from, gen_server::encode_reply(tag, &answer))
                .await;
            return None;
        }
        let mut parts = Reader::new(&message);
        parts.tuple().ok()?;
        match &*parts.atom().ok()? {
            "started" => {
                self.node = Some(Atom::new(parts.atom().ok()?.into_owned()));
                Some(message)
            }
            "io_request" | "message" => Some(message),
            _ => None,
        }
    }

    /// Handles a message from the control process.
    async fn handle_control_message(&mut self, process: &Process, term: &[u8]) -> Option<()> {
        let mut parts = Reader::new(term);
        parts.tuple().ok()?;
        match &*parts.atom().ok()? {
            "call" => {
                let seq = parts.skip().ok()?.to_vec();
                let (module, function) = (
                    parts.atom().ok()?.into_owned(),
                    parts.atom().ok()?.into_owned(),
                );
                let (member, node, arguments) = (
                    Arc::clone(&self.member),
                    self.node.clone()?,
                    parts.rest().to_vec(),
                );
                let leader = process.pid().clone();
                self.calls.push(Box::pin(async move {
                    let outcome = member
                        .call(leader, &node, [&module, &function], &arguments, UNLIMITED)
                        .await;
                    if outcome.as_ref().is_err_and(Error::is_noconnection) {
                        // Never reply here: when the node goes down, all its calls are answered
                        // with the reason.
                        return std::future::pending().await;
                    }
                    encode_reply(&seq, outcome)
                }));
            }
            "cast" => {
                let (module, function) = (
                    parts.atom().ok()?.into_owned(),
                    parts.atom().ok()?.into_owned(),
                );
                self.member.cast(
                    process,
                    self.node.as_ref()?,
                    [&module, &function],
                    parts.rest(),
                );
            }
            "message" => {
                let to = Term::decode(parts.skip().ok()?).ok()?;
                self.deliver(to, parts.rest().to_vec()).await;
            }
            "io_reply" => {
                let to = Term::decode(parts.skip().ok()?).ok()?;
                let mut answer = Vec::new();
                writer::tuple(&mut answer, 3);
                writer::atom(&mut answer, "io_reply");
                answer.extend_from_slice(parts.rest());
                self.deliver(to, answer).await;
            }
            _ => {}
        }
        Some(())
    }

    /// Sends a message. A message to a third node is sent in a separate task, so that a slow
    /// connection attempt does not delay this peer.
    async fn deliver(&mut self, to: Term, message: Vec<u8>) {
        let node = match &to {
            Term::Pid(to) => Some(&to.node),
            _ => self.node.as_ref(),
        };
        let (is_own, member) = (node == self.node.as_ref(), Arc::clone(&self.member));
        let send = async move {
            match to {
                Term::Pid(to) => member.send(&to, message).await,
                // The recipient is a `{Name, Node}` tuple.
                Term::Tuple(parts) => {
                    if let [Term::Atom(name), Term::Atom(node)] = &parts[..] {
                        member.send_to_name(node, name, message).await;
                    }
                }
                _ => {}
            }
        };
        if is_own {
            send.await;
        } else {
            io_thread::spawn(send);
        }
    }
}

/// Encodes the reply to a call in the format of OTP's `peer` module.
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
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    BASE64_STANDARD.encode(Term::Pid(pid.clone()).to_binary())
}
