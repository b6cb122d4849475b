//! The services that every node provides: `rpc`, `net_adm:ping/1`, and node functions such as
//! `erlang:nodes/0`.

use std::pin::Pin;
use std::sync::{Arc, Weak};

use peer_base::util::io_thread;
use tokio::sync::mpsc::unbounded_channel;

use super::cluster::Cluster;
use super::control::Control;
use super::encoded::{atom, list, term, tuple};
use super::functions::{Done, Functions, Invocation, Outcome, invocation, rpc_reply};
use super::gen_server::{Caller, Request, tagged};
use super::table::{Event, Sent};
use crate::term::reader::{Problem, Reader};
use crate::term::{Atom, Term};

/// Serves the built-in node functions, such as `erlang:nodes/0`, and passes all other calls to
/// `others`.
pub(super) struct BuiltIn {
    pub(super) cluster: Weak<Cluster>,
    pub(super) others: Arc<dyn Functions>,
}

impl Functions for BuiltIn {
    fn run(&self, call: Invocation, done: Done) {
        let Some(cluster) = self.cluster.upgrade() else {
            return;
        };
        // Do not decode the arguments of calls to other modules. The arguments may be large, and
        // this code may run on the I/O thread.
        if !["erlang", "net_adm", "net_kernel"].contains(&call.module.as_str()) {
            return self.others.run(call, done);
        }
        let arguments = match Term::decode(&call.arguments) {
            Ok(Term::List(arguments)) => arguments,
            _ => return done.send(Outcome::error("badarg")),
        };
        if let Some(answer) = about_nodes(
            &cluster,
            call.module.as_str(),
            call.function.as_str(),
            &arguments,
        ) {
            io_thread::spawn(async move { done.send(Outcome::Returned(answer.await)) });
        } else {
            self.others.run(call, done);
        }
    }
}

/// Runs a built-in node function, such as `erlang:nodes/0`, and yields its encoded result. Returns
/// `None` if the call is not to such a function.
pub(super) fn about_nodes(
    cluster: &Arc<Cluster>,
    module: &str,
    function: &str,
    arguments: &[Term],
) -> Option<Pin<Box<dyn Future<Output = Vec<u8>> + Send>>> {
    let is = |yes: bool| atom(if yes { "true" } else { "false" });
    let answer = match (module, function, arguments) {
        ("erlang", "node", []) => atom(cluster.own.name.as_str()),
        ("erlang", "is_alive", []) => is(true),
        ("erlang", "get_cookie", []) => atom(&cluster.own.cookie),
        ("net_kernel", "get_net_ticktime", []) => {
            term(&Term::new(&cluster.ticktime.as_secs()).ok()?)
        }
        ("erlang", "nodes", []) => term(&Term::new(&cluster.nodes()).ok()?),
        ("erlang", "nodes", [kinds]) => term(&nodes(kinds, &cluster.own.name, cluster.nodes())?),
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
pub fn nodes(kinds: &Term, own: &Atom, connected: Vec<Atom>) -> Option<Term> {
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
pub(super) fn serve(cluster: &Arc<Cluster>) {
    let (inbox, mut events) = unbounded_channel();
    for name in ["rex", "net_kernel"] {
        let pid = cluster.create(inbox.clone());
        cluster.table.lock().register(Atom::new(name), &pid);
    }
    drop(inbox);
    let cluster = cluster.clone();
    io_thread::spawn(async move {
        // The loop ends when the node stops.
        while let Some(event) = events.recv().await {
            if let Event::Message(message) = event {
                // A message that is not understood is ignored, as in Erlang.
                let _ = handle(&cluster, &message);
            }
        }
    });
}

fn handle(cluster: &Arc<Cluster>, message: &[u8]) -> Result<(), Problem> {
    match Request::read(message) {
        Request::Call { from, tag, request } => {
            let Some((name, mut parts)) = tagged(request) else {
                return Ok(());
            };
            let answer = answer(cluster, Caller(from, Term::decode(tag)?));
            match name.as_str() {
                "is_auth" => answer(&atom("yes")),
                "call" | "block_call" => {
                    let call = call(&mut parts)?;
                    cluster.run(call, Done::new(move |outcome| answer(&rpc_reply(outcome))));
                }
                _ => answer(&tuple(&[&atom("error"), &atom("notsup")])),
            }
        }
        Request::Cast(request) => {
            if let Some((name, mut parts)) = tagged(request)
                && name == "cast"
            {
                cluster.run(call(&mut parts)?, Done::new(drop));
            }
        }
        // `rpc` sends `{From, features_request}` to find out whether a node supports `erpc`.
        Request::Message(message) => {
            let mut parts = Reader::new(message);
            parts.tuple()?;
            if let Term::Pid(from) = Term::decode(parts.skip()?)?
                && parts.atom()? == "features_request"
            {
                let own = atom(cluster.own.name.as_str());
                let features = tuple(&[&atom("features_reply"), &own, &list(&[&atom("erpc")])]);
                cluster.route(vec![Sent::new(
                    &from,
                    Control::Send { to: from.clone() },
                    features,
                )]);
            }
        }
    }
    Ok(())
}

/// Reads the module, function, arguments and group leader of an `rpc` request.
fn call(parts: &mut Reader<'_>) -> Result<Invocation, Problem> {
    let mut call = invocation(parts, None)?;
    if let Ok(Term::Pid(leader)) = Term::decode(parts.skip()?) {
        call.leader = Some(leader);
    }
    Ok(call)
}

/// Returns a closure that sends an encoded reply to `caller`.
fn answer(cluster: &Arc<Cluster>, caller: Caller) -> impl FnOnce(&[u8]) + Send + 'static {
    let cluster = cluster.clone();
    move |reply| {
        // The reply needs a sender pid, and any process of this node will do.
        cluster.route(
            cluster
                .user
                .get()
                .map(|sender| caller.reply(sender, reply))
                .into_iter()
                .collect(),
        );
    }
}
