//! Moves a socket into a test network when it first uses an address of that network.
//!
//! The address alone determines the network, so any number of tests can share a thread.
//!
//! Socket system calls are intercepted in two ways. A seccomp filter covers a test's threads and child processes.
//! Threads that existed before the filter was installed do not have it, so the `wrappers` module covers them by
//! overriding the C library's functions.

use std::ffi::c_int;
use std::net::Ipv4Addr;
use std::os::fd::{BorrowedFd, OwnedFd, RawFd};
use std::sync::{OnceLock, mpsc};
use std::{fs, io};

use peer_base::util::threads;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags};
use socket2::{Domain, SockRef, Socket, Type};

use super::{destination, move_socket, refusal};
use crate::os::linux::seccomp::{Answer, Filter, Listener, Notification, Rule};

/// A function that returns the `SO_MARK` value of the test network that contains an address, if there is one. It must
/// not allocate or take a lock.
type MarkOf = fn(Ipv4Addr) -> Option<u32>;
/// Creates a socket in the network of this address, from the arguments of `socket(2)`.
type SocketIn = fn(Ipv4Addr, [i32; 3]) -> io::Result<OwnedFd>;

struct Router {
    /// The pid of the process that owns the networks. A forked child must not use its parent's networks.
    pid: u32,
    mark_of: MarkOf,
    socket_in: SocketIn,
}

static ROUTER: OnceLock<Router> = OnceLock::new();

/// Redirects the socket calls that any thread of this process makes through the C library.
pub(crate) fn redirect_process(mark_of: MarkOf, socket_in: SocketIn) -> io::Result<()> {
    ROUTER.get_or_init(|| Router { pid: std::process::id(), mark_of, socket_in });
    Ok(())
}

/// Intercepts every socket system call that takes an address. This applies to the calling thread, and to the threads
/// and child processes that it starts later.
pub(crate) fn redirect_thread() -> io::Result<()> {
    // SAFETY: the descriptor is invalid, so the kernel reads nothing.
    if unsafe { libc::syscall(libc::SYS_connect, probe(), 0_usize, 0_usize) } == 0 {
        return Ok(());
    }
    let (sender, installed) = mpsc::channel();
    // Start the thread that answers the intercepted system calls before installing the filter, so that this new thread
    // does not inherit the filter. The thread exits after the last filtered thread has exited.
    threads::spawn("peer-sockets", move || installed.into_iter().for_each(|listener| serve(&listener)))?;
    let always = [libc::SYS_connect, libc::SYS_bind, libc::SYS_sendmsg, libc::SYS_sendmmsg].map(Rule::always);
    // Intercept `sendto` only if its address length is not 0. This skips `send`, which is `sendto` without an address.
    let filter = Filter::new(&[&always[..], &[Rule::any_bit(libc::SYS_sendto, 5, u32::MAX)]].concat());
    sender.send(filter.install().map_err(|error| refusal::of_filter(&error))?).map_err(io::Error::other)
}

/// Returns an invalid descriptor number that is used to test whether a thread has the filter. A `connect` on this
/// descriptor succeeds if the filter is installed, and fails otherwise.
fn probe() -> RawFd {
    RawFd::MIN + std::process::id() as RawFd
}

fn serve(listener: &Listener) {
    while let Ok(Some(call)) = listener.next() {
        let read = |at, bytes: &mut [u8]| destination::read_thread(call.tid, at, bytes);
        let ip = call.call.and_then(|number| destination::of(number, call.args, read));
        let answer = match ip.and_then(Route::to) {
            Some(route) => match route.take(listener, &call) {
                Ok(()) => Answer::Continue,
                Err(error) => Answer::Error(errno(&error)),
            },
            None if call.call == Some(libc::SYS_connect) && call.args[0] as RawFd == probe() => Answer::Value(0),
            None => Answer::Continue,
        };
        listener.answer(&call, answer);
    }
}

fn errno(error: &io::Error) -> Errno {
    Errno::from_io_error(error).unwrap_or(Errno::NETUNREACH)
}

