//! Connects a node to a Rust origin by tunnelling the control connection through Erlang
//! distribution.
//!
//! The node reads and writes two local sockets, as it would any control connection. Two tasks on
//! the I/O thread move the bytes between those sockets and an Erlang process in the origin.

use std::io;
use std::net::IpAddr;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};

use peer_base::os;
use peer_base::os::byte_stream::ByteStream;
use peer_base::util::io_thread;
use peer_base::util::mutex::{Condvar, Mutex};
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, HALT_FLUSH_TIMEOUT};

use super::runtime;
use crate::distribution::{self, Process, encoded};
use crate::protocol::erlang::term_socket::TermSocket;
use crate::protocol::erlang::tunnel;
use crate::protocol::link::blocking::ConnectionEnds;
use crate::term::Term;

struct OpenTunnel {
    cluster_node: Arc<distribution::Node>,
    /// The sending end of the control connection.
    node_write_end: ByteStream,
    /// The operating system's id of the process that connected. The exit handler checks it, because
    /// a forked child must not close the connection.
    os_pid: u32,
}

static TUNNEL: OnceLock<OpenTunnel> = OnceLock::new();
/// Whether this process is exiting, and still waits for the origin to confirm the last frame.
static IS_CLOSING: Mutex<bool> = Mutex::new(false);
static CLOSED: Condvar = Condvar::new();

/// The cluster node that carries the tunnel, if this process has a tunnel.
pub(super) fn node() -> Option<Arc<distribution::Node>> {
    TUNNEL.get().map(|tunnel| Arc::clone(&tunnel.cluster_node))
}

/// Joins the cluster of the Erlang process whose encoded pid is `origin` as `name@host`, and opens
/// the control connection to that process. Registers an exit handler that waits for the last frames
/// to arrive.
pub(super) fn connect(
    name: &str,
    host: &str,
    cookie: &str,
    epmd_port: u16,
    origin: &[u8],
) -> io::Result<ConnectionEnds> {
    let mut options = distribution::node()
        .name(format!("{name}@{host}"))
        .cookie(cookie)
        .epmd_port(epmd_port);
    // Without this, a host that is not a loopback address would open all interfaces.
    options.listen.interface = Some(resolve_host(host)?);
    let Ok(Term::Pid(origin)) = Term::decode(origin) else {
        return Err(io::Error::other("the origin sent no pid"));
    };

    let cluster_node = threads::block_on(options.start()).map_err(io::Error::other)?;
    let cluster_node = Arc::new(cluster_node);
    let local_node = cluster_node.handle();
    let process = cluster_node.process();
    // The monitor's `DOWN` message ends the tunnel.
    threads::block_on(process.monitor(&origin)).map_err(io::Error::other)?;

    // Each direction has its own socket pair. The node gets the first socket of each pair, and a
    // task gets the second one.
    let (node_read_end, to_node) = TermSocket::pair()?;
    let (node_write_end, from_node) = TermSocket::pair()?;
    let own_pid = encoded::term(&Term::Pid(process.pid().clone()));

    // The two tasks ignore errors. A task that fails closes its socket, and the node then exits
    // because it has lost its control connection.
    io_thread::spawn(receive_from_origin(process, to_node));
    io_thread::spawn(async move {
        // The first message tells the origin which process is this end of the tunnel.
        local_node.send_and_flush(&origin, own_pid).await;
        let _ = tunnel::send(from_node, &local_node, &origin).await;
    });

    let open_tunnel = OpenTunnel {
        cluster_node,
        node_write_end: node_write_end.try_clone()?,
        os_pid: std::process::id(),
    };
    // This cannot fail, because a node connects only once.
    let _ = TUNNEL.set(open_tunnel);
    os::at_exit(close_at_exit);
    Ok(ConnectionEnds {
        read: node_read_end,
        write: node_write_end,
    })
}

/// Looks up the address of `host`. The lookup needs the runtime of the I/O thread.
fn resolve_host(host: &str) -> io::Result<IpAddr> {
    let host = host.to_owned();
    let lookup = io_thread::run(async move { distribution::resolve_host(&host).await });
    threads::block_on(lookup).unwrap_or_else(|| Err(io::Error::other("the I/O thread has stopped")))
}

/// Writes the bytes that `process` receives to the node's socket, until the origin ends the tunnel.
async fn receive_from_origin(mut process: Process, to_node: UnixStream) {
    let _ = tunnel::receive(&to_node, &mut process).await;

    // If `close_at_exit` is waiting, the end of the tunnel is the confirmation that it waits for.
    let was_closing = std::mem::replace(&mut *IS_CLOSING.lock(), false);
    if was_closing {
        CLOSED.notify_one();
        // Keep the socket open. If it closed, the node would treat the connection as lost, and exit
        // with the wrong status.
        std::future::pending().await
    }
}

/// An exit handler that waits until the origin has received all frames from this node. The origin
/// confirms receipt by ending the Erlang process at its end of the tunnel.
extern "C" fn close_at_exit() {
    let Some(tunnel) = TUNNEL.get() else { return };
    let is_forked_child = tunnel.os_pid != std::process::id();
    if is_forked_child {
        return;
    }

    let deadline = Deadline::after(HALT_FLUSH_TIMEOUT);
    if let Some(node) = runtime::get() {
        // Flush the output now, and drop all later messages. A write after the socket shutdown
        // below would fail, and the process would then exit with the wrong status.
        node.out.send_queue_and_finish(deadline);
    }

    // The sending task reads the shutdown as the end of file, and passes that on to the origin.
    *IS_CLOSING.lock() = true;
    let shutdown = rustix::net::shutdown(&tunnel.node_write_end, rustix::net::Shutdown::Write);
    if shutdown.is_ok() {
        CLOSED.wait_while_for(IS_CLOSING.lock(), deadline.remaining(), |is_closing| {
            *is_closing
        });
    }
}
