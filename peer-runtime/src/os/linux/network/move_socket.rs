//! Replaces an unconnected socket with a socket from another network namespace.

use std::ffi::c_int;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::PathBuf;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};
use socket2::{Socket, Type};

/// The socket options that are copied to the new socket, grouped by protocol level. Applications commonly set these
/// before `connect` or `bind`.
const OPTIONS: &[(c_int, &[c_int])] = &[
    (SOL_SOCKET, &[libc::SO_REUSEADDR, libc::SO_REUSEPORT, libc::SO_KEEPALIVE, libc::SO_BROADCAST, libc::SO_LINGER]),
    (SOL_SOCKET, &[libc::SO_RCVTIMEO, libc::SO_SNDTIMEO, libc::SO_RCVLOWAT, libc::SO_OOBINLINE, libc::SO_TIMESTAMP]),
    (IPPROTO_TCP, &[libc::TCP_NODELAY, libc::TCP_KEEPIDLE, libc::TCP_KEEPINTVL, libc::TCP_KEEPCNT, libc::TCP_SYNCNT]),
    (IPPROTO_TCP, &[libc::TCP_USER_TIMEOUT, libc::TCP_MAXSEG, libc::TCP_CORK, libc::TCP_NOTSENT_LOWAT]),
    (IPPROTO_UDP, &[libc::UDP_SEGMENT, libc::UDP_GRO]),
    (IPPROTO_IP, &[libc::IP_TOS, libc::IP_TTL, libc::IP_MTU_DISCOVER, libc::IP_PKTINFO, libc::IP_RECVTOS]),
    (IPPROTO_IP, &[libc::IP_RECVERR, libc::IP_RECVTTL]),
    (IPPROTO_IPV6, &[libc::IPV6_V6ONLY, libc::IPV6_RECVPKTINFO, libc::IPV6_RECVTCLASS, libc::IPV6_MTU_DISCOVER]),
];

/// Gives `new` the flags, the options and the local port of `old`.
pub(super) fn imitate(old: &Socket, new: &Socket) -> io::Result<()> {
    new.set_nonblocking(old.nonblocking()?)?;
    for &(level, names) in OPTIONS {
        for &name in names {
            let changed = option(old, level, name).filter(|value| Some(value) != option(new, level, name).as_ref());
            changed.map_or(Ok(()), |value| set_option(new, level, name, &value))?;
        }
    }
    // Copy a buffer size only if it was changed, since setting it turns off automatic tuning. Halve it, because the
    // kernel doubles the value that is set.
    if old.recv_buffer_size()? != new.recv_buffer_size()? {
        new.set_recv_buffer_size(old.recv_buffer_size()? / 2)?;
    }
    if old.send_buffer_size()? != new.send_buffer_size()? {
        new.set_send_buffer_size(old.send_buffer_size()? / 2)?;
    }
    let Some(local) = old.local_addr()?.as_socket().filter(|local| local.port() != 0) else { return Ok(()) };
    // If the local port is taken, bind to any free port. The kernel may have assigned the same port to a socket that
    // was moved into this namespace earlier.
    new.bind(&local.into()).or_else(|_| new.bind(&SocketAddr::new(local.ip(), 0).into()))
}

/// Makes the descriptor `fd` of this process refer to `new`.
pub(super) fn replace_own(fd: RawFd, new: &Socket) -> io::Result<()> {
    if new.r#type()? == Type::STREAM {
        return overwrite(fd, new);
    }
    // By the time a socket sends its first datagram, its descriptor may have been duplicated or registered with epoll.
    // Make all duplicates and registrations refer to the new socket.
    let old = fs::read_link(format!("/proc/self/fd/{fd}"))?;
    let entries = fs::read_dir("/proc/self/fd")?.flatten();
    let open: Vec<(RawFd, PathBuf)> =
        entries.filter_map(|it| Some((it.file_name().to_str()?.parse().ok()?, it.path().read_link().ok()?))).collect();
    let epolls = open.iter().filter(|(_, target)| target.as_os_str() == "anon_inode:[eventpoll]");
    for (clone, _) in open.iter().filter(|(_, target)| *target == old) {
        let watches: Vec<_> = epolls.clone().filter_map(|(epoll, _)| watch_of(*epoll, *clone)).collect();
        overwrite(*clone, new)?;
        for (epoll, mut event) in watches {
            // SAFETY: the kernel only reads `event`. If two descriptors refer to the same epoll instance, the kernel
            // rejects the second registration.
            unsafe { libc::epoll_ctl(epoll.as_raw_fd(), libc::EPOLL_CTL_ADD, *clone, &raw mut event) };
        }
    }
    Ok(())
}

/// Removes `fd` from an epoll instance. Returns the instance and the event with which `fd` was registered.
fn watch_of(epoll: RawFd, fd: RawFd) -> Option<(OwnedFd, libc::epoll_event)> {
    // Work on a duplicate, since another thread may close the original descriptor.
    let epoll = duplicate(epoll)?;
    let entries = fs::read_to_string(format!("/proc/self/fdinfo/{}", epoll.as_raw_fd())).ok()?;
    let event = entries.lines().find_map(|line| match line.split_ascii_whitespace().collect::<Vec<_>>()[..] {
        ["tfd:", watched, "events:", events, "data:", data, ..] if watched.parse() == Ok(fd) => {
            Some(libc::epoll_event {
                events: u32::from_str_radix(events, 16).ok()?,
                u64: u64::from_str_radix(data, 16).ok()?,
            })
        }
        _ => None,
    })?;
    // SAFETY: `EPOLL_CTL_DEL` needs no event. It fails if the registration belongs to an earlier file with the same
    // descriptor number.
    let removed = unsafe { libc::epoll_ctl(epoll.as_raw_fd(), libc::EPOLL_CTL_DEL, fd, std::ptr::null_mut()) };
    (removed == 0).then_some((epoll, event))
}

fn overwrite(fd: RawFd, new: &Socket) -> io::Result<()> {
    // SAFETY: `fd` stays open, and stays a socket of the same kind, so its owner can go on using it.
    let result = unsafe {
        let is_closed_on_exec = libc::fcntl(fd, libc::F_GETFD) & libc::FD_CLOEXEC != 0;
        libc::dup3(new.as_raw_fd(), fd, if is_closed_on_exec { libc::O_CLOEXEC } else { 0 })
    };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn duplicate(fd: RawFd) -> Option<OwnedFd> {
    // SAFETY: `fcntl` takes any number, and nothing else owns the descriptor that it returns.
    unsafe {
        Some(libc::fcntl(fd, libc::F_DUPFD_CLOEXEC, 0)).filter(|copy| *copy >= 0).map(|it| OwnedFd::from_raw_fd(it))
    }
}

/// `None` if the socket has no such option.
pub(super) fn option(socket: &Socket, level: c_int, name: c_int) -> Option<Vec<u8>> {
    let mut value = [0_u8; size_of::<libc::timeval>()];
    let mut length = value.len() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes.
    let result =
        unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, value.as_mut_ptr().cast(), &raw mut length) };
    (result == 0).then(|| value[..length as usize].to_vec())
}

pub(super) fn set_option(socket: &Socket, level: c_int, name: c_int, value: &[u8]) -> io::Result<()> {
    // SAFETY: the kernel reads the bytes of `value`.
    match unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value.as_ptr().cast(), value.len() as u32) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
