//! Reads, sets and copies the options of sockets.

use std::ffi::c_int;
use std::io;
use std::os::fd::AsRawFd;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};
use socket2::Socket;

use super::status::check_status;

/// The size of the largest option that this crate reads, which is a time-out.
const MAX_OPTION_BYTES: usize = size_of::<libc::timeval>();

/// The socket options that are copied to a new socket, grouped by protocol level. Applications
/// commonly set these before `connect` or `bind`.
const COPIED_OPTIONS: &[(c_int, &[c_int])] = &[
    (
        SOL_SOCKET,
        &[
            libc::SO_REUSEADDR,
            libc::SO_REUSEPORT,
            libc::SO_KEEPALIVE,
            libc::SO_BROADCAST,
            libc::SO_LINGER,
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
            libc::IP_RECVERR,
            libc::IP_RECVTTL,
        ],
    ),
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

/// Gives `new` those options of `old` in which the two differ.
pub(super) fn copy_options(old: &Socket, new: &Socket) -> io::Result<()> {
    for &(level, names) in COPIED_OPTIONS {
        for &name in names {
            let Some(value) = get_option(old, level, name) else {
                continue;
            };
            if get_option(new, level, name).as_ref() != Some(&value) {
                set_option(new, level, name, &value)?;
            }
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
    Ok(())
}

/// Returns the bytes of an option, or `None` if the socket has no such option.
pub(super) fn get_option(socket: &Socket, level: c_int, name: c_int) -> Option<Vec<u8>> {
    let mut value = [0_u8; MAX_OPTION_BYTES];
    let mut length = value.len() as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes.
    let status = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            level,
            name,
            value.as_mut_ptr().cast(),
            &raw mut length,
        )
    };
    check_status(status).ok()?;
    Some(value[..length as usize].to_vec())
}

pub(super) fn set_option(
    socket: &Socket,
    level: c_int,
    name: c_int,
    value: &[u8],
) -> io::Result<()> {
    // SAFETY: the kernel reads the bytes of `value`.
    let status = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            name,
            value.as_ptr().cast(),
            value.len() as u32,
        )
    };
    check_status(status)
}
