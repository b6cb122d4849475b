//! Uses Erlang distribution as the control connection of a Rust node.

use std::future::pending;
use std::io;
use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, HALT_FLUSH_TIMEOUT};
use peer_node::distribution::PidOrName;
use peer_node::protocol::erlang::term_socket::TermSocket;
use peer_node::protocol::erlang::tunnel;
use peer_node::protocol::link::reader::AsyncFdReader;
use peer_node::protocol::wire::frame::FrameStream;
use peer_node::term::Term;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::calls::connection::{ConnectionContext, FrameReader};

/// Spawns a task that forwards a node's frames through Erlang distribution. The node's first
/// message is its pid. The task finishes when all frames are handled.
pub(crate) fn attach(
    mut context: ConnectionContext,
    tasks: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    let (member, mut process) = context
        .peer
        .erlang
        .take_control()
        .ok_or(io::ErrorKind::NotConnected)?;
    let ((input, received), (output, sent)) = (TermSocket::pair()?, TermSocket::pair()?);
    for fd in [&input, &output] {
        rustix::io::ioctl_fionbio(fd, true)?;
    }
    context.peer.link.outbox.open(output)?;
    // The last frames may still be in transit when the node exits, so the reader stops only when
    // the tunnel closes.
    let (open, closed) = watch::channel(false);
    let mut ending = std::mem::replace(&mut context.process_exited, closed);
    let stream = FrameStream::text_then_frames(context.peer.link.frame_limit);
    let peer = Arc::clone(&context.peer);
    let broke = move |error: io::Error| {
        peer.console.note(&format!(
            "the control connection over distribution broke: {error}"
        ))
    };
    let frames = FrameReader {
        reader: AsyncFdReader::new(input)?,
        stream,
        context,
    };
    let carry = async move {
        let _open = open;
        let first = tokio::select! {
            biased;
            first = process.message(Deadline::at(None)) => first,
            () = io_thread::wait_until_set(&mut ending) => None,
        };
        let Some(Ok(Term::Pid(node))) = first.as_deref().map(Term::decode) else {
            return;
        };
        process.watch_connected(&node.node, PidOrName::Pid(node.clone()));
        let mut exited = ending.clone();
        // Any error closes the connection, which the control process then reports.
        let receive = async {
            match tunnel::receive(&received, &mut process).await {
                // The node waits for `process` to be dropped before it exits.
                Ok(()) => drop(process),
                // The node is down. No note is needed, because its exit status gives the reason.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => return,
                Err(error) => return broke(error),
            }
            io_thread::wait_until_set(&mut exited).await;
        };
        let send = async {
            tunnel::send(sent, &member, &node)
                .await
                .unwrap_or_else(&broke);
            pending().await
        };
        let give_up = async {
            io_thread::wait_until_set(&mut ending).await;
            Deadline::after(HALT_FLUSH_TIMEOUT).wait().await;
        };
        tokio::select! {
            () = receive => {}
            () = send => {}
            () = give_up => {}
        }
    };
    tasks.push(io_thread::spawn(async move {
        tokio::join!(carry, frames.run());
    }));
    Ok(())
}
