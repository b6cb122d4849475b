//! The origin's internal calls to an Erlang node, and the handling of exceptions that any call
//! raises.

use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::{Class, Exception};
use peer_node::distribution::encoded;
use peer_node::protocol::wire::message::{self, CallRefusal, FunctionRef, ToPeer};
use peer_node::term::{self, Atom, Term};

use crate::calls::connection;
use crate::link::pending_calls::{CallAnswer, CallName, CallerKind, INTERNAL_QUERY};
use crate::state::incarnation::Incarnation;

/// Time limit for the Erlang node to format an exception as text.
const FORMAT_EXCEPTION_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the applications of a node that has booted. The node counts as started only after this
/// step. Returns `false` if an application fails to start.
pub(super) async fn start_applications(peer: &Incarnation, node: String) -> bool {
    // This cannot fail, because a node starts only once.
    let _ = peer.erlang.node.set(node);
    match ensure_applications_run(peer).await {
        Some(Ok(())) => {}
        Some(Err(problem)) => {
            peer.console.note(&problem);
            // This cannot fail, because no application is started after the first problem.
            let _ = peer.erlang.problem.set(problem);
            return false;
        }
        None => {
            // The node is exiting. Wait for the exit, because the exit status and the crash dump
            // give the reason.
            peer.lifecycle.wait_gone().await;
            return false;
        }
    }
    let node = peer.erlang.node.get().cloned().unwrap_or_default();
    if let Some(member) = peer
        .identity
        .options
        .erlang
        .as_ref()
        .and_then(|erlang| erlang.cluster.as_ref())
    {
        // Connect the cluster to the node, so that node monitors will report the node's exit.
        // Connecting fails if the node has already exited.
        member.connect(&node).await;
    }
    // Every non-distributed node is named `nonode@nohost`, so reports use the peer's name instead.
    let name = if node.starts_with("nonode@") {
        peer.identity.node()
    } else {
        node
    };
    *peer.identity.node.lock() = name;
    true
}

/// Checks that the release's applications are running, then starts the applications listed in the
/// options. Returns `None` if the node is exiting.
async fn ensure_applications_run(peer: &Incarnation) -> Option<Result<(), String>> {
    #[derive(serde::Deserialize)]
    struct Applications {
        running: Vec<(Atom, Term)>,
    }
    let erlang = peer.identity.options.erlang.as_ref()?;
    // No deadline is needed here, because `wait_boot` limits the whole start.
    let deadline = Deadline::at(None);
    // OTP reports a successful start even if a permanent application has failed. Calling
    // `application:info/0` detects that case, because the application controller then no longer
    // answers.
    let info = match call_encoded(peer, "application", "info", &encoded::list(&[]), deadline).await
    {
        CallAnswer::Reply(info) => term::decode(&info).ok(),
        // The application controller has answered, but the answer exceeds a small `frame_limit`.
        CallAnswer::Refused(..) => None,
        _ => return None,
    };
    if let Some(Applications { running }) = info
        && let Some(app) = peer
            .erlang
            .boot_applications
            .iter()
            .find(|app| !running.iter().any(|(name, _)| name == *app))
    {
        return Some(Err(format!(
            "the application `{app}` of the release did not start"
        )));
    }
    for app in &erlang.apps {
        // Start the application as permanent, so that the node exits if the application stops, as
        // it would in a release.
        let args = (Atom::new(app.clone()), Atom::constant("permanent"));
        let problem = match call(peer, "application", "ensure_all_started", &args, deadline).await?
        {
            Ok(result) => match result.get::<Result<Term, Term>>() {
                Ok(Ok(_)) => continue,
                Ok(Err(reason)) => reason.to_string(),
                Err(_) => result.to_string(),
            },
            Err(exception) => exception.to_string(),
        };
        let help = match &problem {
            problem if !problem.contains("no such file") => "",
            problem if !problem.contains("elixir.app") => "; add its directory with `.pa(..)`",
            _ if erlang.is_elixir => "; install Elixir, or add its directories with `.pa(..)`",
            _ => "; add `.elixir()`",
        };
        return Some(Err(format!(
            "the application `{app}` did not start: {problem}{help}"
        )));
    }
    Some(Ok(()))
}

