//! The services that every node provides: `rpc`, `net_adm:ping/1`, and node functions such as
//! `erlang:nodes/0`.

use std::pin::Pin;
use std::sync::{Arc, Weak};

use peer_base::util::io_thread;
use tokio::sync::mpsc::unbounded_channel;

use super::control::DistMessage;
use super::encoded::{atom, list, term, tuple};
use super::functions::{RpcCall, RpcHandler, RpcOutcome, RpcResponder, read_call, rpc_reply};
use super::gen_server::{Caller, GenServerRequest, split_tagged_tuple};
use super::local_node::LocalNode;
use super::process_table::{InboxEvent, OutgoingSignal};
use crate::term::reader::{Problem, Reader};
use crate::term::{Atom, Term};

/// Serves the built-in node functions, such as `erlang:nodes/0`, and passes all other calls to
/// `others`.
pub(super) struct BuiltInFunctions {
    pub(super) cluster: Weak<LocalNode>,
    pub(super) fallback: Arc<dyn RpcHandler>,
}

impl RpcHandler for BuiltInFunctions {
    fn run(&self, call: RpcCall, done: RpcResponder) {
        let Some(cluster) = self.cluster.upgrade() else {
            return;
        };
        // Do not decode the arguments of calls to other modules. The arguments may be large, and
        // this code may run on the I/O thread.
        if !["erlang", "net_adm", "net_kernel"].contains(&call.module.as_str()) {
            return self.fallback.run(call, done);
        }
        let arguments = match Term::decode(&call.arguments) {
            Ok(Term::List(arguments)) => arguments,
            _ => return done.send(RpcOutcome::error("badarg")),
        };
        if let Some(answer) = run_node_function(
            &cluster,
            call.module.as_str(),
            call.function.as_str(),
            &arguments,
        ) {
            io_thread::spawn(async move { done.send(RpcOutcome::Returned(answer.await)) });
        } else {
            self.fallback.run(call, done);
        }
    }
}

/// Runs a built-in node function, such as `erlang:nodes/0`, and yields its encoded result. Returns
/// `None` if the call is not to such a function.
pub(super) fn run_node_function(
    cluster: &Arc<LocalNode>,
    module: &str,
    function: &str,
    arguments: &[Term],
) -> Option<Pin<Box<dyn Future<Output = Vec<u8>> + Send>>> {
    let is = |yes: bool| atom(if yes { "true" } else { "false" });
    let answer = match (module, function, arguments) {
        ("erlang", "node", []) => atom(cluster.identity.name.as_str()),
        ("erlang", "is_alive", []) => is(true),
        ("erlang", "get_cookie", []) => atom(&cluster.identity.cookie),
        ("net_kernel", "get_net_ticktime", []) => {
            term(&Term::new(&cluster.ticktime.as_secs()).ok()?)
        }
        ("erlang", "nodes", []) => term(&Term::new(&cluster.connected_nodes()).ok()?),
        ("erlang", "nodes", [kinds]) => term(&nodes_of_kinds(
            kinds,
            &cluster.identity.name,
            cluster.connected_nodes(),
        )?),
        ("erlang", "disconnect_node", [Term::Atom(node)]) => {
            is(cluster.disconnect(node, "another node requested the disconnect"))
        }
        ("net_kernel", "connect_node", [Term::Atom(node)]) => {
            let (cluster, node) = (Arc::clone(cluster), node.clone());
            return Some(Box::pin(
                async move { is(cluster.connect(&node).await.is_ok()) },
            ));
        }
        ("net_adm", "ping", [Term::Atom(node)]) => {
            let (cluster, node) = (Arc::clone(cluster), node.clone());
            return Some(Box::pin(async move {
                atom(if cluster.connect(&node).await.is_ok() {
                    "pong"
                } else {
                    "pang"
                })
            }));
        }
        _ => return None,
    };
    Some(Box::pin(std::future::ready(answer)))
}

