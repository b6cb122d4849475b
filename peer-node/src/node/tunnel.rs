//! Connects a node to a Rust origin by tunnelling the control connection through Erlang
//! distribution.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, OnceLock};

use peer_base::os;
use peer_base::util::io_thread;
use peer_base::util::mutex::{Condvar, Mutex};
use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, HALT_FLUSH_TIMEOUT};

use super::runtime;
use crate::distribution::{self, encoded};
use crate::protocol::erlang::term_socket::TermSocket;
use crate::protocol::erlang::tunnel;
use crate::term::Term;

struct OpenTunnel {
    node: Arc<distribution::Node>,
    /// The sending end of the control connection.
    output: OwnedFd,
    /// The operating system's id of the process that connected. The exit handler checks it, because
    /// a forked child must not close the connection.
    os_pid: u32,
}

static TUNNEL: OnceLock<OpenTunnel> = OnceLock::new();
/// Whether this process is exiting, and still waits for the origin to confirm the last frame.
static IS_CLOSING: Mutex<bool> = Mutex::new(false);
static CLOSED: Condvar = Condvar::new();

pub(super) fn node() -> Option<Arc<distribution::Node>> {
    TUNNEL.get().map(|joined| Arc::clone(&joined.node))
}

/// Joins the cluster of the Erlang process whose encoded pid is `origin`. Returns the read end and
/// the write end of the control connection.
pub(super) fn connect(
    name: &str,
    cookie: &str,
    epmd_port: u16,
    origin: &[u8],
) -> io::Result<(OwnedFd, OwnedFd)> {
    let options = distribution::node()
        .name(name)
        .cookie(cookie)
        .epmd_port(epmd_port);
    let Ok(Term::Pid(origin)) = Term::decode(origin) else {
        return Err(io::Error::other("the origin sent no pid"));
    };
    let node = Arc::new(threads::block_on(options.start()).map_err(io::Error::other)?);
    let (member, mut process) = (node.member(), node.process());
    threads::block_on(process.monitor(&origin)).map_err(io::Error::other)?;
    let ((input, received), (output, sent)) = (TermSocket::pair()?, TermSocket::pair()?);
    let own = encoded::term(&Term::Pid(process.pid().clone()));
    // The two tasks below ignore errors. A task that fails closes its socket, and the node then
    // exits because it has lost its control connection.
    io_thread::spawn(async move {
        let _ = tunnel::receive(&received, &mut process).await;
        if std::mem::take(&mut *IS_CLOSING.lock()) {
            CLOSED.notify_one();
            // Keep the socket open. If it closed, the node would treat the connection as lost, and
            // exit with the wrong status.
            std::future::pending().await
        }
    });
    io_thread::spawn(async move {
        member.send_and_flush(&origin, own).await;
        let _ = tunnel::send(sent, &member, &origin).await;
    });
    let _ = TUNNEL.set(OpenTunnel {
        node,
        output: output.try_clone()?,
        os_pid: std::process::id(),
    }); // A node connects once.
    os::at_exit(close_at_exit);
    Ok((input, output))
}

/// An exit handler that waits until the origin has received all frames from this node. The origin
/// confirms receipt by ending the Erlang process at its end of the tunnel.
extern "C" fn close_at_exit() {
    let Some(joined) = TUNNEL
        .get()
        .filter(|joined| joined.os_pid == std::process::id())
    else {
        return;
    };
    let deadline = Deadline::after(HALT_FLUSH_TIMEOUT);
    if let Some(node) = runtime::get() {
        // Flush the output now, and drop all later messages. A write after the socket shutdown
        // below would fail, and the process would then exit with the wrong status.
        node.out.finish(&[], deadline);
    }
    *IS_CLOSING.lock() = true;
    if rustix::net::shutdown(&joined.output, rustix::net::Shutdown::Write).is_ok() {
        CLOSED.wait_while_for(IS_CLOSING.lock(), deadline.remaining(), |is_closing| {
            *is_closing
        });
    }
}