/// Makes an internal call to a function in the node. Returns `None` if no answer arrives.
pub(super) async fn call<A: serde::Serialize>(
    peer: &Incarnation,
    module: &str,
    name: &str,
    args: &A,
    deadline: Deadline,
) -> Option<Result<Term, Box<Exception>>> {
    let mut payload = Vec::new();
    term::append_arguments(args, &mut payload).ok()?;
    match call_encoded(peer, module, name, &payload, deadline).await {
        CallAnswer::Reply(result) => Some(
            Term::decode(&result)
                .map_err(|problem| Box::new(undecodable_term_exception(&problem.to_string()))),
        ),
        CallAnswer::Raised(exception) => Some(Err(exception)),
        _ => None,
    }
}

pub(super) async fn call_encoded(
    peer: &Incarnation,
    module: &str,
    name: &str,
    arguments: &[u8],
    deadline: Deadline,
) -> CallAnswer {
    let seq = peer.link.calls.allocate_seq();
    let head = ToPeer::Call {
        seq,
        function: FunctionRef::Named {
            module,
            name,
            signature: "",
        },
    };
    let mut frame = Vec::new();
    if let Err(error) = message::append(&mut frame, peer.link.frame_limit, &head, arguments) {
        return CallAnswer::Refused(CallRefusal::TooLarge, error.to_string());
    }
    let answer = peer.link.calls.add(
        seq,
        CallName::new(INTERNAL_QUERY),
        CallerKind::Library,
        deadline,
    );
    peer.link.outbox.send(&frame);
    // The fallback should never be needed, because every pending call is answered before its sender
    // is dropped.
    answer
        .await
        .map_or(CallAnswer::TimedOut, |arrival| arrival.answer)
}

/// Builds the exception that stands in for a term that cannot be decoded.
fn undecodable_term_exception(problem: &str) -> Exception {
    Exception {
        class: Class::Error,
        reason: Term::Binary(problem.into()),
        stack: Term::List(Vec::new()),
        text: None,
    }
}

/// Completes a call whose function raised an exception. The node itself is asked to format the
/// exception as text.
pub(super) fn complete_with_exception(
    peer: &Arc<Incarnation>,
    seq: u64,
    class: &str,
    payload: &[u8],
) {
    // The class `crash` means that the Erlang process running the call was killed. Such a reason
    // has no stack trace.
    let was_killed = class == "crash";
    let class = Class::of(class);
    let (reason, stack) = match Term::decode(payload) {
        Ok(Term::Tuple(mut items)) if items.len() == 2 && !was_killed => {
            let mut stack = items.pop().unwrap_or_else(|| Term::List(Vec::new()));
            if let Term::List(frames) = &mut stack {
                // Drop the last frame, which belongs to the process that OTP spawns for each call.
                frames.pop_if(
                    |frame| matches!(frame, Term::Tuple(parts) if parts.first() == Some(&PEER_MODULE)),
                );
            }
            (items.pop().unwrap_or_else(|| Term::List(Vec::new())), stack)
        }
        Ok(reason) => (reason, Term::List(Vec::new())),
        Err(problem) => (
            Term::Binary(problem.to_string().into_bytes()),
            Term::List(Vec::new()),
        ),
    };
    let mut exception = Box::new(Exception {
        class,
        reason,
        stack,
        text: None,
    });
    if peer.link.calls.is_internal_query(seq) {
        // Do not format exceptions of internal calls. Otherwise a failed formatting call would
        // trigger another formatting call, without end.
        return connection::complete_call(peer, seq, CallAnswer::Raised(exception));
    }
    let peer = Arc::clone(peer);
    io_thread::spawn(async move {
        exception.text = format_exception(&peer, &exception).await;
        connection::complete_call(&peer, seq, CallAnswer::Raised(exception));
    });
}

/// The OTP module that runs the calls in the node.
const PEER_MODULE: Term = Term::Atom(Atom::constant("peer"));

async fn format_exception(peer: &Incarnation, exception: &Exception) -> Option<String> {
    let args = (
        Atom::new(exception.class.to_string()),
        &exception.reason,
        &exception.stack,
    );
    let has_elixir = peer
        .identity
        .options
        .erlang
        .as_ref()
        .is_some_and(|erlang| erlang.is_elixir);
    let (module, name) = if has_elixir {
        ("Exception", "format")
    } else {
        ("erl_error", "format_exception")
    };
    let text = call(
        peer,
        module,
        name,
        &args,
        Deadline::after(FORMAT_EXCEPTION_TIMEOUT),
    )
    .await?
    .ok()?;
    Some(text.characters()?.trim().to_owned())
}
