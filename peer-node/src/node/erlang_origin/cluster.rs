//! Makes this node join the cluster of its Erlang origin. This module can also relay the control
//! connection through Erlang distribution.

use std::os::unix::net::UnixStream;
use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::threads;
use peer_base::util::timeouts::{CALL_TIMEOUT, Deadline};

use super::settings::{ClusterJoinError, ErlSettings};
use crate::diag::error::Error;
use crate::distribution::{self, InboxEvent, LocalNodeHandle, PidOrName, Process, encoded};
use crate::protocol::erlang::term_socket::TermSocket;
use crate::term::reader::Reader;
use crate::term::{Pid, Term};

/// Joins the cluster of the origin.
pub(in crate::node) fn join(
    name: &str,
    settings: &ErlSettings,
) -> Result<Arc<distribution::Node>, ClusterJoinError> {
    threads::block_on(settings.node_options(name)?.start())
        .map(Arc::new)
        .map_err(ClusterJoinError::Start)
}

/// Relays the control connection between this node and the Erlang process `origin`. Calls `lost`
/// when either side ends.
pub(in crate::node) fn spawn_control_relay(
    node: Arc<distribution::Node>,
    origin: Pid,
    socket: UnixStream,
    lost: fn() -> !,
) {
    io_thread::spawn(async move {
        // Ignore the result. Once the relay has ended, with or without an error, the origin is
        // unreachable and this node must exit.
        let _ = relay(&node, &origin, socket).await;
        lost()
    });
}

async fn relay(node: &distribution::Node, origin: &Pid, socket: UnixStream) -> Result<(), Error> {
    let failed = |error| {
        Error::new(
            crate::diag::error::ErrorKind::Io,
            "reaching the origin",
            format!("{error}"),
        )
    };
    let mut socket = TermSocket::new(socket).map_err(failed)?;
    let (member, mut process) = (node.member(), node.process());
    process.monitor(origin).await?;
    let request = encoded::atom("group_leader");
    let leader = process
        .ask(
            &origin.node,
            &PidOrName::Pid(origin.clone()),
            &request,
            CALL_TIMEOUT,
        )
        .await?;
    let leader = match Term::decode(&leader) {
        Ok(Term::Pid(leader)) => leader,
        _ => origin.clone(),
    };
    loop {
        tokio::select! {
            sent = socket.next() => match sent {
                Some(term) => forward(&member, &process, origin, &leader, &term).await,
                None => return Ok(()),
            },
            event = process.next(Deadline::at(None), |_| true) => match event {
                Some(InboxEvent::Message(message)) => {
                    if let Some(reply) = convert_io_reply(&message) {
                        socket.send(&reply).await.map_err(failed)?;
                    }
                }
                Some(InboxEvent::Down { .. }) | None => return Ok(()),
                Some(_) => {}
            }
        }
    }
}

/// Forwards a term from the node: a `started` notice, an I/O request, or a message. As in Erlang,
/// the term is lost if the destination node cannot be reached.
async fn forward(
    member: &LocalNodeHandle,
    process: &Process,
    origin: &Pid,
    leader: &Pid,
    term: &[u8],
) {
    let Ok(Term::Tuple(mut parts)) = Term::decode(term) else {
        return;
    };
    let Some(Term::Atom(name)) = parts.first().cloned() else {
        return;
    };
    match (name.as_str(), parts.len()) {
        ("started", _) => member.send(origin, term.to_vec()).await,
        ("io_request", 4) => {
            parts[1] = Term::Pid(process.pid().clone());
            member
                .send(leader, encoded::term(&Term::Tuple(parts)))
                .await;
        }
        ("message", 3) => {
            let content = encoded::term(&parts[2]);
            match &parts[1] {
                Term::Pid(to) => member.send(to, content).await,
                Term::Atom(to) => member.send_to_name(&origin.node, to, content).await,
                _ => {}
            }
        }
        _ => {}
    }
}

/// Converts `{io_reply, ReplyAs, Reply}` to the form that the node expects, which has an extra
/// element for the requesting process.
fn convert_io_reply(message: &[u8]) -> Option<Vec<u8>> {
    let mut parts = Reader::new(message);
    if parts.tuple().ok()? != 3 || parts.atom().ok()? != "io_reply" {
        return None;
    }
    let (reference, reply) = (parts.skip().ok()?, parts.skip().ok()?);
    Some(encoded::tuple(&[
        &encoded::atom("io_reply"),
        &encoded::list(&[]),
        reference,
        reply,
    ]))
}
