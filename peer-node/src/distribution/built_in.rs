//! The services that every node provides: `rpc`, `net_adm:ping/1`, and node functions such as
//! `erlang:nodes/0`.
//!
//! Terms are read with a [`Reader`], whose `skip` returns the next whole term, still encoded.

use std::pin::Pin;
use std::sync::{Arc, Weak};

use peer_base::util::io_thread;
use tokio::sync::mpsc::unbounded_channel;

use super::encoded::{atom, list, term, tuple};
use super::functions::{RpcCall, RpcHandler, RpcOutcome, RpcResponder, read_call, rpc_reply};
use super::gen_server::{Caller, GenServerRequest, split_tagged_tuple};
use super::local_node::LocalNode;
use super::ping::ping;
use super::process_table::{InboxEvent, OutgoingSignal};
use crate::term::reader::{DecodeError, Reader};
use crate::term::{Atom, Term};

/// The modules that have built-in node functions.
const BUILT_IN_MODULES: [&str; 3] = ["erlang", "net_adm", "net_kernel"];

/// Serves the built-in node functions, such as `erlang:nodes/0`, and passes all other calls to
/// `fallback`.
pub(super) struct BuiltInFunctions {
    pub(super) local_node: Weak<LocalNode>,
    pub(super) fallback: Arc<dyn RpcHandler>,
}

impl RpcHandler for BuiltInFunctions {
    fn run(&self, call: RpcCall, responder: RpcResponder) {
        let Some(local_node) = self.local_node.upgrade() else {
            // The node is gone. Dropping `responder` ends the call with the reason `killed`.
            return;
        };
        let module = call.module.as_str();

        // Do not decode the arguments of calls to other modules. The arguments may be large, and
        // this code may run on the I/O thread.
        if !BUILT_IN_MODULES.contains(&module) {
            self.fallback.run(call, responder);
            return;
        }
        let Ok(Term::List(arguments)) = Term::decode(&call.arguments) else {
            responder.send(RpcOutcome::error("badarg"));
            return;
        };

        match run_node_function(&local_node, module, call.function.as_str(), &arguments) {
            Some(answer) => {
                io_thread::spawn(async move { responder.send(RpcOutcome::Returned(answer.await)) });
            }
            None => self.fallback.run(call, responder),
        }
    }
}

/// Runs a built-in node function, such as `erlang:nodes/0`, and yields its encoded result. Returns
/// `None` if the call is not to such a function, or if that function does not accept `arguments`.
pub(super) fn run_node_function(
    local_node: &Arc<LocalNode>,
    module: &str,
    function: &str,
    arguments: &[Term],
) -> Option<Pin<Box<dyn Future<Output = Vec<u8>> + Send>>> {
    let answer = match (module, function, arguments) {
        ("erlang", "node", []) => atom(local_node.identity.name.as_str()),
        ("erlang", "is_alive", []) => boolean(true),
        ("erlang", "get_cookie", []) => atom(&local_node.identity.cookie),
        ("net_kernel", "get_net_ticktime", []) => {
            let seconds = Term::new(&local_node.ticktime.as_secs()).ok()?;
            term(&seconds)
        }

        ("erlang", "nodes", []) => {
            let nodes = Term::new(&local_node.connected_nodes()).ok()?;
            term(&nodes)
        }
        ("erlang", "nodes", [kinds]) => {
            let connected = local_node.connected_nodes();
            let nodes = nodes_of_kinds(kinds, &local_node.identity.name, connected)?;
            term(&nodes)
        }

        ("erlang", "disconnect_node", [Term::Atom(node)]) => {
            let was_connected =
                local_node.disconnect(node, "another node requested the disconnect");
            boolean(was_connected)
        }
        ("net_kernel", "connect_node", [Term::Atom(node)]) => {
            return Some(Box::pin(connect_node(Arc::clone(local_node), node.clone())));
        }
        ("net_adm", "ping", [Term::Atom(node)]) => {
            return Some(Box::pin(pong_or_pang(Arc::clone(local_node), node.clone())));
        }
        _ => return None,
    };
    Some(Box::pin(std::future::ready(answer)))
}

async fn connect_node(local_node: Arc<LocalNode>, node: Atom) -> Vec<u8> {
    let result = local_node.connect(&node).await;
    boolean(result.is_ok())
}

async fn pong_or_pang(local_node: Arc<LocalNode>, node: Atom) -> Vec<u8> {
    let has_answered = ping(&local_node, &node).await;
    atom(if has_answered { "pong" } else { "pang" })
}

fn boolean(value: bool) -> Vec<u8> {
    atom(if value { "true" } else { "false" })
}

