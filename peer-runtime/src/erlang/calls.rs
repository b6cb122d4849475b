//! The origin's internal calls to an Erlang node, and the handling of exceptions that any call
//! raises.
//!
//! An [`Incarnation`] is one run of a peer, from a start or restart until its process exits.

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

/// Starts the applications of a node that has booted, connects it to its cluster, and records the
/// name that it has reported. The node counts as started only after this step. Returns `false` if
/// an application fails to start, or if the node exits.
pub(super) async fn complete_start(peer: &Incarnation, reported_name: String) -> bool {
    // This cannot fail, because a node starts only once.
    let _ = peer.erlang.node.set(reported_name);

    match ensure_applications_run(peer).await {
        Ok(()) => {}
        Err(ApplicationError::NotStarted(problem)) => {
            peer.console.note(&problem);
            // This cannot fail, because no application is started after the first problem.
            let _ = peer.erlang.problem.set(problem);
            return false;
        }
        Err(ApplicationError::NodeExiting) => {
            // Wait for the exit, because the exit status and the crash dump give the reason.
            peer.lifecycle.wait_gone().await;
            return false;
        }
    }

    let node_name = peer.erlang.node.get().cloned().unwrap_or_default();
    if let Some(erlang) = &peer.identity.options.erlang
        && let Some(local_node) = &erlang.cluster
    {
        // Connect the cluster to the node, so that node monitors will report the node's exit.
        // Connecting fails if the node has already exited.
        local_node.connect(&node_name).await;
    }

    // Every non-distributed node is named `nonode@nohost`, so reports use the peer's name instead.
    let name_in_reports = if node_name.starts_with("nonode@") {
        peer.identity.node()
    } else {
        node_name
    };
    *peer.identity.node.lock() = name_in_reports;
    true
}

/// Why the applications of a node do not run.
enum ApplicationError {
    /// An application has failed to start. The text is for the user.
    NotStarted(String),
    NodeExiting,
}

/// Checks that the release's applications are running, then starts the applications listed in the
/// options. The calls need no deadline, because `wait_boot` limits the whole start.
async fn ensure_applications_run(peer: &Incarnation) -> Result<(), ApplicationError> {
    let Some(erlang) = &peer.identity.options.erlang else {
        // This cannot happen, because every Erlang node has this option.
        return Err(ApplicationError::NodeExiting);
    };

    check_boot_applications(peer).await?;
    for app in &erlang.apps {
        start_application(peer, app).await?;
    }
    Ok(())
}

/// Fails if an application that the release starts during boot is not running. The check passes if
/// the node answers, but its list of applications cannot be read.
async fn check_boot_applications(peer: &Incarnation) -> Result<(), ApplicationError> {
    #[derive(serde::Deserialize)]
    struct Applications {
        running: Vec<(Atom, Term)>,
    }

    // OTP reports a successful start even if a permanent application has failed. Calling
    // `application:info/0` detects that case, because the application controller then no longer
    // answers.
    let no_args = encoded::list(&[]);
    let no_deadline = Deadline::at(None);
    let info = match call_encoded(peer, "application", "info", &no_args, no_deadline).await {
        CallAnswer::Reply(info) => info,
        // The application controller has answered, but the answer exceeds a small `frame_limit`.
        CallAnswer::Refused(..) => return Ok(()),
        CallAnswer::Raised(_)
        | CallAnswer::Panic(_)
        | CallAnswer::TimedOut
        | CallAnswer::Down(_) => {
            return Err(ApplicationError::NodeExiting);
        }
    };
    let Ok(Applications { running }) = term::decode(&info) else {
        return Ok(());
    };

    for app in &peer.erlang.boot_applications {
        if !running.iter().any(|(name, _)| name == app) {
            let message = format!("the application `{app}` of the release did not start");
            return Err(ApplicationError::NotStarted(message));
        }
    }
    Ok(())
}

async fn start_application(peer: &Incarnation, app: &str) -> Result<(), ApplicationError> {
    // Start the application as permanent, so that the node exits if the application stops, as it
    // would in a release.
    let args = (Atom::new(app.to_owned()), Atom::constant("permanent"));
    let no_deadline = Deadline::at(None);
    let answer = call(
        peer,
        "application",
        "ensure_all_started",
        &args,
        no_deadline,
    )
    .await;
    let Some(answer) = answer else {
        return Err(ApplicationError::NodeExiting);
    };

    let problem = match answer {
        Ok(result) => match result.get::<Result<Term, Term>>() {
            Ok(Ok(_started_apps)) => return Ok(()),
            Ok(Err(reason)) => reason.to_string(),
            Err(_unexpected_shape) => result.to_string(),
        },
        Err(exception) => exception.to_string(),
    };
    let hint = missing_application_hint(peer, &problem);
    let message = format!("the application `{app}` did not start: {problem}{hint}");
    Err(ApplicationError::NotStarted(message))
}

