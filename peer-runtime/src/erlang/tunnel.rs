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
use peer_node::protocol::wire::frame::FrameStream;
use peer_node::term::{Pid, Term};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::calls::connection::{ConnectionContext, FrameReader};
use crate::link::streams::StreamKind;
use crate::state::erlang_peer::DistControlEnd;
use crate::state::incarnation::Incarnation;

/// Spawns a task that forwards a node's frames through Erlang distribution. The task finishes when
/// all frames are handled.
pub(crate) fn attach(
    mut context: ConnectionContext,
    tasks: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    let peer = Arc::clone(&context.peer);
    // `prepare` has created the Erlang process to which the node sends its messages.
    let Some(DistControlEnd {
        local_node,
        process: erlang_process,
    }) = peer.erlang.take_control()
    else {
        return Err(io::ErrorKind::NotConnected.into());
    };

    // One pair carries the bytes from the node, and the other one the bytes to it. The origin's
    // ends must be non-blocking.
    let (origin_reader, tunnel_writer) = TermSocket::pair()?;
    let (origin_writer, tunnel_reader) = TermSocket::pair()?;
    rustix::io::ioctl_fionbio(&origin_reader, true)?;
    rustix::io::ioctl_fionbio(&origin_writer, true)?;
    peer.link.outbox.open(origin_writer)?;

    // The last frames may still be in transit when the node exits. But a `FrameReader` stops
    // when its flag `process_exited` is set, or when the sender of that flag is dropped. So the
    // tunnel takes the real flag, and the reader gets one whose sender is dropped after the tunnel
    // has ended.
    let (stop_reading_tx, stop_reading_rx) = watch::channel(false);
    let node_exited = std::mem::replace(&mut context.process_exited, stop_reading_rx);
    let frame_reader = FrameReader {
        reader: context.open_stream(StreamKind::Socket, origin_reader)?,
        stream: FrameStream::text_then_frames(peer.link.frame_limit),
        context,
    };

    let tunnel = Tunnel {
        erlang_process,
        node_exited,
        tunnel_writer,
        tunnel_reader,
        local_node,
        peer,
    };
    let run_tunnel = async move {
        tunnel.run().await;
        drop(stop_reading_tx);
    };
    tasks.push(io_thread::spawn(async move {
        tokio::join!(run_tunnel, frame_reader.run());
    }));
    Ok(())
}

struct Tunnel {
    /// The Erlang process in the origin to which the node sends its messages.
    erlang_process: Process,
    node_exited: watch::Receiver<bool>,
    /// The tunnel writes the bytes from the node to this socket.
    tunnel_writer: UnixStream,
    /// The tunnel reads the bytes for the node from this socket.
    tunnel_reader: UnixStream,
    local_node: LocalNodeHandle,
    peer: Arc<Incarnation>,
}

impl Tunnel {
    /// Carries bytes in both directions, until the node has exited or receiving fails.
    async fn run(mut self) {
        let Some(node_pid) = self.receive_node_pid().await else {
            return;
        };
        // Monitor the node's process, so that `tunnel::receive` fails when the node goes down.
        self.erlang_process
            .watch_connected(&node_pid.node, PidOrName::Pid(node_pid.clone()));

        // An error closes the connection, which the control process then reports.
        let mut node_exited = self.node_exited.clone();
        let receive = async {
            match tunnel::receive(&self.tunnel_writer, &mut self.erlang_process).await {
                Ok(()) => {
                    // The node waits for `erlang_process` to be dropped before it exits.
                    drop(self.erlang_process);
                    io_thread::wait_until_set(&mut node_exited).await;
                }
                // The node is down. No note is needed, because its exit status gives the reason.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => note_broken_connection(&self.peer, &error),
            }
        };
        let send = async {
            if let Err(error) = tunnel::send(self.tunnel_reader, &self.local_node, &node_pid).await
            {
                note_broken_connection(&self.peer, &error);
            }
            // The end of this direction does not end the other one.
            pending().await
        };
        // After the node's exit, wait only a limited time for its last frames.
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
            message = self.erlang_process.message(Deadline::at(None)) => message?,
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