/// An address in a test network, with the data needed to move a socket into that network.
struct Route {
    ip: Ipv4Addr,
    mark: u32,
    socket_in: SocketIn,
}

impl Route {
    fn to(ip: Ipv4Addr) -> Option<Self> {
        let router = ROUTER.get().filter(|router| router.pid == std::process::id())?;
        Some(Self { ip, mark: (router.mark_of)(ip)?, socket_in: router.socket_in })
    }

    /// Creates a socket in the test network with the same settings as `old`. Returns `None` if `old` is already in that
    /// network, or if the kernel will reject the intercepted system call anyway.
    fn replacement(&self, old: &Socket) -> io::Result<Option<Socket>> {
        let (domain, kind) = (old.domain()?, old.r#type()?);
        let is_in_use = kind == Type::STREAM && (old.peer_addr().is_ok() || old.is_listener()?);
        if old.mark()? == self.mark || is_in_use || ![Domain::IPV4, Domain::IPV6].contains(&domain) {
            return Ok(None);
        }
        // A socket that is bound to a specific address, or was already moved to another network, is in use elsewhere
        // and must not be moved.
        if old.mark()? != 0 || old.local_addr()?.as_socket().is_some_and(|local| !local.ip().is_unspecified()) {
            return Err(Errno::NETUNREACH.into());
        }
        let protocol = old.protocol()?.map_or(0, c_int::from);
        let new = Socket::from((self.socket_in)(self.ip, [domain.into(), kind.into(), protocol])?);
        move_socket::imitate(old, &new).map(|()| Some(new))
    }

    /// Moves the socket `fd` of this process into the test network.
    fn take_own(&self, fd: RawFd) -> io::Result<()> {
        if fd < 0 {
            return Ok(());
        }
        // SAFETY: the descriptor stays open, because its owner is blocked in a call that uses it.
        let old = unsafe { BorrowedFd::borrow_raw(fd) };
        self.replacement(&SockRef::from(&old))?.map_or(Ok(()), |new| move_socket::replace_own(fd, &new))
    }

    /// Moves the socket of a suspended system call into the test network.
    fn take(&self, listener: &Listener, call: &Notification) -> io::Result<()> {
        let (tid, fd) = (call.tid, call.args[0] as RawFd);
        if fs::exists(format!("/proc/self/task/{tid}"))? {
            return self.take_own(fd);
        }
        let child = Pid::from_raw(field(&format!("/proc/{tid}/status"), "Tgid:", 10)?).ok_or(Errno::SRCH)?;
        let child = rustix::process::pidfd_open(child, PidfdFlags::empty())?;
        let old = Socket::from(rustix::process::pidfd_getfd(child, fd, PidfdGetfdFlags::empty())?);
        let Some(new) = self.replacement(&old)? else { return Ok(()) };
        let flags = field(&format!("/proc/{tid}/fdinfo/{fd}"), "flags:", 8)?;
        listener.replace_descriptor(call, fd, new, flags & libc::O_CLOEXEC != 0)
    }
}

fn field(path: &str, name: &str, radix: u32) -> io::Result<i32> {
    let number = |line: &str| i32::from_str_radix(line.strip_prefix(name)?.trim(), radix).ok();
    fs::read_to_string(path)?.lines().find_map(number).ok_or_else(|| Errno::SRCH.into())
}

/// Whether this process has ever created a test network.
pub(super) fn is_active() -> bool {
    ROUTER.get().is_some()
}

/// Moves the calling thread's socket `fd` into the test network that contains `ip`, if there is one.
pub(super) fn before_call(fd: RawFd, ip: Ipv4Addr) -> Result<(), Errno> {
    /// Serializes the moves, since two threads may send the first datagram on the same socket at once.
    static MOVING: peer_base::util::mutex::Mutex<()> = peer_base::util::mutex::Mutex::new(());
    let Some(route) = Route::to(ip) else { return Ok(()) };
    let _moving = MOVING.lock();
    route.take_own(fd).map_err(|error| errno(&error))
}
