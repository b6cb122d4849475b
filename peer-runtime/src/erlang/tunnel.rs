//! Uses Erlang distribution as the control connection of a Rust node.
//!
//! The origin reads and writes the node's frames as usual, on one socket pair for each direction.
//! A [`Tunnel`] carries the bytes between the other ends of these pairs and the node, as Erlang
//! messages.

use std::future::pending;
use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, HALT_FLUSH_TIMEOUT};
use peer_node::distribution::{LocalNodeHandle, PidOrName, Process};
use peer_node::protocol::erlang::term_socket::TermSocket;
use peer_node::protocol::erlang::tunnel;
use peer_node::protocol::link::reader::AsyncFdReader;
use peer_node::protocol::wire::frame::FrameStream;
use peer_node::term::{Pid, Term};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::calls::connection::{ConnectionContext, FrameReader};
use crate::state::incarnation::Incarnation;

/// Spawns a task that forwards a node's frames through Erlang distribution. The task finishes when
/// all frames are handled.
pub(crate) fn attach(
    mut context: ConnectionContext,
    tasks: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    let peer = Arc::clone(&context.peer);
    let Some((local_node, process)) = peer.erlang.take_control() else {
        return Err(io::ErrorKind::NotConnected.into());
    };

    let (input, from_node) = TermSocket::pair()?;
    let (output, to_node) = TermSocket::pair()?;
    rustix::io::ioctl_fionbio(&input, true)?;
    rustix::io::ioctl_fionbio(&output, true)?;
    peer.link.outbox.open(output)?;

    // The last frames may still be in transit when the node exits. So the reader gets another
    // flag, which stops it only when `tunnel_open` is dropped.
    let (tunnel_open, tunnel_closed) = watch::channel(false);
    let node_exited = std::mem::replace(&mut context.process_exited, tunnel_closed);
    let frame_reader = FrameReader {
        reader: AsyncFdReader::new(input)?,
        stream: FrameStream::text_then_frames(peer.link.frame_limit),
        context,
    };

    let tunnel = Tunnel {
        process,
        node_exited,
        from_node,
        to_node,
        local_node,
        peer,
    };
    let run_tunnel = async move {
        tunnel.run().await;
        drop(tunnel_open);
    };
    tasks.push(io_thread::spawn(async move {
        tokio::join!(run_tunnel, frame_reader.run());
    }));
    Ok(())
}

struct Tunnel {
    /// The Erlang process in the origin to which the node sends its messages.
    process: Process,
    node_exited: watch::Receiver<bool>,
    /// The tunnel writes the bytes from the node to this socket.
    from_node: UnixStream,
    /// The tunnel reads the bytes for the node from this socket.
    to_node: UnixStream,
    local_node: LocalNodeHandle,
    peer: Arc<Incarnation>,
}

impl Tunnel {
    /// Carries bytes in both directions, until the node has exited or receiving fails.
    async fn run(mut self) {
        let Some(pid) = self.receive_node_pid().await else {
            return;
        };
        self.process
            .watch_connected(&pid.node, PidOrName::Pid(pid.clone()));

        // An error closes the connection, which the control process then reports.
        let mut node_exited = self.node_exited.clone();
        let receive = async {
            match tunnel::receive(&self.from_node, &mut self.process).await {
                Ok(()) => {
                    // The node waits for `process` to be dropped before it exits.
                    drop(self.process);
                    io_thread::wait_until_set(&mut node_exited).await;
                }
                // The node is down. No note is needed, because its exit status gives the reason.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => note_broken_connection(&self.peer, &error),
            }
        };
        let send = async {
            if let Err(error) = tunnel::send(self.to_node, &self.local_node, &pid).await {
                note_broken_connection(&self.peer, &error);
            }
            // The end of this direction does not end the other one.
            pending().await
        };
        let give_up = async {
            io_thread::wait_until_set(&mut self.node_exited).await;
            Deadline::after(HALT_FLUSH_TIMEOUT).wait().await;
        };

        tokio::select! {
            () = receive => {}
            () = send => {}
            () = give_up => {}
        }
    }

    /// Waits for the node's first message, which is its pid. Returns `None` if the node exits
    /// first, or sends something else.
    async fn receive_node_pid(&mut self) -> Option<Pid> {
        let message = tokio::select! {
            biased;
            message = self.process.message(Deadline::at(None)) => message?,
            () = io_thread::wait_until_set(&mut self.node_exited) => return None,
        };

        match Term::decode(&message) {
            Ok(Term::Pid(pid)) => Some(pid),
            _ => None,
        }
    }
}

fn note_broken_connection(peer: &Incarnation, error: &io::Error) {
    let note = format!("the control connection over distribution broke: {error}");
    peer.console.note(&note);
}
