//! Moves a socket into a test network when it first uses an address of that network.
//!
//! Each network has its own subnet, and the address alone determines the network. So any number of
//! tests can share a thread. The more obvious ways to let a test's own clients reach the nodes all
//! fail:
//!
//! - A single thread cannot enter a user namespace.
//! - A test that ran in a child process would lose its fixtures.
//! - Assigning all sockets of a test's threads to its network would break a global pool that the
//!   test happens to start.
//!
//! Socket calls are intercepted in two ways. The `wrappers` module overrides the C library's
//! functions for all threads of this process. The `filter` module covers the child processes and
//! the direct system calls of a test's threads.

use std::ffi::c_int;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::sync::OnceLock;

use peer_base::util::mutex::Mutex;
use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

use super::move_socket;

/// A function that returns the `SO_MARK` value of the test network that contains an address, if
/// there is one. It must not allocate or take a lock.
type MarkOf = fn(Ipv4Addr) -> Option<u32>;
/// Creates a socket in the network of this address, from the arguments of `socket(2)`.
type SocketIn = fn(Ipv4Addr, [i32; 3]) -> io::Result<OwnedFd>;

struct Router {
    /// The pid of the process that owns the networks. A forked child must not use its parent's
    /// networks.
    pid: u32,
    has_network: fn() -> bool,
    mark_of: MarkOf,
    socket_in: SocketIn,
}

static ROUTER: OnceLock<Router> = OnceLock::new();

/// Redirects the socket calls that any thread of this process makes through the C library.
pub(crate) fn redirect_process(
    has_network: fn() -> bool,
    mark_of: MarkOf,
    socket_in: SocketIn,
) -> io::Result<()> {
    ROUTER.get_or_init(|| Router {
        pid: std::process::id(),
        has_network,
        mark_of,
        socket_in,
    });
    Ok(())
}

/// Returns the pid of the process that owns the test networks, or `None` if it has never created
/// one.
pub(super) fn owner() -> Option<u32> {
    ROUTER.get().map(|router| router.pid)
}

/// Whether any test network exists right now.
pub(super) fn has_network() -> bool {
    ROUTER.get().is_some_and(|router| (router.has_network)())
}

/// Returns the error of a socket call whose socket could not be moved.
pub(super) fn errno(error: &io::Error) -> Errno {
    Errno::from_io_error(error).unwrap_or(Errno::NETUNREACH)
}

/// An address in a test network, with the data needed to move a socket into that network.
pub(super) struct Route {
    ip: Ipv4Addr,
    mark: u32,
    socket_in: SocketIn,
}

impl Route {
    pub(super) fn to(ip: Ipv4Addr) -> Option<Self> {
        let router = ROUTER.get()?;
        Some(Self {
            ip,
            mark: (router.mark_of)(ip)?,
            socket_in: router.socket_in,
        })
    }

    /// Whether a socket is already in this network.
    pub(super) fn has(&self, socket: &Socket) -> bool {
        socket.mark().is_ok_and(|mark| mark == self.mark)
    }

    /// Creates a socket in the test network with the same settings as `old`. Returns `None` if
    /// `old` is already in that network, or if the kernel will reject the intercepted system call
    /// anyway.
    pub(super) fn replacement(&self, old: &Socket) -> io::Result<Option<Socket>> {
        let (domain, kind) = (old.domain()?, old.r#type()?);
        let is_in_use = kind == Type::STREAM && (old.peer_addr().is_ok() || old.is_listener()?);
        if self.has(old) || is_in_use || ![Domain::IPV4, Domain::IPV6].contains(&domain) {
            return Ok(None);
        }
        // A socket that is bound to a specific address, or was already moved to another network, is
        // in use elsewhere and must not be moved.
        if old.mark()? != 0
            || old
                .local_addr()?
                .as_socket()
                .is_some_and(|local| !local.ip().is_unspecified())
        {
            return Err(Errno::NETUNREACH.into());
        }
        let protocol = old.protocol()?.map_or(0, c_int::from);
        let new = Socket::from((self.socket_in)(
            self.ip,
            [domain.into(), kind.into(), protocol],
        )?);
        move_socket::imitate(old, &new).map(|()| Some(new))
    }

    /// Moves a socket of the calling thread into the test network.
    pub(super) fn take_own(&self, old: &Socket) -> io::Result<()> {
        /// Serializes the moves, since two threads may send the first datagram on the same socket
        /// at once.
        static MOVING: Mutex<()> = Mutex::new(());
        let _moving = MOVING.lock();
        self.replacement(old)?
            .map_or(Ok(()), |new| move_socket::replace_own(old, &new))
    }
}
