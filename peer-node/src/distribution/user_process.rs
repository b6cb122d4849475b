//! The `user` process, which prints the output of functions that this node calls on other nodes.

use std::io::Write;
use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};

use super::call;
use super::control::DistMessage;
use super::encoded::{self, atom, list, tuple};
use super::functions::RpcOutcome;
use super::gen_server::split_tagged_tuple;
use super::local_node::LocalNode;
use super::process::Process;
use super::process_table::{InboxEvent, OutgoingSignal};
use crate::term::printed::Printed;
use crate::term::reader::Reader;
use crate::term::{self, Atom, Pid, Term};

/// Starts the `user` process.
pub(super) fn start(cluster: &Arc<LocalNode>) {
    let mut process = Process::new(Arc::clone(cluster));
    // Neither call can fail: this function runs once per node, and no other process has the name
    // yet.
    let _ = (
        process.register("user"),
        cluster.user_pid.set(process.pid().clone()),
    );
    let weak = Arc::downgrade(cluster);
    io_thread::spawn(async move {
        // The loop ends when the node stops, because stopping removes all processes.
        while let Some(event) = process.next(Deadline::at(None), |_| true).await {
            let Some(cluster) = weak.upgrade() else {
                return;
            };
            if let InboxEvent::Message(message) = event
                && let Some((from, reference, request)) = parse_io_request(&message)
            {
                let answer = serve_io_request(&cluster, &from, request).await;
                let reply = tuple(&[&atom("io_reply"), reference, &answer]);
                cluster.route(vec![OutgoingSignal::new(
                    &from,
                    DistMessage::Send { to: from.clone() },
                    reply,
                )]);
            }
        }
    });
}

/// Splits an `io_request` message into its sender, its reference and the request itself.
fn parse_io_request(message: &[u8]) -> Option<(Pid, &[u8], &[u8])> {
    let mut parts = Reader::new(message);
    parts.tuple().ok()?;
    let is_request = parts.atom().ok()? == "io_request";
    let (Ok(Term::Pid(from)), true) = (Term::decode(parts.skip().ok()?), is_request) else {
        return None;
    };
    Some((from, parts.skip().ok()?, parts.rest()))
}

/// Serves an I/O request, and returns the encoded reply. Requests for input get `eof`.
async fn serve_io_request(cluster: &Arc<LocalNode>, from: &Pid, request: &[u8]) -> Vec<u8> {
    let text = match Printed::of(request) {
        Some(Printed::Text(chars)) => term::characters(chars),
        Some(Printed::Result {
            module,
            function,
            arguments,
        }) => {
            match call::erpc_call(
                Arc::clone(cluster),
                None,
                &from.node,
                [&module, &function],
                arguments,
                CALL_TIMEOUT,
            )
            .await
            {
                Ok(RpcOutcome::Returned(chars)) => term::characters(&chars),
                _ => None,
            }
        }
        None => {
            let name = split_tagged_tuple(request).map(|(name, _)| name);
            return match name.as_ref().map_or("", Atom::as_str) {
                "setopts" => atom("ok"),
                "getopts" => {
                    let option = |name, value| tuple(&[&atom(name), &atom(value)]);
                    list(&[&option("binary", "false"), &option("encoding", "unicode")])
                }
                "requests" => {
                    let mut last = atom("ok");
                    let requests =
                        term::decode::<(Atom, Vec<Term>)>(request).map(|(_, requests)| requests);
                    for request in requests.unwrap_or_default() {
                        last = Box::pin(serve_io_request(cluster, from, &encoded::term(&request)))
                            .await;
                        if split_tagged_tuple(&last).is_some_and(|(name, _)| name == "error") {
                            break;
                        }
                    }
                    last
                }
                "get_geometry" => tuple(&[&atom("error"), &atom("enotsup")]),
                name if name.starts_with("get_") => atom("eof"),
                _ => tuple(&[&atom("error"), &atom("request")]),
            };
        }
    };
    let Some(text) = text else {
        return tuple(&[&atom("error"), &atom("badarg")]);
    };
    // Print on a blocking thread, because the reader of standard output may be slow. The write
    // fails if standard output is closed.
    let print = move || {
        let mut output = std::io::stdout().lock();
        output
            .write_all(text.as_bytes())
            .and_then(|()| output.flush())
    };
    let _ = tokio::task::spawn_blocking(print).await;
    atom("ok")
}
