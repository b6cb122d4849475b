//! The background tasks that read the console and serve the control connection of one process.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use peer_base::util::io_thread;
use peer_node::protocol::wire::message::{BootSpec, ControlTransport};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::outliving::{self, SparePipe};
use crate::calls::connection::{ConnectionContext, ConnectionEvent};
use crate::calls::heartbeat::send_heartbeats;
use crate::erlang;
use crate::link::tcp::ControlListener;
use crate::options::peer_kind::{Dialect, PeerKind};
use crate::process::client::SpawnedProcess;
use crate::readiness::ReadinessMonitor;
use crate::state::incarnation::Incarnation;

/// A spawned process, and everything that the origin needs to connect to it.
pub(crate) struct ConnectionSetup {
    pub(crate) spawned: SpawnedProcess,
    pub(crate) listener: Option<ControlListener>,
    pub(crate) spec: BootSpec,
    /// The first frame to send to the node.
    pub(crate) boot_frame: Vec<u8>,
}

pub(super) struct LinkTasks {
    /// What the tasks report to the control task.
    pub(super) events: mpsc::UnboundedReceiver<ConnectionEvent>,
    process_exited: watch::Sender<bool>,
    readers: Vec<JoinHandle<()>>,
    /// For the output of the descendants that outlive the process.
    pub(super) spare_pipes: Vec<SparePipe>,
    /// The task that sends queued frames and heartbeats, and times out calls.
    maintenance: JoinHandle<()>,
}

impl LinkTasks {
    /// Connects to the process. A failure arrives in `events`, as the end of the connection.
    pub(super) fn spawn(
        peer: &Arc<Incarnation>,
        readiness: Option<&Arc<ReadinessMonitor>>,
        setup: ConnectionSetup,
    ) -> Self {
        let (event_sender, event_receiver) = mpsc::unbounded_channel();
        let (exit_sender, exit_receiver) = watch::channel(false);
        let context = ConnectionContext {
            peer: Arc::clone(peer),
            token: setup.spec.token,
            events: event_sender,
            has_received_data: Arc::new(AtomicBool::new(true)),
            process_exited: exit_receiver,
            intercept: None,
        };

        let maintenance = spawn_maintenance(context.clone(), &setup.spec);
        let spare_pipes = outliving::copy_pipes(peer, &setup.spawned).unwrap_or_else(|error| {
            context.report_read_error(&error);
            Vec::new()
        });
        let mut readers = Vec::new();
        if let Err(error) = spawn_readers(context.clone(), readiness, setup, &mut readers) {
            context.report_read_error(&error);
        }

        Self {
            events: event_receiver,
            process_exited: exit_sender,
            readers,
            spare_pipes,
            maintenance,
        }
    }

    /// Tells the readers that the process has exited, and waits until they have read its remaining
    /// output and messages.
    pub(super) async fn drain_readers(&mut self) {
        self.process_exited.send_replace(true);
        for reader in self.readers.drain(..) {
            // Ignore the error: a reader task that panicked has nothing more to read.
            let _ = reader.await;
        }
    }

    pub(super) fn stop_maintenance(&self) {
        io_thread::abort(&self.maintenance.abort_handle());
    }
}

/// Starts the tasks that read the console and the control connection.
fn spawn_readers(
    context: ConnectionContext,
    readiness: Option<&Arc<ReadinessMonitor>>,
    setup: ConnectionSetup,
    tasks: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    let SpawnedProcess {
        stdin,
        frames,
        mut console,
        ..
    } = setup.spawned;
    let dialect = context.peer.identity.kind.dialect();

    if let Some(readiness) = readiness {
        if dialect.is_none() {
            // A program has no control connection, so the monitor gets all of its pipes.
            return readiness.attach(context, stdin, frames, console, tasks);
        }
        // The monitor takes over the console of a node, in which it may have to find a line.
        readiness.start_monitoring(context.clone(), None, console.take(), tasks)?;
    }

    let boot_frame = &setup.boot_frame;
    if dialect == Some(Dialect::Erlang) {
        erlang::attach(context, stdin, frames, console, setup.listener, tasks)
    } else if matches!(setup.spec.transport, ControlTransport::Distribution { .. }) {
        // The frames of this Rust node travel through Erlang distribution, so it needs neither a
        // pipe for frames nor a listener.
        erlang::attach_tunnel(context.clone(), tasks)?;
        context.attach(stdin, None, console, None, boot_frame, tasks)
    } else {
        context.attach(stdin, frames, console, setup.listener, boot_frame, tasks)
    }
}

/// Spawns the task that sends queued frames, times out calls, and sends heartbeats while the peer
/// is alive.
fn spawn_maintenance(context: ConnectionContext, spec: &BootSpec) -> JoinHandle<()> {
    let ConnectionContext {
        peer,
        has_received_data,
        events,
        ..
    } = context;
    let needs_heartbeats = match spec.transport {
        // An Erlang node does not answer heartbeats.
        ControlTransport::Tcp { heartbeat, .. } => {
            heartbeat && peer.identity.kind != PeerKind::Erlang
        }
        _ => false,
    };

    io_thread::spawn(async move {
        let expire_calls = peer.link.calls.expire(
            || peer.process.is_exiting(),
            || peer.process.is_writing_core(),
        );
        let heartbeats = async {
            if needs_heartbeats {
                send_heartbeats(&peer, &has_received_data, &events).await;
            }
        };
        tokio::join!(peer.link.outbox.drive(), expire_calls, heartbeats);
    })
}