/// Computes the result of `erlang:nodes/1` for a hidden node. Returns `None` if `kinds` is invalid.
pub fn nodes_of_kinds(kinds: &Term, own: &Atom, connected: Vec<Atom>) -> Option<Term> {
    let kinds = if let Term::List(kinds) = kinds {
        kinds
    } else {
        std::slice::from_ref(kinds)
    };
    let (mut has_own, mut has_others) = (false, false);
    for kind in kinds {
        match kind.get::<Atom>().ok()?.as_str() {
            "this" => has_own = true,
            "hidden" | "connected" => has_others = true,
            "known" => (has_own, has_others) = (true, true),
            "visible" => {}
            _ => return None,
        }
    }
    let others = connected.into_iter().filter(|_| has_others);
    Some(Term::List(
        has_own
            .then(|| own.clone())
            .into_iter()
            .chain(others)
            .map(Term::Atom)
            .collect(),
    ))
}

/// Starts two servers: `rex`, which answers `rpc`, and `net_kernel`, which answers
/// `net_adm:ping/1`.
pub(super) fn start_servers(cluster: &Arc<LocalNode>) {
    let (inbox, mut events) = unbounded_channel();
    for name in ["rex", "net_kernel"] {
        let pid = cluster.create_process(inbox.clone());
        cluster.processes.lock().register(Atom::new(name), &pid);
    }
    drop(inbox);
    let cluster = cluster.clone();
    io_thread::spawn(async move {
        // The loop ends when the node stops.
        while let Some(event) = events.recv().await {
            if let InboxEvent::Message(message) = event {
                // A message that is not understood is ignored, as in Erlang.
                let _ = handle_request(&cluster, &message);
            }
        }
    });
}

fn handle_request(cluster: &Arc<LocalNode>, message: &[u8]) -> Result<(), Problem> {
    match GenServerRequest::read(message) {
        GenServerRequest::Call { from, tag, request } => {
            let Some((name, mut parts)) = split_tagged_tuple(request) else {
                return Ok(());
            };
            let answer = reply_sender(cluster, Caller(from, Term::decode(tag)?));
            match name.as_str() {
                "is_auth" => answer(&atom("yes")),
                "call" | "block_call" => {
                    let call = read_rpc_call(&mut parts)?;
                    cluster.run_function(
                        call,
                        RpcResponder::new(move |outcome| answer(&rpc_reply(outcome))),
                    );
                }
                _ => answer(&tuple(&[&atom("error"), &atom("notsup")])),
            }
        }
        GenServerRequest::Cast(request) => {
            if let Some((name, mut parts)) = split_tagged_tuple(request)
                && name == "cast"
            {
                cluster.run_function(read_rpc_call(&mut parts)?, RpcResponder::new(drop));
            }
        }
        // `rpc` sends `{From, features_request}` to find out whether a node supports `erpc`.
        GenServerRequest::Message(message) => {
            let mut parts = Reader::new(message);
            parts.tuple()?;
            if let Term::Pid(from) = Term::decode(parts.skip()?)?
                && parts.atom()? == "features_request"
            {
                let own = atom(cluster.identity.name.as_str());
                let features = tuple(&[&atom("features_reply"), &own, &list(&[&atom("erpc")])]);
                cluster.route(vec![OutgoingSignal::new(
                    &from,
                    DistMessage::Send { to: from.clone() },
                    features,
                )]);
            }
        }
    }
    Ok(())
}

/// Reads the module, function, arguments and group leader of an `rpc` request.
fn read_rpc_call(parts: &mut Reader<'_>) -> Result<RpcCall, Problem> {
    let mut call = read_call(parts, None)?;
    if let Ok(Term::Pid(leader)) = Term::decode(parts.skip()?) {
        call.group_leader = Some(leader);
    }
    Ok(call)
}

/// Returns a closure that sends an encoded reply to `caller`.
fn reply_sender(cluster: &Arc<LocalNode>, caller: Caller) -> impl FnOnce(&[u8]) + Send + 'static {
    let cluster = cluster.clone();
    move |reply| {
        // The reply needs a sender pid, and any process of this node will do.
        cluster.route(
            cluster
                .user_pid
                .get()
                .map(|sender| caller.reply_message(sender, reply))
                .into_iter()
                .collect(),
        );
    }
}
