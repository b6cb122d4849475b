//! The `user` process, which prints the output of functions that this node calls on other nodes.
//!
//! It receives `{io_request, From, Reference, Request}`, and answers with
//! `{io_reply, Reference, Reply}`. See "The Erlang I/O Protocol" in the OTP documentation.

use std::io::Write;
use std::sync::{Arc, Weak};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};

use super::call;
use super::encoded::{self, atom, list, tuple};
use super::functions::{ErlangFunction, RpcOutcome};
use super::gen_server::split_tagged_tuple;
use super::local_node::LocalNode;
use super::process::Process;
use super::process_table::{InboxEvent, OutgoingSignal};
use crate::term::printed::PrintRequest;
use crate::term::reader::Reader;
use crate::term::{self, Atom, Pid, Term};

/// Starts the `user` process.
pub(super) fn start(local_node: &Arc<LocalNode>) {
    let process = Process::new(Arc::clone(local_node));
    // Neither call can fail: this function runs once per node, and no other process has the name
    // yet.
    let _ = process.register("user");
    let _ = local_node.user_pid.set(process.pid().clone());

    io_thread::spawn(serve(process, Arc::downgrade(local_node)));
}

async fn serve(mut process: Process, local_node: Weak<LocalNode>) {
    let no_deadline = Deadline::at(None);
    let any_event = |_: &InboxEvent| true;

    // The loop ends when the node stops, because stopping removes all processes.
    while let Some(event) = process.next(no_deadline, any_event).await {
        let Some(local_node) = local_node.upgrade() else {
            return;
        };

        if let InboxEvent::Message(message) = event
            && let Some(request) = parse_io_request(&message)
        {
            let answer = serve_io_request(&local_node, &request.from, request.body).await;
            let reply = tuple(&[&atom("io_reply"), request.reference, &answer]);
            local_node.route(vec![OutgoingSignal::message(&request.from, reply)]);
        }
    }
}

/// The parts of an `io_request` message. The slices are encoded terms.
struct IoRequest<'a> {
    from: Pid,
    reference: &'a [u8],
    body: &'a [u8],
}

/// Returns `None` if the message is not an `io_request`.
fn parse_io_request(message: &[u8]) -> Option<IoRequest<'_>> {
    let mut parts = Reader::new(message);
    parts.tuple().ok()?;
    let kind = parts.atom().ok()?;
    if kind != "io_request" {
        return None;
    }

    let Ok(Term::Pid(from)) = Term::decode(parts.skip().ok()?) else {
        return None;
    };
    Some(IoRequest {
        from,
        reference: parts.skip().ok()?,
        body: parts.rest(),
    })
}

/// Serves an I/O request, and returns the encoded reply. Requests for input get `eof`.
async fn serve_io_request(local_node: &Arc<LocalNode>, from: &Pid, request: &[u8]) -> Vec<u8> {
    // `PrintRequest::parse` recognises the requests for output.
    if let Some(print_request) = PrintRequest::parse(request) {
        let Some(text) = text_to_print(local_node, &from.node, print_request).await else {
            return error_reply("badarg");
        };
        print(text).await;
        return atom("ok");
    }

    let Some((name, _)) = split_tagged_tuple(request) else {
        return error_reply("request");
    };
    match name.as_str() {
        "setopts" => atom("ok"),
        "getopts" => {
            let option = |name, value| tuple(&[&atom(name), &atom(value)]);
            list(&[&option("binary", "false"), &option("encoding", "unicode")])
        }
        "requests" => serve_batch(local_node, from, request).await,
        "get_geometry" => error_reply("enotsup"),
        name if name.starts_with("get_") => atom("eof"),
        _ => error_reply("request"),
    }
}

/// Serves `{requests, Requests}` up to the first error, and returns the last reply.
async fn serve_batch(local_node: &Arc<LocalNode>, from: &Pid, batch: &[u8]) -> Vec<u8> {
    let mut reply = atom("ok");
    let Ok((_, requests)) = term::decode::<(Atom, Vec<Term>)>(batch) else {
        return reply;
    };

    for request in requests {
        let request = encoded::term(&request);
        reply = Box::pin(serve_io_request(local_node, from, &request)).await;
        if split_tagged_tuple(&reply).is_some_and(|(name, _)| name == "error") {
            break;
        }
    }
    reply
}

/// Returns the text of an output request. If the request names a function that formats the text,
/// calls that function on `node`. Returns `None` if this yields no valid text.
async fn text_to_print(
    local_node: &Arc<LocalNode>,
    node: &Atom,
    print_request: PrintRequest<'_>,
) -> Option<String> {
    match print_request {
        PrintRequest::Text(chars) => term::characters(chars),
        PrintRequest::Result {
            module,
            function,
            arguments,
        } => {
            let group_leader = None;
            let call = call::erpc_call(
                Arc::clone(local_node),
                group_leader,
                node,
                ErlangFunction::new(&module, &function),
                arguments,
                CALL_TIMEOUT,
            );
            match call.await {
                Ok(RpcOutcome::Returned(chars)) => term::characters(&chars),
                // The function raised an exception, or the call itself failed or timed out.
                _ => None,
            }
        }
    }
}

/// Prints on a blocking thread, because the reader of standard output may be slow.
async fn print(text: String) {
    let write = move || {
        let mut output = std::io::stdout().lock();
        output.write_all(text.as_bytes())?;
        output.flush()
    };
    // The write fails if standard output is closed.
    let _ = tokio::task::spawn_blocking(write).await;
}

fn error_reply(reason: &str) -> Vec<u8> {
    tuple(&[&atom("error"), &atom(reason)])
}
