//! Replaces an unconnected socket with a socket from another network namespace.

use std::ffi::c_int;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, RawFd};

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};
use rustix::event::epoll;
use socket2::Socket;

use super::descriptors::Table;
use super::epoll::{Registration, transfer};
use super::search::Search;

/// The socket options that are copied to the new socket, grouped by protocol level. Applications
/// commonly set these before `connect` or `bind`.
const OPTIONS: &[(c_int, &[c_int])] = &[
    (
        SOL_SOCKET,
        &[
            libc::SO_REUSEADDR,
            libc::SO_REUSEPORT,
            libc::SO_KEEPALIVE,
            libc::SO_BROADCAST,
            libc::SO_LINGER,
        ],
    ),
    (
        SOL_SOCKET,
        &[
            libc::SO_RCVTIMEO,
            libc::SO_SNDTIMEO,
            libc::SO_RCVLOWAT,
            libc::SO_OOBINLINE,
            libc::SO_TIMESTAMP,
        ],
    ),
    (
        IPPROTO_TCP,
        &[
            libc::TCP_NODELAY,
            libc::TCP_KEEPIDLE,
            libc::TCP_KEEPINTVL,
            libc::TCP_KEEPCNT,
            libc::TCP_SYNCNT,
        ],
    ),
    (
        IPPROTO_TCP,
        &[
            libc::TCP_USER_TIMEOUT,
            libc::TCP_MAXSEG,
            libc::TCP_CORK,
            libc::TCP_NOTSENT_LOWAT,
        ],
    ),
    (IPPROTO_UDP, &[libc::UDP_SEGMENT, libc::UDP_GRO]),
    (
        IPPROTO_IP,
        &[
            libc::IP_TOS,
            libc::IP_TTL,
            libc::IP_MTU_DISCOVER,
            libc::IP_PKTINFO,
            libc::IP_RECVTOS,
        ],
    ),
    (IPPROTO_IP, &[libc::IP_RECVERR, libc::IP_RECVTTL]),
    (
        IPPROTO_IPV6,
        &[
            libc::IPV6_V6ONLY,
            libc::IPV6_RECVPKTINFO,
            libc::IPV6_RECVTCLASS,
            libc::IPV6_MTU_DISCOVER,
        ],
    ),
];

/// Gives `new` the flags, the options and the local port of `old`.
pub(super) fn imitate(old: &Socket, new: &Socket) -> io::Result<()> {
    new.set_nonblocking(old.nonblocking()?)?;
    for &(level, names) in OPTIONS {
        for &name in names {
            let changed = option(old, level, name)
                .filter(|value| Some(value) != option(new, level, name).as_ref());
            changed.map_or(Ok(()), |value| set_option(new, level, name, &value))?;
        }
    }
    // Copy a buffer size only if it was changed, since setting it turns off automatic tuning. Halve
    // it, because the kernel doubles the value that is set.
    if old.recv_buffer_size()? != new.recv_buffer_size()? {
        new.set_recv_buffer_size(old.recv_buffer_size()? / 2)?;
    }
    if old.send_buffer_size()? != new.send_buffer_size()? {
        new.set_send_buffer_size(old.send_buffer_size()? / 2)?;
    }
    let Some(local) = old
        .local_addr()?
        .as_socket()
        .filter(|local| local.port() != 0)
    else {
        return Ok(());
    };
    // If the local port is taken, bind to any free port. The kernel may have assigned the same port
    // to a socket that was moved into this namespace earlier.
    new.bind(&local.into())
        .or_else(|_| new.bind(&SocketAddr::new(local.ip(), 0).into()))
}

/// Makes all descriptors and epoll registrations that this process has for `old` refer to `new`.
pub(super) fn replace_own(old: &Socket, new: &Socket) -> io::Result<()> {
    let table = Table::of(rustix::thread::gettid().as_raw_pid().unsigned_abs())?;
    let (search, fd, inode) = (
        Search::own(table),
        old.as_raw_fd(),
        rustix::fs::fstat(old)?.st_ino,
    );
    let registrations = search.registrations(fd, inode);
    // The kernel removes this registration when the last descriptor of the old socket closes. That
    // saves the search for duplicates in the usual case.
    let witness = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    epoll::add(
        &witness,
        old,
        epoll::EventData::new_u64(0),
        epoll::EventFlags::empty(),
    )?;
    transfer(fd, &registrations, || overwrite(fd, new))?;
    if Registration::find(witness.as_raw_fd(), table.tid, fd, inode).is_some() {
        for duplicate in search.duplicates(fd, inode) {
            // Another thread may have closed the duplicate since the search, and reused its number.
            let replace = || {
                if table.is_socket(duplicate, inode) {
                    overwrite(duplicate, new)
                } else {
                    Ok(())
                }
            };
            transfer(duplicate, &search.registrations(duplicate, inode), replace)?;
        }
    }
    Ok(())
}

fn overwrite(fd: RawFd, new: &Socket) -> io::Result<()> {
    // SAFETY: `fd` stays open, and stays a socket of the same kind, so its owner can go on using
    // it.
    let result = unsafe {
        let is_closed_on_exec = libc::fcntl(fd, libc::F_GETFD) & libc::FD_CLOEXEC != 0;
        libc::dup3(
            new.as_raw_fd(),
            fd,
            if is_closed_on_exec {
                libc::O_CLOEXEC
            } else {
                0
            },
        )
    };
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}

/// `None` if the socket has no such option.
pub(super) fn option(socket: &Socket, level: c_int, name: c_int) -> Option<Vec<u8>> {
    let mut value = [0_u8; size_of::<libc::timeval>()];
    let mut length = value.len() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes.
    let result = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            level,
            name,
            value.as_mut_ptr().cast(),
            &raw mut length,
        )
    };
    (result == 0).then(|| value[..length as usize].to_vec())
}

pub(super) fn set_option(
    socket: &Socket,
    level: c_int,
    name: c_int,
    value: &[u8],
) -> io::Result<()> {
    // SAFETY: the kernel reads the bytes of `value`.
    match unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            name,
            value.as_ptr().cast(),
            value.len() as u32,
        )
    } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
