//! Emulates the Erlang functions that OTP, Common Test and `erpc` call in every node, and a few
//! that tests use.

use std::sync::{Arc, LazyLock};
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;

use super::exception::{self, EncodedException, encode_refusal};
use crate::distribution;
use crate::node::erlang_origin::cluster;
use crate::node::erlang_origin::settings::{ClusterJoinError, full_name};
use crate::node::halt;
use crate::node::runtime::NodeRuntime;
use crate::protocol::wire::message::{CallRefusal, FunctionRef};
use crate::term::reader::Reader;
use crate::term::{Atom, Charlist, Term, tag};

/// The Erlang modules that contain the emulated functions.
const EMULATED_MODULES: [&str; 10] = [
    "application",
    "code",
    "cover",
    "erlang",
    "init",
    "io",
    "net_adm",
    "net_kernel",
    "os",
    "sys",
];

/// The application environment, as entries of application, parameter name and value.
static APPLICATION_ENV: Mutex<Vec<(Term, Term, Term)>> = Mutex::new(Vec::new());
static WALL_CLOCK_START: LazyLock<Instant> = LazyLock::new(Instant::now);

fn atom(name: &'static str) -> Term {
    Term::Atom(Atom::new(name))
}

fn pair(first: Term, second: Term) -> Term {
    Term::Tuple(vec![first, second])
}

fn string(text: &str) -> Term {
    Term::new(&Charlist::new(text)).unwrap_or_else(|_| Term::List(Vec::new()))
}

fn integer(number: impl TryInto<i64>) -> Term {
    Term::Integer(number.try_into().unwrap_or(i64::MAX))
}

/// The text of a list of characters, a binary or an atom.
fn text(term: &Term) -> Option<String> {
    term.get().ok()
}

/// Runs an emulated Erlang function. Returns `None` if this node does not emulate `function`.
pub(super) fn run_built_in(
    node: &'static NodeRuntime,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> Option<Result<Term, EncodedException>> {
    let FunctionRef::Named { module, name, .. } = function else {
        return None;
    };
    if !EMULATED_MODULES.contains(module) {
        return None; // The common case: a call to a Rust function.
    }
    let Ok(Term::List(args)) = Term::decode(arguments) else {
        return None;
    };
    let badarg = || Err(encode_refusal(CallRefusal::BadArg, "", function, arguments));
    if let Some(answer) =
        cluster(node).and_then(|cluster| cluster.member().run_node_function(module, name, &args))
    {
        return Some(Ok(
            Term::decode(&threads::block_on(answer)).unwrap_or_else(|_| atom("ok"))
        ));
    }
    Some(Ok(match (*module, *name, &args[..]) {
        ("erlang", "halt", []) | ("init", "stop", []) => stop_node(node, *name == "halt", 0),
        ("erlang", "halt", [Term::Integer(status), ..])
        | ("init", "stop", [Term::Integer(status)]) => {
            stop_node(node, *name == "halt", i32::try_from(*status).unwrap_or(1))
        }
        ("erlang", "halt", [slogan, ..]) => {
            node.print_note(&text(slogan).unwrap_or_else(|| slogan.to_string()));
            stop_node(node, true, 1)
        }
        ("erlang", "throw" | "exit" | "error", [reason]) => {
            return Some(Err(exception::encode_raised(
                name,
                reason.clone(),
                function,
                arguments,
            )));
        }
        ("erlang", "node", []) => Term::Atom(Atom::new(node.name.clone())),
        ("erlang", "is_alive", []) => atom("false"),
        ("net_kernel", "start", [Term::List(options)]) => match options.first() {
            Some(Term::Atom(name)) => {
                match become_distributed(node, name.as_str(), options.contains(&atom("longnames")))
                {
                    Ok(pid) => pair(atom("ok"), pid),
                    Err(why) => pair(atom("error"), string(&why.to_string())),
                }
            }
            _ => return Some(badarg()),
        },
        ("erlang", "nodes", [kinds]) => {
            return Some(
                distribution::nodes_of_kinds(kinds, &Atom::new(node.name.clone()), Vec::new())
                    .map_or_else(badarg, Ok),
            );
        }
        ("erlang", "nodes", []) => Term::List(Vec::new()),
        ("erlang", "whereis", [_]) => atom("undefined"),
        ("erlang", "statistics", [Term::Atom(what)]) if what == "wall_clock" => {
            pair(integer(WALL_CLOCK_START.elapsed().as_millis()), integer(0))
        }
        ("erlang", "system_info", [Term::Atom(what)]) => match what.as_str() {
            "otp_release" => string("rust"),
            "process_count" => integer(0),
            "schedulers" | "schedulers_online" | "logical_processors" => {
                integer(std::thread::available_parallelism().map_or(1, usize::from))
            }
            _ => return Some(badarg()),
        },
        ("os", "getpid", []) => string(&std::process::id().to_string()),
        ("os", "getenv", [name, default @ ..]) => {
            match text(name).and_then(|name| std::env::var(name).ok()) {
                Some(value) => string(&value),
                None => default.first().cloned().unwrap_or_else(|| atom("false")),
            }
        }
        (
            "code",
            "add_path" | "add_patha" | "add_pathz" | "is_sticky" | "unstick_mod" | "stick_mod",
            _,
        ) => atom("true"),
        ("code", "add_paths" | "add_pathsa" | "add_pathsz", _) => atom("ok"),
        ("cover", "remote_start", _) => pair(atom("error"), atom("not_an_erlang_node")),
        ("application", "ensure_all_started", _) => pair(atom("ok"), Term::List(Vec::new())),
        ("application", "ensure_started" | "start", _) => atom("ok"),
        ("application", "set_env", [app, name, value, ..]) => {
            let mut all = APPLICATION_ENV.lock();
            all.retain(|(its_app, its_name, _)| (its_app, its_name) != (app, name));
            all.push((app.clone(), name.clone(), value.clone()));
            atom("ok")
        }
        ("application", "get_env", [app, name, default @ ..]) => {
            let all = APPLICATION_ENV.lock();
            match all
                .iter()
                .find(|(its_app, its_name, _)| (its_app, its_name) == (app, name))
            {
                Some((_, _, value)) if default.is_empty() => pair(atom("ok"), value.clone()),
                Some((_, _, value)) => value.clone(),
                None => default
                    .first()
                    .cloned()
                    .unwrap_or_else(|| atom("undefined")),
            }
        }
        ("sys", "get_state", _) => atom("ok"),
        // Send the format string and the values in the I/O request, as an Erlang node does. The
        // origin then formats the text.
        ("io", "format" | "fwrite", [format]) => {
            return Some(Ok(io_format(node, format.clone(), Term::List(Vec::new()))));
        }
        (
            "io",
            "format" | "fwrite",
            [format, Term::List(values)] | [_, format, Term::List(values)],
        ) => {
            return Some(Ok(io_format(
                node,
                format.clone(),
                Term::List(values.clone()),
            )));
        }
        _ => return None,
    }))
}