/// Computes the result of `erlang:nodes/1` for a hidden node. Returns `None` if `kinds` is invalid.
pub fn nodes_of_kinds(kinds: &Term, own_name: &Atom, connected: Vec<Atom>) -> Option<Term> {
    let kinds = match kinds {
        Term::List(kinds) => kinds,
        single_kind => std::slice::from_ref(single_kind),
    };

    let mut includes_self = false;
    let mut includes_connected = false;
    for kind in kinds {
        let kind = kind.get::<Atom>().ok()?;
        match kind.as_str() {
            "this" => includes_self = true,
            "hidden" | "connected" => includes_connected = true,
            "known" => {
                includes_self = true;
                includes_connected = true;
            }
            // All connections of a hidden node are hidden.
            "visible" => {}
            _ => return None,
        }
    }

    let mut nodes = Vec::new();
    if includes_self {
        nodes.push(Term::Atom(own_name.clone()));
    }
    if includes_connected {
        nodes.extend(connected.into_iter().map(Term::Atom));
    }
    Some(Term::List(nodes))
}

/// Starts two servers: `rex`, which answers `rpc`, and `net_kernel`, which answers
/// `net_adm:ping/1`. They share one inbox and one task, because the form of a request shows which
/// of them it is for.
pub(super) fn start_servers(local_node: &Arc<LocalNode>) {
    let (inbox_tx, mut inbox_rx) = unbounded_channel();
    for name in ["rex", "net_kernel"] {
        let pid = local_node.create_process(inbox_tx.clone());
        local_node.processes.lock().register(Atom::new(name), &pid);
    }
    drop(inbox_tx);

    let local_node = local_node.clone();
    io_thread::spawn(async move {
        // The loop ends when the node stops, because only its process table holds the senders.
        while let Some(event) = inbox_rx.recv().await {
            if let InboxEvent::Message(message) = event {
                // A message that is not understood is ignored, as in Erlang.
                let _ = handle_request(&local_node, &message);
            }
        }
    });
}

fn handle_request(local_node: &Arc<LocalNode>, message: &[u8]) -> Result<(), DecodeError> {
    match GenServerRequest::read(message) {
        GenServerRequest::Call { from, tag, request } => {
            let caller = Caller(from, Term::decode(tag)?);
            handle_call(local_node, caller, request)
        }
        GenServerRequest::Cast(request) => handle_cast(local_node, request),
        GenServerRequest::Message(message) => handle_features_request(local_node, message),
    }
}

/// Answers a `gen_server` call to `net_kernel` or `rex`.
fn handle_call(
    local_node: &Arc<LocalNode>,
    caller: Caller,
    request: &[u8],
) -> Result<(), DecodeError> {
    let Some((name, mut parts)) = split_tagged_tuple(request) else {
        return Ok(());
    };

    match name.as_str() {
        // This is the request of `net_adm:ping/1`.
        "is_auth" => send_reply(local_node, &caller, &atom("yes")),
        "call" | "block_call" => {
            let call = read_rpc_call(&mut parts)?;
            let responder = RpcResponder::new({
                let local_node = Arc::clone(local_node);
                move |outcome| send_reply(&local_node, &caller, &rpc_reply(outcome))
            });
            local_node.run_function(call, responder);
        }
        _ => {
            let error = tuple(&[&atom("error"), &atom("notsup")]);
            send_reply(local_node, &caller, &error);
        }
    }
    Ok(())
}

/// Runs the function of an `rpc:cast`, and discards its outcome. Ignores all other casts.
fn handle_cast(local_node: &LocalNode, request: &[u8]) -> Result<(), DecodeError> {
    if let Some((name, mut parts)) = split_tagged_tuple(request)
        && name == "cast"
    {
        let call = read_rpc_call(&mut parts)?;
        local_node.run_function(call, RpcResponder::new(|_outcome| {}));
    }
    Ok(())
}

/// Answers `{From, features_request}`, with which `rpc` finds out whether a node supports `erpc`.
fn handle_features_request(local_node: &Arc<LocalNode>, message: &[u8]) -> Result<(), DecodeError> {
    let mut parts = Reader::new(message);
    parts.tuple()?;
    let Term::Pid(from) = Term::decode(parts.skip()?)? else {
        return Ok(());
    };
    let request = parts.atom()?;

    if request == "features_request" {
        let node_name = atom(local_node.identity.name.as_str());
        let features = list(&[&atom("erpc")]);
        let reply = tuple(&[&atom("features_reply"), &node_name, &features]);
        local_node.route(vec![OutgoingSignal::message(&from, reply)]);
    }
    Ok(())
}

/// Reads the module, function, arguments and group leader of an `rpc` request.
fn read_rpc_call(parts: &mut Reader<'_>) -> Result<RpcCall, DecodeError> {
    // The group leader, which gets the call's output, comes last in the request.
    let mut call = read_call(parts, None)?;
    if let Ok(Term::Pid(leader)) = Term::decode(parts.skip()?) {
        call.group_leader = Some(leader);
    }
    Ok(call)
}

/// Sends an encoded reply to `caller`.
fn send_reply(local_node: &Arc<LocalNode>, caller: &Caller, reply: &[u8]) {
    // The reply needs a sender pid, and any process of this node will do.
    if let Some(sender) = local_node.user_pid.get() {
        local_node.route(vec![caller.reply_message(sender, reply)]);
    }
}