/// Returns the hint to append to `problem`. It is empty unless an application was not found.
fn missing_application_hint(peer: &Incarnation, problem: &str) -> &'static str {
    let is_application_missing = problem.contains("no such file");
    if !is_application_missing {
        return "";
    }

    let is_elixir_missing = problem.contains("elixir.app");
    if !is_elixir_missing {
        "; add its directory with `.pa(..)`"
    } else if has_elixir(peer) {
        "; install Elixir, or add its directories with `.pa(..)`"
    } else {
        "; add `.elixir()`"
    }
}

/// Whether the node was started with Elixir.
pub(super) fn has_elixir(peer: &Incarnation) -> bool {
    let erlang = peer.identity.options.erlang.as_ref();
    erlang.is_some_and(|erlang| erlang.is_elixir)
}

/// Makes an internal call to a function in the node. Returns `None` if `args` cannot be encoded, or
/// if the call ends without a value or an exception, as after a time-out or the node's exit. A
/// reply that cannot be decoded becomes an exception.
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
        CallAnswer::Reply(bytes) => match Term::decode(&bytes) {
            Ok(value) => Some(Ok(value)),
            Err(problem) => {
                let exception = undecodable_term_exception(&problem.to_string());
                Some(Err(Box::new(exception)))
            }
        },
        CallAnswer::Raised(exception) => Some(Err(exception)),
        CallAnswer::Panic(_)
        | CallAnswer::Refused(..)
        | CallAnswer::TimedOut
        | CallAnswer::Down(_) => None,
    }
}

/// Like [`call`], but the argument list and the reply are encoded terms.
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
            // Only Rust functions have a signature.
            signature: "",
        },
    };
    let mut frame = Vec::new();
    if let Err(error) = message::append(&mut frame, peer.link.frame_limit, &head, arguments) {
        return CallAnswer::Refused(CallRefusal::TooLarge, error.to_string());
    }

    // Register the call before sending it, so that the answer cannot arrive first.
    let answer_rx = peer.link.calls.add(
        seq,
        CallName::new(INTERNAL_QUERY),
        CallerKind::Library,
        deadline,
    );
    peer.link.outbox.send(&frame);

    // The fallback should never be needed, because every pending call is answered before its sender
    // is dropped.
    answer_rx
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
/// exception as text. `seq` is the sequence number of the call.
pub(super) fn complete_with_exception(
    peer: &Arc<Incarnation>,
    seq: u64,
    class: &str,
    payload: &[u8],
) {
    let mut exception = Box::new(decode_exception(class, payload));
    if peer.link.calls.is_internal_query(seq) {
        // Do not format exceptions of internal calls. Otherwise a failed formatting call would
        // trigger another formatting call, without end.
        connection::complete_call(peer, seq, CallAnswer::Raised(exception));
        return;
    }

    let peer = Arc::clone(peer);
    io_thread::spawn(async move {
        exception.text = format_exception(&peer, &exception).await;
        connection::complete_call(&peer, seq, CallAnswer::Raised(exception));
    });
}

/// Decodes an exception, whose `payload` is usually `{Reason, Stack}`.
fn decode_exception(class: &str, payload: &[u8]) -> Exception {
    // The class `crash` means that the Erlang process running the call was killed. Such a reason
    // has no stack trace.
    let was_killed = class == "crash";
    let mut stack = Term::List(Vec::new());
    let reason = match Term::decode(payload) {
        Ok(Term::Tuple(mut pair)) if pair.len() == 2 && !was_killed => {
            stack = pair.remove(1);
            pair.remove(0)
        }
        Ok(reason) => reason,
        Err(problem) => Term::Binary(problem.to_string().into_bytes()),
    };

    // Drop the last frame, which belongs to the process that OTP spawns for each call.
    if let Term::List(frames) = &mut stack
        && let Some(Term::Tuple(last_frame)) = frames.last()
        && last_frame.first() == Some(&PEER_MODULE)
    {
        frames.pop();
    }

    Exception {
        class: Class::of(class),
        reason,
        stack,
        text: None,
    }
}

/// The OTP module that runs the calls in the node.
const PEER_MODULE: Term = Term::Atom(Atom::constant("peer"));

/// Asks the node to format an exception. Returns `None` if that fails or takes too long.
async fn format_exception(peer: &Incarnation, exception: &Exception) -> Option<String> {
    let (module, name) = if has_elixir(peer) {
        ("Exception", "format")
    } else {
        ("erl_error", "format_exception")
    };
    let class = Atom::new(exception.class.to_string());
    let args = (class, &exception.reason, &exception.stack);

    let deadline = Deadline::after(FORMAT_EXCEPTION_TIMEOUT);
    let text = call(peer, module, name, &args, deadline).await?.ok()?;
    Some(text.characters()?.trim().to_owned())
}