fn cluster(node: &NodeRuntime) -> Option<&Arc<distribution::Node>> {
    node.erlang.as_ref()?.cluster.get()
}

/// Makes a running node join a cluster.
fn become_distributed(
    node: &'static NodeRuntime,
    name: &str,
    is_long: bool,
) -> Result<Term, ClusterJoinError> {
    let Some(erlang) = node
        .erlang
        .as_ref()
        .filter(|erlang| erlang.cluster.get().is_none())
    else {
        return Err(ClusterJoinError::AlreadyJoined);
    };
    let joined = cluster::join(&full_name(name, is_long, None)?, &erlang.settings)?;
    let pid = Term::Pid(joined.process().pid().clone());
    // A concurrent call may have joined under another name in the meantime.
    erlang
        .cluster
        .set(joined)
        .map_err(|_| ClusterJoinError::AlreadyJoined)?;
    Ok(pid)
}

fn io_format(node: &'static NodeRuntime, format: Term, values: Term) -> Term {
    let Some(erlang) = &node.erlang else {
        return atom("ok");
    };
    // Send the node's pending output first, to keep the order.
    erlang.console.queue_output(&node.out);
    let request = vec![
        atom("put_chars"),
        atom("unicode"),
        atom("io_lib"),
        atom("format"),
        Term::List(vec![format, values]),
    ];
    let answer = erlang
        .console
        .queue_io_request(&node.out, &Term::Tuple(request));
    node.out.flush();
    let answer = threads::block_on(answer).unwrap_or_default();
    Term::decode(&answer).unwrap_or_else(|_| atom("ok"))
}

/// Ends the node, either at once or after running its stop hooks. The hooks run on another thread,
/// so that this thread can still send the reply to the Erlang caller.
fn stop_node(node: &'static NodeRuntime, at_once: bool, status: i32) -> Term {
    if at_once || threads::spawn("peer-stop", move || halt::shut_down(node, status)).is_err() {
        halt::halt(status);
    }
    atom("ok")
}

/// A module, a function and encoded arguments.
type ResolvedApply = (String, String, Vec<u8>);

/// Resolves a call to `erlang:apply` into the function to call and its arguments. Returns a
/// `badfun` exception for a fun that only Erlang can run.
pub(super) fn resolve_apply(
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> Option<Result<ResolvedApply, EncodedException>> {
    let FunctionRef::Named {
        module: "erlang",
        name: "apply",
        ..
    } = function
    else {
        return None;
    };
    let Ok(Term::List(args)) = Term::decode(arguments) else {
        return None;
    };
    let (module, name, list) = match &args[..] {
        [Term::Atom(module), Term::Atom(name), list] => {
            (module.as_str().to_owned(), name.as_str().to_owned(), list)
        }
        [Term::Function(fun), list] => match parse_external_fun(fun) {
            Some((module, name)) => (module, name, list),
            None => {
                let reason = pair(atom("badfun"), Term::Function(fun.clone()));
                return Some(Err(exception::encode_error(reason, function, arguments)));
            }
        },
        _ => return None,
    };
    let mut arguments = Vec::new();
    list.append(&mut arguments);
    Some(Ok((module, name, arguments)))
}

/// The module and the name of an external fun, `fun M:F/A`. Returns `None` for other funs, whose
/// code only Erlang can run.
fn parse_external_fun(fun: &[u8]) -> Option<(String, String)> {
    let mut reader = Reader::new(fun.strip_prefix(&[tag::EXPORT])?);
    Some((
        reader.atom().ok()?.into_owned(),
        reader.atom().ok()?.into_owned(),
    ))
}
