//! Distribution as the control connection to a Rust origin.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, OnceLock};

use super::runtime;
use crate::distribution::{self, encoded};
use crate::os;
use crate::protocol::erlang::packets::Packets;
use crate::protocol::erlang::tunnel;
use crate::term::Term;
use crate::util::io_thread;
use crate::util::mutex::{Condvar, Mutex};
use crate::util::threads;
use crate::util::timeouts::{Deadline, LAST_WORDS};

struct Joined {
    node: Arc<distribution::Node>,
    /// The sending end of the control connection.
    output: OwnedFd,
    /// A forked child must not end the connection.
    os_pid: u32,
}

static JOINED: OnceLock<Joined> = OnceLock::new();
/// Whether this process exits, and the origin has not confirmed its last frame yet.
static IS_CLOSING: Mutex<bool> = Mutex::new(false);
static CLOSED: Condvar = Condvar::new();

pub(super) fn node() -> Option<Arc<distribution::Node>> {
    JOINED.get().map(|joined| Arc::clone(&joined.node))
}

/// Joins the cluster of the process `origin`. Returns the reading and the writing end of the control connection.
pub(super) fn connect(name: &str, cookie: &str, epmd_port: u16, origin: &[u8]) -> io::Result<(OwnedFd, OwnedFd)> {
    let options = distribution::node().name(name).cookie(cookie).epmd_port(epmd_port);
    let Ok(Term::Pid(origin)) = Term::decode(origin) else { return Err(io::Error::other("the origin sent no pid")) };
    let node = Arc::new(threads::block_on(options.start()).map_err(io::Error::other)?);
    let (member, mut process) = (node.member(), node.process());
    threads::block_on(process.monitor(&origin)).map_err(io::Error::other)?;
    let ((input, received), (output, sent)) = (Packets::pair()?, Packets::pair()?);
    let own = encoded::term(&Term::Pid(process.pid().clone()));
    // An error closes a socket, and that ends the node.
    io_thread::spawn(async move {
        let _ = tunnel::receive(&received, &mut process).await;
        if std::mem::take(&mut *IS_CLOSING.lock()) {
            CLOSED.notify_one();
            // The socket stays open, so that the process ends with its own status.
            std::future::pending().await
        }
    });
    io_thread::spawn(async move {
        member.send_and_flush(&origin, own).await;
        let _ = tunnel::send(sent, &member, &origin).await;
    });
    let _ = JOINED.set(Joined { node, output: output.try_clone()?, os_pid: std::process::id() }); // A node connects once.
    os::at_exit(finish);
    Ok((input, output))
}

/// Waits until the origin has all frames that the node has written. It confirms that by the end of its process.
extern "C" fn finish() {
    let Some(joined) = JOINED.get().filter(|joined| joined.os_pid == std::process::id()) else { return };
    let deadline = Deadline::after(LAST_WORDS);
    if let Some(node) = runtime::get() {
        // A later write would fail, and end the process with another status.
        node.out.finish(&[], deadline);
    }
    *IS_CLOSING.lock() = true;
    if rustix::net::shutdown(&joined.output, rustix::net::Shutdown::Write).is_ok() {
        CLOSED.wait_while_for(IS_CLOSING.lock(), deadline.left(), |is_closing| *is_closing);
    }
}
